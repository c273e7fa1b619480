package main

import (
	"bytes"
	"compress/gzip"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/testbed/fleet"
)

// wantRefusal checks that a command ends with exit code 3 and one line that contains says.
func wantRefusal(t *testing.T, says string, args ...string) {
	t.Helper()
	code, _, stderr := locksim(args...)
	if code != exitCannotRun || !strings.Contains(stderr, says) || strings.Count(stderr, "\n") != 1 {
		t.Errorf("%q: exit code %d, want one line with %q:\n%s", args, code, says, stderr)
	}
}

// embeddedServer starts the server of a sweep in the folder "sweeps".
func embeddedServer(t *testing.T) *sweepServer {
	t.Helper()
	t.Setenv("NATS_URL", "")
	s, err := (&sweepServerFlags{dir: "sweeps"}).connect(t.Context(), createServer)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.close)
	return s
}

func TestTamperedSweepStartsNothing(t *testing.T) {
	t.Chdir(t.TempDir())
	s := embeddedServer(t)
	for _, backend := range []string{"nats", "sim"} {
		base := harness.Scenario{Subject: "exec:touch started", Backend: backend}.WithDefaults()
		// Start stores the spec even if it then refuses it; the messages below show that it did.
		_, _ = fleet.Start(t.Context(), s.conn, backend, fleet.NewSpec(harness.Sweep{Base: base, Seeds: 1}, fleet.Build{}, 1), fleet.Config{})
		for _, command := range []string{"worker", "status"} {
			wantRefusal(t, "real server", "sweep", command, "--dir", "sweeps", "--name", backend)
		}
	}
	if _, err := os.Stat("started"); err == nil {
		t.Error("the command was run")
	}
}

func TestTamperedGateStartsNoServer(t *testing.T) {
	inGateFolder(t)
	live := harness.Scenario{Subject: "reference", Backend: "nats"}.WithDefaults()
	state, err := gateState{Schema: gateSchema, Subject: live.Subject, Next: 1, Failed: []harness.Scenario{live}}.encode()
	if err != nil {
		t.Fatal(err)
	}
	write(t, "gate.json", string(state))
	wantRefusal(t, "real server", "gate", "--state", "gate.json", "--seeds", "1")
}

func TestTamperedGateTextIsEscaped(t *testing.T) {
	_, note, err := loadGateState([]byte(`{"schema":"`+gateSchema+`","subject":"a\u001b[2J","next_seed":1}`), "reference", "")
	if err != nil || note == "" || strings.Contains(note, "\x1b") {
		t.Errorf("got %q, %v", note, err)
	}
}

func TestSweepServerRequiresToken(t *testing.T) {
	t.Chdir(t.TempDir())
	first := embeddedServer(t)
	refuses := func(token string) {
		t.Helper()
		conn, err := nats.Connect(first.embedded.URL(), nats.Token(token))
		conn.Close()
		if !errors.Is(err, nats.ErrAuthorization) {
			t.Fatalf("token %q: got %v, want a refusal", token, err)
		}
	}
	refuses("")
	worker, back := embeddedServer(t), make(chan struct{}, 1)
	worker.conn.SetReconnectHandler(func(*nats.Conn) { back <- struct{}{} })

	path := filepath.Join("sweeps", "token")
	leaked := read(t, path)
	if err := os.Chmod(path, 0o644); err != nil { // as in a copy
		t.Fatal(err)
	}
	first.close()
	embeddedServer(t)
	refuses(leaked)
	if info, err := os.Stat(path); err != nil || runtime.GOOS != "windows" && info.Mode().Perm() != 0o600 {
		t.Errorf("token file: %v, %v; want mode 0600", info, err)
	}
	<-back // the worker has read the new token
}

func TestStateFolderRefusesLinks(t *testing.T) {
	t.Setenv("NATS_URL", "")
	for _, name := range []string{"token", "jetstream", "port.lock"} {
		t.Chdir(t.TempDir())
		write(t, "port", "0")
		if err := os.Symlink(filepath.Join(t.TempDir(), "elsewhere"), name); err != nil {
			t.Skip(err)
		}
		wantRefusal(t, name+" is not a regular file", "sweep", "status", "--dir", ".")
	}
}

