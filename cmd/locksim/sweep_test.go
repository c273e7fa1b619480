package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/lockproof/lockproof/testbed/servers"
)

// serverVariable makes the test binary a NATS server with its data in that folder, for tests that kill it.
const serverVariable = "LOCKPROOF_TEST_SERVER"

func serve(dir, port string) {
	n, err := strconv.Atoi(port)
	if err == nil {
		_, err = servers.StartNATS(context.Background(), servers.NATSConfig{Port: n, StoreDir: dir})
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	_, _ = io.Copy(io.Discard, os.Stdin) // until it is killed, or the test has died
}

// timings matches the lines of a result that differ from run to run.
var timings = regexp.MustCompile(`(?m)^.*(_seconds|per_second|x_real_time|per_core).*\n`)

func withoutTimings(t *testing.T, path string) string {
	t.Helper()
	return timings.ReplaceAllString(read(t, path), "")
}

func TestASweepNeedsNoServer(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("NATS_URL", "")
	t.Setenv(commandVariable, "1") // its workers are this test binary
	args := []string{"--subject", "no-drift-margin", "--seeds", "60", "--duration", "30s"}
	code, _, stderr := locksim(append([]string{"sweep", "start", "--local", "2", "--range", "7", "--json", "sweep.json"}, args...)...)
	if want, _, _ := locksim(append([]string{"run", "--json", "run.json"}, args...)...); code != want {
		t.Fatalf("exit code %d, and %d of a run\n%s", code, want, stderr)
	}
	if sweep, run := withoutTimings(t, "sweep.json"), withoutTimings(t, "run.json"); sweep != run {
		t.Errorf("the sweep found\n%s\nand a run of the same seeds\n%s", sweep, run)
	}
	code, stdout, stderr := locksim("sweep", "status")
	name, _, _ := strings.Cut(stdout, ":")
	if code != exitOK || !strings.Contains(stdout, "60 of 60 seeds") {
		t.Fatalf("status: exit code %d\n%s%s", code, stdout, stderr)
	}
	if code, _, stderr := locksim("sweep", "stop", "--name", name); code != exitOK {
		t.Errorf("stop: exit code %d: %s", code, stderr)
	}
	if _, stdout, _ := locksim("sweep", "status"); !strings.Contains(stdout, "no sweeps") {
		t.Errorf("after stop there is still\n%s", stdout)
	}
}

func TestASweepThatCannotBeRunSaysWhy(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("NATS_URL", "")
	guarded, err := server.NewServer(&server.Options{Host: "127.0.0.1", Port: -1, NoSigs: true, NoLog: true, Username: "ann", Password: "secret"})
	if err != nil {
		t.Fatal(err)
	}
	guarded.Start()
	defer guarded.WaitForShutdown()
	defer guarded.Shutdown()
	address := guarded.Addr().String()
	if err := os.Mkdir("bad", 0o755); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join("bad", "port"), "x")
	for _, c := range []struct{ args, says string }{
		{"worker", "no NATS server"},
		{"status", "no NATS server"},
		{"worker --server nats://127.0.0.1:1", "no servers available"},
		{"start --server nats://bob:wrong@" + address, "Authorization"},
		{"start --server nats://ann:secret@" + address, "no JetStream"},
		{"status --dir bad", "does not contain a port number"},
		{"stop", "--name"},
		{"start --name a.b", "invalid sweep name"},
		{"start --subject exec:./lock", "real server"},
		{"start --backend memory", "real server"},
		{"start --range 0", "--range"},
		{"start --local -1", "--local"},
		{"start --worker-timeout 1ms", "--worker-timeout"},
		{"start --runs-mb 0", "--runs-mb"},
		{"begin", "sweep takes no argument"},
	} {
		code, stdout, stderr := locksim(append([]string{"sweep"}, strings.Fields(c.args)...)...)
		if code != exitCannotRun || !strings.Contains(stderr, c.says) || strings.Contains(stderr, "wrong") {
			t.Errorf("%s: exit code %d, does not say %q: %s%s", c.args, code, c.says, stdout, stderr)
		}
	}
}
