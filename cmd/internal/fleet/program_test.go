package fleet

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"
)

func TestDigestProgram(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the commands are those of Unix")
	}
	for _, c := range []struct {
		command        string // with commas between its words
		counts, others string
	}{
		{"python3,app/adapter.py", "app/adapter.py app/lock.py app/pkg/x.py app/requirements.txt", "app/out.json app/.venv/x.py app/x.lock other.py"},
		{"python3,-m,app.main", "app/main.py lib/x.py", "runs/x/summary.json"},
		{"java,-cp,a.jar:lib/*:classes,Main", "a.jar lib/b.jar classes/org/X.class", "Other.java"},
		{"go,run,./cmd", "cmd/main.go cmd/go.sum", "other/main.go"},
		{"npm,start", "package.json src/x.js", "node_modules/x/x.js"},
		{"installed,--config=c.yaml,data.bin", "bin/installed c.yaml data.bin", "main.go bin/other.sh"},
		{"./mylock", "mylock", "main.go"},
		{"sh,-c,env X=1 installed 'job/run.sh' >>out.log", "bin/installed job/run.sh job/lib.sh", "out.log"},
	} {
		// digest writes the files to a new directory, with other contents for one of them.
		digest := func(changed string) string {
			dir := t.TempDir()
			t.Chdir(dir)
			t.Setenv("PATH", filepath.Join(dir, "bin"))
			for name := range strings.FieldsSeq(c.counts + " " + c.others) {
				text := map[bool]string{false: "old", true: "new"}[name == changed]
				if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(text), 0o755)); err != nil {
					t.Fatal(err)
				}
			}
			return DigestProgram(strings.Split(c.command, ","))
		}
		original := digest("")
		for want, names := range map[bool]string{true: c.counts, false: c.others} {
			for name := range strings.FieldsSeq(names) {
				if got := digest(name) != original; got != want {
					t.Errorf("%s: a change of %s changes the hash: %v", c.command, name, got)
				}
			}
		}
	}
}

// The metadata is that of a sweep whose Spec has no Files.
func TestSweepWithoutFilesOpensButDoesNotResume(t *testing.T) {
	conn := connect(t)
	js, err := jetstream.New(conn)
	if err != nil {
		t.Fatal(err)
	}
	const stored = `{"schema":"lockproof.sweep/v4","build":{"version":"v","binary":"b","probe":""},"probes":"lock","first":0,"seeds":0,"range":0}`
	config := jetstream.StreamConfig{Name: sweepPrefix + "old", Subjects: []string{endSubject("old")}, Metadata: map[string]string{specKey: stored}}
	if _, err := js.CreateStream(t.Context(), config); err != nil {
		t.Fatal(err)
	}
	s, err := Open(t.Context(), conn, "old")
	if err != nil || string(s.Spec.encode()) != stored {
		t.Fatalf("%+v, %v", s, err)
	}
	spec := s.Spec
	spec.Files = "other"
	if _, err := Start(t.Context(), conn, "old", spec, Config{}); !errors.Is(err, ErrIncompatible) || !strings.Contains(err.Error(), "files of its program") {
		t.Error(err)
	}
}
