//go:build unix

package main

import (
	"context"
	"flag"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	userstores "github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/testbed/fleet"
	"github.com/lockproof/lockproof/testbed/servers"
)

// sweepSeeds is for a long run by hand:
//
//	go test -tags lite ./cmd/locksim -run SweepWhoseProcesses -v -timeout 2h -sweep-seeds 100000
var sweepSeeds = flag.Int("sweep-seeds", 240, "seeds of the sweep whose processes are killed")

// sweepUnderFire is a sweep whose processes are killed one after the other.
type sweepUnderFire struct {
	url, port, dir string
	most           time.Duration // that all of it may take
	ctx            context.Context
}

// start starts a process of the sweep.
func (s *sweepUnderFire) start(t *testing.T, args ...string) *process {
	t.Helper()
	p := prepareFor(t, s.most, append([]string{"sweep"}, args...)...)
	p.cmd.Env = append(p.cmd.Env, "NATS_URL="+s.url)
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return p
}

func (s *sweepUnderFire) serve(t *testing.T) *process {
	t.Helper()
	p := prepareFor(t, s.most, s.port)
	p.cmd.Env = append(p.cmd.Env, serverVariable+"="+s.dir)
	if _, err := p.cmd.StdinPipe(); err != nil { // closed by Wait, or by the end of this process
		t.Fatal(err)
	}
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return p
}

// reached waits until so many seeds have a result.
func (s *sweepUnderFire) reached(t *testing.T, name string, seeds int) {
	t.Helper()
	for s.ctx.Err() == nil {
		if conn, err := userstores.NATS(s.url); err == nil {
			remote, err := fleet.Open(s.ctx, conn, name)
			var p fleet.Progress
			if err == nil {
				p, err = (&fleet.Collector{Sweep: remote}).Status(s.ctx)
			}
			conn.Close()
			if err == nil && p.Seeds >= seeds {
				t.Logf("%d seeds", p.Seeds)
				return
			}
		}
		for range 1 + seeds/500 { // a look reads all results
			pollPause()
		}
	}
	t.Fatalf("the sweep did not get to %d seeds", seeds)
}

func kill(t *testing.T, p *process) {
	t.Helper()
	p.send(t, os.Kill)
	if code := p.code(t); code != -1 {
		t.Fatalf("it had ended before it was killed, with exit code %d\n%s\n%s", code, &p.stdout, &p.stderr)
	}
}

func TestASweepWhoseProcessesAreKilledLosesNothing(t *testing.T) {
	slow.Test(t)
	seeds := *sweepSeeds
	limit := max(2*time.Minute, time.Duration(seeds)*250*time.Millisecond)
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	s := &sweepUnderFire{dir: t.TempDir(), most: limit, ctx: ctx}
	choose, err := servers.StartNATS(ctx, servers.NATSConfig{StoreDir: s.dir})
	if err != nil {
		t.Fatal(err)
	}
	s.url = choose.URL()
	s.port = s.url[strings.LastIndexByte(s.url, ':')+1:]
	if err := choose.Stop(); err != nil {
		t.Fatal(err)
	}
	what := []string{"--subject", "no-drift-margin", "--seeds", strconv.Itoa(seeds), "--duration", "1m", "--json", "result.json"}
	begin := append([]string{"start", "--name", "fire", "--range", strconv.Itoa(min(max(seeds/48, 1), 100)), "--worker-timeout", "1s"}, what...)
	work := []string{"worker", "--name", "fire", "--workers", "1"}

	server := s.serve(t)
	s.reachable(t)
	coordinator := s.start(t, begin...)
	s.reached(t, "fire", 0)
	first, second := s.start(t, work...), s.start(t, work...)
	s.reached(t, "fire", seeds/8)
	kill(t, first)
	s.reached(t, "fire", seeds/4)
	kill(t, coordinator)
	third := s.start(t, work...)
	s.reached(t, "fire", seeds*2/5)
	kill(t, server)
	server = s.serve(t)
	s.reached(t, "fire", seeds*3/5)
	// The workers must not finish the sweep while the coordinator starts.
	second.send(t, syscall.SIGSTOP)
	third.send(t, syscall.SIGSTOP)
	coordinator = s.start(t, begin...)
	coordinator.says(t, "sweep fire") // it has joined, and outlives its server from here on
	second.send(t, syscall.SIGCONT)
	third.send(t, syscall.SIGCONT)
	s.reached(t, "fire", seeds*3/4)
	kill(t, server)
	kill(t, second)
	server = s.serve(t)
	code := coordinator.code(t)
	if code != exitViolation {
		t.Fatalf("exit code %d\n%s\n%s", code, &coordinator.stdout, &coordinator.stderr)
	}
	if used, ok := coordinator.cmd.ProcessState.SysUsage().(*syscall.Rusage); ok {
		t.Logf("the last coordinator had a ru_maxrss of %d", used.Maxrss)
	}
	if code := third.code(t); code != exitOK {
		t.Errorf("the worker that was left ended with exit code %d: %s", code, &third.stderr)
	}
	kill(t, server)

	local := prepareFor(t, s.most, append([]string{"run"}, what...)...)
	if err := local.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	local.code(t)
	got, want := withoutTimings(t, filepath.Join(coordinator.work, "result.json")), withoutTimings(t, filepath.Join(local.work, "result.json"))
	if got != want {
		t.Errorf("the sweep found\n%s\nand a run of the same seeds\n%s", got, want)
	}
}

// reachable waits until the server answers.
func (s *sweepUnderFire) reachable(t *testing.T) {
	t.Helper()
	for s.ctx.Err() == nil {
		if conn, err := userstores.NATS(s.url); err == nil {
			conn.Close()
			return
		}
		pollPause()
	}
	t.Fatal("the server did not start")
}
