package lookup

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/executor/scenario"
)

func TestSplitWords(t *testing.T) {
	for command, want := range map[string][]string{
		`./mylock --flag`:            {"./mylock", "--flag"},
		`  python3   "my lock.py" `:  {"python3", "my lock.py"},
		`sh -c 'echo "a b"' x""y ''`: {"sh", "-c", `echo "a b"`, "xy", ""},
	} {
		if got, err := SplitWords(command); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %q, %v, want %q", command, got, err, want)
		}
	}
	for command, want := range map[string]string{"": "empty command", `sh -c "x`: "unterminated quote"} {
		if _, err := SplitWords(command); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", command, err, want)
		}
	}
}

func TestSubjectDigestCoversScript(t *testing.T) {
	t.Chdir(t.TempDir())
	digest := func(script string) string {
		if err := os.WriteFile("lock.py", []byte(script), 0o600); err != nil {
			t.Fatal(err)
		}
		return DigestFiles(SubjectFiles("exec:interpreter -u lock.py " + os.DevNull))
	}
	if first, changed, again := digest("a"), digest("b"), digest("a"); first == changed || first != again {
		t.Errorf("digests %s, %s, %s; want only the second to differ", first, changed, again)
	}
}

func TestOtherSubjectNeedsTrust(t *testing.T) {
	s := scenario.Scenario{Subject: "reference", OtherSubject: "exec:true", Backend: "nats"}
	if _, err := Subjects(t.Context(), s, Untrusted); err == nil || !strings.Contains(err.Error(), "--allow-exec") || !s.StartsCommand() {
		t.Errorf("got %v", err)
	}
}
