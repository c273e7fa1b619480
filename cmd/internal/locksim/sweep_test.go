package locksim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/lockproof/lockproof/cmd/internal/fleet"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore/search"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/internal/slow"
)

// serverVariable makes the test binary run a NATS server in the given directory, for tests that kill it.
const serverVariable = "LOCKPROOF_TEST_SERVER"

func serve(dir, port string) {
	n, err := strconv.Atoi(port)
	if err == nil {
		_, err = local.StartNATS(context.Background(), local.NATSConfig{Port: n, StoreDir: dir})
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	_, _ = io.Copy(io.Discard, os.Stdin) // until killed, or until the test exits
}

// timings matches the lines of a result that differ from run to run.
var timings = regexp.MustCompile(`(?m)^.*(_seconds|per_second|x_real_time|per_core).*\n`)

func withoutTimings(t *testing.T, path string) string {
	t.Helper()
	return timings.ReplaceAllString(read(t, path), "")
}

func TestSweepWithEmbeddedServer(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("LOCKPROOF_NATS_URL", "")
	t.Setenv(commandVariable, "1") // its workers are this test binary
	seeds := slow.Size("16", "60")
	args := []string{"--subject", "no-drift-margin", "--seeds", seeds, "--duration", "30s", "--workload", "crowd=0%,uneven=0%"}
	code, _, stderr := locksim(append([]string{"sweep", "start", "--local", "2", "--range", "7", "--json", "sweep.json"}, args...)...)
	if want, _, _ := locksim(append([]string{"run", "--json", "run.json"}, args...)...); code != want {
		t.Fatalf("exit code %d, and %d of a run\n%s", code, want, stderr)
	}
	if sweep, run := withoutTimings(t, "sweep.json"), withoutTimings(t, "run.json"); sweep != run {
		t.Errorf("sweep result:\n%s\nrun result:\n%s", sweep, run)
	}
	code, stdout, stderr := locksim("sweep", "status")
	name, _, _ := strings.Cut(stdout, ":")
	if code != exitOK || !strings.Contains(stdout, seeds+" of "+seeds+" seeds") {
		t.Fatalf("status: exit code %d\n%s%s", code, stdout, stderr)
	}
	if code, _, stderr := locksim("sweep", "stop", "--name", name); code != exitOK {
		t.Errorf("stop: exit code %d: %s", code, stderr)
	}
	if _, stdout, _ := locksim("sweep", "status"); !strings.Contains(stdout, "no sweeps") {
		t.Errorf("after stop there is still\n%s", stdout)
	}
}

func TestSweepServerErrors(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("LOCKPROOF_NATS_URL", "")
	authServer, err := server.NewServer(&server.Options{Host: "127.0.0.1", Port: -1, NoSigs: true, NoLog: true, Username: "ann", Password: "secret"})
	if err != nil {
		t.Fatal(err)
	}
	authServer.Start()
	defer authServer.WaitForShutdown()
	defer authServer.Shutdown()
	address := authServer.Addr().String()
	for _, c := range []struct{ args, says string }{
		{"start --server nats://bob:wrong@" + address, "Authorization"},
		{"start --server nats://ann:secret@" + address, "no JetStream"},
	} {
		code, stdout, stderr := locksim(append([]string{"sweep"}, strings.Fields(c.args)...)...)
		if code != exitCannotRun || !strings.Contains(stderr, c.says) || strings.Contains(stderr, "wrong") {
			t.Errorf("%s: exit code %d, does not say %q: %s%s", c.args, code, c.says, stdout, stderr)
		}
	}
}

// embeddedServer starts or joins the embedded server in the directory "sweeps".
func embeddedServer(t *testing.T) *sweepServer {
	t.Helper()
	t.Setenv("LOCKPROOF_NATS_URL", "")
	s, err := (&sweepServerFlags{dir: "sweeps"}).connect(t.Context(), createServer)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.close)
	return s
}

func TestSweepTamperedSpecStartsNothing(t *testing.T) {
	t.Chdir(t.TempDir())
	s := embeddedServer(t)
	for _, backend := range []string{"nats", "sim"} {
		base := scenario.Scenario{Subject: "exec:touch started", Backend: backend}.WithDefaults()
		// Start stores the spec even if it then rejects it; the messages below show that it did.
		_, _ = fleet.Start(t.Context(), s.conn, backend, fleet.NewSpec(search.Campaign{Base: base, Seeds: 1}, fleet.Build{}, 1), fleet.Config{})
		for _, command := range []string{"worker", "status"} {
			wantRejected(t, "real server", "sweep", command, "--dir", "sweeps", "--name", backend)
		}
	}
	if _, err := os.Stat("started"); err == nil {
		t.Error("the command was run")
	}
}

func TestSweepServerRequiresToken(t *testing.T) {
	t.Chdir(t.TempDir())
	first := embeddedServer(t)
	wantDenied := func(token string) {
		t.Helper()
		conn, err := nats.Connect(first.embedded.URL(), nats.Token(token))
		conn.Close()
		if !errors.Is(err, nats.ErrAuthorization) {
			t.Fatalf("token %q: got %v, want an authorization error", token, err)
		}
	}
	wantDenied("")
	worker, back := embeddedServer(t), make(chan struct{}, 1)
	worker.conn.SetReconnectHandler(func(*nats.Conn) { back <- struct{}{} })

	path := filepath.Join("sweeps", "token")
	leaked := read(t, path)
	if err := os.Chmod(path, 0o644); err != nil { // as in a copy
		t.Fatal(err)
	}
	first.close()
	embeddedServer(t)
	wantDenied(leaked)
	if info, err := os.Stat(path); err != nil || runtime.GOOS != "windows" && info.Mode().Perm() != 0o600 {
		t.Errorf("token file: %v, %v; want mode 0600", info, err)
	}
	<-back // the worker has read the new token
}

// withoutNotes returns a printed report up to its notes, which say whether it is of a sweep.
func withoutNotes(text string) string {
	return regexp.MustCompile(`(?m)^(notes$|report: )`).Split(text, 2)[0]
}

func TestSweepOfProbesEqualsOneProcess(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("LOCKPROOF_NATS_URL", "")
	t.Setenv(commandVariable, "1")
	const args = " --subject natslock --only release/ --ttl 2s --out run"
	code, got, stderr := locksim(strings.Fields("sweep start --local 2 --probe" + args)...)
	t.Chdir(t.TempDir())
	if _, want, _ := locksim(strings.Fields("probe" + args)...); code != exitViolation || withoutNotes(got) != withoutNotes(want) {
		t.Errorf("exit code %d\n%s%s\nwant:\n%s", code, stderr, got, want)
	}
}

func TestSweepWorkerRefusesOtherSubject(t *testing.T) {
	t.Chdir(t.TempDir())
	spec := fleet.NewProbeSpec("exec:touch started", fleet.Build{})
	if _, err := fleet.Start(t.Context(), embeddedServer(t).conn, "other", spec, fleet.Config{}); err != nil {
		t.Fatal(err)
	}
	wantRejected(t, "must name that subject itself", "sweep", "worker", "--dir", "sweeps")
	wantRejected(t, "this worker is for natslock", "sweep", "worker", "--dir", "sweeps", "--probe", "--subject", "natslock")
	if _, err := os.Stat("started"); err == nil {
		t.Error("the command was run")
	}
}