func TestOutputKeepsInputs(t *testing.T) {
	inGateFolder(t)
	record(t, "r")
	write(t, "lock.py", "a program")
	if err := errors.Join(os.Symlink("r/history.jsonl", "soft"), os.Link("r/history.jsonl", "hard")); err != nil {
		t.Skip(err)
	}
	for _, command := range []string{
		"check r/history.jsonl --html soft", "check soft --html hard",
		"check r/history.jsonl --html r/history.jsonl", "check r --json r/scenario.json",
		"replay r --json r/verdict.json", "shrink r --junit r/history.jsonl", "run --scenario r/scenario.json --json r/scenario.json",
		"run --subject wasm:lock.py --json lock.py", "run --backend nats --subject 'exec:true lock.py' --json lock.py",
	} {
		args, err := splitWords(command)
		if err != nil {
			t.Fatal(err)
		}
		input := args[len(args)-1]
		before := read(t, input)
		wantRefusal(t, "would overwrite the input", args...)
		if read(t, input) != before {
			t.Errorf("%s: %s was overwritten", command, input)
			write(t, input, before)
		}
	}
	wantRefusal(t, "would overwrite the input", "gate", "--seeds", "1", "--json", gateFile)
	wantRefusal(t, "cannot be a folder", quickRun("--out", "both", "--json", "both")...)
}

func TestRunFolderKeepsInputsAndResults(t *testing.T) {
	t.Chdir(t.TempDir())
	record(t, "r")
	recorded := read(t, "r/verdict.json") + "\n" // unlike a new one
	write(t, "r/verdict.json", recorded)
	if code, _, stderr := locksim("replay", "r", "--out", "r/"); code != exitOK || read(t, "r/verdict.json") != recorded {
		t.Errorf("replay replaced its input, or failed: exit code %d: %s", code, stderr)
	}
	record(t, "r", "--json", "r/result.json")
	if !slices.Contains(files(t), filepath.Join("r", "result.json")) {
		t.Error("the run folder replaced the result of --json")
	}
}

func TestInputIsBounded(t *testing.T) {
	t.Chdir(t.TempDir())
	wantRefusal(t, "not a regular file", "run", "--subject", "wasm:"+os.DevNull)
	var member bytes.Buffer
	z := gzip.NewWriter(&member)
	_, err := z.Write(bytes.Repeat([]byte(";"), 1<<20)) // a comment in EDN
	if err := errors.Join(err, z.Close()); err != nil {
		t.Fatal(err)
	}
	write(t, "bomb.gz", strings.Repeat(member.String(), 32))
	wantRefusal(t, "expands more than", "check", "bomb.gz")
}

// wantNoSecret runs a command and looks for secret in its output and in all files.
func wantNoSecret(t *testing.T, secret string, args ...string) (code int) {
	t.Helper()
	code, stdout, stderr := locksim(args...)
	if strings.Contains(stdout+stderr, secret) {
		t.Errorf("%q printed the secret:\n%s%s", args, stdout, stderr)
	}
	for _, path := range files(t) {
		if b, err := os.ReadFile(path); err == nil && strings.Contains(path+string(b), secret) {
			t.Errorf("%q wrote the secret to %s", args, path)
		}
	}
	return code
}

func TestSecretsStayOutOfErrors(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, password := range []string{"S3CRET", "S3CRET%zz", "S3CRET/ab", "ab/S3CRET", "S3CRET#"} {
		t.Setenv("NATS_URL", "nats://u:"+password+"@127.0.0.1:1")
		for _, command := range []string{"doctor nats", "doctor nats --start", "sweep status", "run --backend nats"} {
			wantNoSecret(t, "S3CRET", strings.Fields(command)...)
		}
	}
	wantRefusal(t, "pass it in the environment", "run", "--backend", "nats", "--subject", "exec:./lock redis://u:S3CRET@host")
}

func TestSecretsStayOutOfReports(t *testing.T) {
	slow.Test(t)
	t.Chdir(t.TempDir())
	s, err := server.NewServer(&server.Options{
		Host: "127.0.0.1", Port: -1, NoSigs: true, NoLog: true, JetStream: true, StoreDir: t.TempDir(), Username: "ann", Password: "S3CRET",
	})
	if err != nil {
		t.Fatal(err)
	}
	s.Start()
	defer s.WaitForShutdown()
	defer s.Shutdown()
	t.Setenv("NATS_URL", "nats://ann:S3CRET@"+s.Addr().String())
	args := strings.Fields("run --backend nats --faults none --duration 1s --ttl 500ms --clients 2 --json r.json --junit r.xml")
	if wantNoSecret(t, "S3CRET", args...) == exitCannotRun {
		t.Error("it could not run")
	}
}
