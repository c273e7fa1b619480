package lockbench

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/rogpeppe/go-internal/testscript"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/cmd/internal/cli/clitest"
	"github.com/lockproof/lockproof/cmd/internal/clientcmd"
	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/internal/slow"
)

// The documented exit codes.
const (
	exitOK         = 0
	exitIncomplete = 2
	exitCannotRun  = 3
)

// commandVariable makes the test binary act as lockbench, for tests that send it signals.
const commandVariable = "LOCKPROOF_TEST_COMMAND"

func TestMain(m *testing.M) {
	debug.SetGCPercent(400)                          // simulations have a small heap, and allocate a lot
	lookup.FullDirs = func() []string { return nil } // an installed program must not take over
	lookup.Clone = func() string { return "" }
	if os.Getenv(commandVariable) != "" || len(os.Args) > 1 && os.Args[1] == clientcmd.Name {
		os.Exit(Main(os.Args[1:]))
	}
	testscript.Main(m, map[string]func(){"lockbench": func() { os.Exit(Main(os.Args[1:])) }})
}

// TestScript runs the scripts in testdata/script.
func TestScript(t *testing.T) { testscript.Run(t, clitest.ScriptParams()) }

// lockbench runs the command in this process.
func lockbench(args ...string) (code int, stdout, stderr string) {
	var out, errs bytes.Buffer
	code = cli.Run(rootCommand(), args, &out, &errs)
	return code, out.String(), errs.String()
}

// quick returns the arguments of a short acquire benchmark.
func quick(more ...string) []string {
	return append([]string{"acquire", "--backend", "memory", "--cases", "reacquire", "--samples", "10", "--duration", "10s", "--json", os.DevNull}, more...)
}

func TestWriteErrorFails(t *testing.T) {
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	if err != nil {
		t.Skip(err)
	}
	defer full.Close()
	for _, args := range [][]string{{"--help"}, {"--version"}, {"completion", "bash"}, quick(), quick("--json", "-")} {
		var stderr strings.Builder
		if code := cli.Run(rootCommand(), args, full, &stderr); code != exitCannotRun || !strings.Contains(stderr.String(), "no space left") {
			t.Errorf("%v: exit code %d: %s", args, code, &stderr)
		}
	}
}

// A result file is untrusted, and must not control the terminal.
func TestResultTextIsEscaped(t *testing.T) {
	text := regexp.MustCompile(`("(?:name|unit|value|cpu|answer|subject|server|remark)": ?"|"notes": ?\[\s*")`)
	for _, name := range []string{"acquire", "tune"} {
		original := filepath.Join(t.TempDir(), name)
		if code, _, stderr := lockbench(name, "--backend", "sim", "--ttl", "2s", "--json", original); code != exitOK {
			t.Fatal(stderr)
		}
		b, err := os.ReadFile(original)
		if err != nil {
			t.Fatal(err)
		}
		forged := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(forged, text.ReplaceAll(b, []byte(`$1\u001b`)), 0o644); err != nil {
			t.Fatal(err)
		}
		if code, stdout, stderr := lockbench("show", forged); code != exitOK || strings.Contains(stdout, "\x1b") {
			t.Errorf("%s: exit code %d: %.200q %s", name, code, stdout, stderr)
		}
	}
}

func TestNATSPassword(t *testing.T) {
	slow.Test(t)
	guarded, err := server.NewServer(&server.Options{
		Host: "127.0.0.1", Port: -1, NoSigs: true, NoLog: true, JetStream: true, StoreDir: t.TempDir(), Username: "ann", Password: "S3CRET",
	})
	if err != nil {
		t.Fatal(err)
	}
	guarded.Start()
	defer guarded.WaitForShutdown()
	defer guarded.Shutdown()
	t.Setenv("LOCKPROOF_NATS_URL", "nats://"+guarded.Addr().String())
	t.Setenv("NATS_USER", "ann")
	t.Setenv("NATS_PASSWORD", "WR0NG")
	if code, _, stderr := lockbench("acquire", "--json", "-"); code != exitCannotRun || !strings.Contains(stderr, "Authorization") || strings.Contains(stderr, "WR0NG") {
		t.Errorf("with a wrong password: exit code %d: %s", code, stderr)
	}
	t.Setenv("NATS_PASSWORD", "S3CRET")
	args := quick()
	args[2] = "nats"
	if code, stdout, stderr := lockbench(args...); code != exitOK && code != exitIncomplete { // the host may be busy
		t.Errorf("with the right password: exit code %d\n%s%s", code, stdout, stderr)
	}
}
