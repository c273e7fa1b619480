//go:build unix

package main

import (
	"strings"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/backends/nats"
	"github.com/lockproof/lockproof/internal/slow"
)

func TestWarnings(t *testing.T) {
	slow.Test(t)
	s := startNATS(t)
	conn, err := nats.Connect("nats://" + s.address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	js, err := jetstream.New(conn)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "locks", Storage: jetstream.MemoryStorage}); err != nil {
		t.Fatal(err)
	}
	check := func(flags string, code, warnings int) {
		t.Helper()
		p := start(t, s.flags("", strings.Fields(flags+" -- true")...)...)
		p.want(t, code)
		text := p.stderr.String()
		if strings.Count(text, `lockrun: warning: nats: bucket "locks" is in memory`) != warnings || warnings == 0 && text != "" {
			t.Errorf("%s: want %d warnings, got %q", flags, warnings, text)
		}
	}
	check("--try", exitOK, 1)
	check("--try -E 0", exitOK, 1)
	check("--no-warnings", exitOK, 0)

	dir := t.TempDir()
	holder := start(t, append(s.flags("", "--ttl", "6s"), work(dir, "obey")...)...)
	await(t, dir, "work")
	check("--try", exitNotGranted, 1)
	check("--try -E 0", exitOK, 0) // cron must send no mail
	kill(t, holder.cmd.Process.Pid, syscall.SIGTERM)
	holder.wait(t)
}

// NATS accepts this name, but not the longer keys of its queue.
func TestOnlyFairNeedsQueue(t *testing.T) {
	t.Parallel()
	s, name := startNATS(t), strings.Repeat("n", 1024)
	plain := start(t, s.flags("", "--lock", name, "--", "true")...)
	if plain.want(t, exitOK); strings.Contains(plain.stderr.String(), "queue") {
		t.Errorf("without --fair: %s", &plain.stderr)
	}
	fair := start(t, s.flags("", "--lock", name, "--fair", "--", "true")...)
	if fair.want(t, exitInternal); !strings.Contains(fair.stderr.String(), "read the queue") {
		t.Errorf("with --fair: %s", &fair.stderr)
	}
}
