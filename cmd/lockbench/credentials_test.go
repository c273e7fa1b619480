package main

import (
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/lockproof/lockproof/internal/slow"
)

func TestAServerThatAsksForAPassword(t *testing.T) {
	slow.Test(t)
	guarded, err := server.NewServer(&server.Options{
		Host: "127.0.0.1", Port: -1, NoSigs: true, NoLog: true, JetStream: true, StoreDir: t.TempDir(), Username: "ann", Password: "secret",
	})
	if err != nil {
		t.Fatal(err)
	}
	guarded.Start()
	defer guarded.WaitForShutdown()
	defer guarded.Shutdown()
	t.Setenv("NATS_URL", "nats://"+guarded.Addr().String())
	t.Setenv("NATS_USER", "ann")
	t.Setenv("NATS_PASSWORD", "wrong")
	for _, args := range [][]string{{"agent"}, {"machines"}, {"acquire"}} {
		if code, _, stderr := lockbench(args...); code != exitCannotRun || !strings.Contains(stderr, "Authorization") || strings.Contains(stderr, "wrong") {
			t.Errorf("%v with a wrong password: exit code %d: %s", args, code, stderr)
		}
	}
	t.Setenv("NATS_PASSWORD", "secret")
	args := quick()
	args[2] = "nats"
	if code, stdout, stderr := lockbench(args...); code != exitOK {
		t.Errorf("with the right one: exit code %d\n%s%s", code, stdout, stderr)
	}
}
