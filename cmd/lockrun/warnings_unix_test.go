//go:build sdk && unix

package main

import (
	"strings"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/backends/nats"
	"github.com/lockproof/lockproof/internal/slow"
)

func TestUnsafeStore(t *testing.T) {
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
	refused := start(t, s.flags("", "--try", "-E", "0", "--", "true")...)
	if refused.want(t, exitInternal); !strings.Contains(refused.stderr.String(), "--allow-unsafe") {
		t.Errorf("the error does not name the flag: %s", &refused.stderr)
	}
	start(t, append([]string{"list"}, s.flags("")[:4]...)...).want(t, exitOK)

	check := func(flags string, code, warnings int) {
		t.Helper()
		p := start(t, s.flags("", strings.Fields(flags+" --allow-unsafe -- true")...)...)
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
	holder := start(t, append(s.flags("", "--allow-unsafe", "--ttl", "6s"), work(dir, "obey")...)...)
	await(t, dir, "work")
	check("--try", exitNotGranted, 1)
	check("--try -E 0", exitOK, 0) // cron must send no mail
	kill(t, holder.cmd.Process.Pid, syscall.SIGTERM)
	holder.wait(t)
}

// A name is refused while its lock is free if it would be too long once a job has to wait, or to take
// a later permit.
func TestLongNameIsRefusedAtOnce(t *testing.T) {
	t.Parallel()
	s, longest := startNATS(t), strings.Repeat("語", 104)+"12345678"
	start(t, s.flags("", "--lock", longest, "--fair", "--", "true")...).want(t, exitOK)
	for _, flags := range [][]string{{"--lock", longest + "9"}, {"--lock", longest, "--semaphore", "2"}} {
		p := start(t, s.flags("", append(flags, "--", "true")...)...)
		if p.want(t, exitInternal); !strings.Contains(p.stderr.String(), "more than 944") {
			t.Error(&p.stderr)
		}
	}
}
