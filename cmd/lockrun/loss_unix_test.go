//go:build unix

package main

import (
	"context"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/live"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/testbed/servers"
)

// site is a real server, and how to reach it.
type site struct {
	backend string
	address string // host:port
	scheme  string
	stop    func()
	restart func(t testing.TB)
}

// flags name the server, or a proxy before it.
func (s site) flags(via string, more ...string) []string {
	if via == "" {
		via = s.address
	}
	return append([]string{"--backend", s.backend, "--server", s.scheme + "://" + via, "--lock", "nightly"}, more...)
}

func (s site) kind(t testing.TB) connect.Kind {
	t.Helper()
	k, err := connect.Find(s.backend)
	if err != nil {
		t.Fatal(err)
	}
	return k
}

func natsSite(t testing.TB) site {
	t.Helper()
	server, err := servers.StartNATS(t.Context(), servers.NATSConfig{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := server.Stop(); err != nil {
			t.Error(err)
		}
	})
	return site{
		backend: "nats", address: strings.TrimPrefix(server.URL(), "nats://"), scheme: "nats", stop: server.Shutdown,
		restart: func(t testing.TB) {
			t.Helper()
			if err := server.Start(context.Background()); err != nil {
				t.Fatal(err)
			}
		},
	}
}

func eachSite(t *testing.T, f func(t *testing.T, s site)) {
	slow.Test(t)
	t.Run("nats", func(t *testing.T) { f(t, natsSite(t)) })
	t.Run("dynamodb", func(t *testing.T) { f(t, dynamodbSite(t)) })
}

func proxied(t *testing.T, s site) *live.Proxy {
	t.Helper()
	p, err := live.NewProxy(s.address, live.ProxyConfig{Name: "p", Chooser: live.NewSyncChooser(sim.NewRandom(1))})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close() })
	return p
}

// work is the end of a command line that runs a job of the given kind.
func work(dir, how string) []string { return []string{"--", os.Args[0], jobArgument, dir, how} }

// A lease of an hour ends by a release or not at all, as far as a test can tell.
const endless = "--ttl=1h"

// short is a lease that runs out in a test. A tenth of it is for a busy machine.
const short = "--ttl=5s"

// The job's first process is killed while its child goes on working.
func TestALockIsFreeWhenItsJobIsKilled(t *testing.T) {
	eachSite(t, func(t *testing.T, s site) {
		dir := t.TempDir()
		holder := start(t, s.flags("", slices.Concat([]string{endless}, work(dir, "family"))...)...)
		await(t, dir, "work")
		next := start(t, s.flags("", slices.Concat([]string{endless}, work(dir, "once"))...)...)
		kill(t, await(t, dir, "parent").pid, syscall.SIGKILL)
		holder.want(t, exitSignal+int(syscall.SIGKILL))
		next.want(t, exitOK)
		wantTurns(t, dir, 2)
	})
}

func TestNoJobOutlivesItsLockrun(t *testing.T) {
	eachSite(t, func(t *testing.T, s site) {
		dir := t.TempDir()
		holder := start(t, s.flags("", slices.Concat([]string{short}, work(dir, "family"))...)...)
		await(t, dir, "work")
		kill(t, holder.cmd.Process.Pid, syscall.SIGKILL)
		start(t, s.flags("", slices.Concat([]string{short}, work(dir, "once"))...)...).want(t, exitOK)
		wantTurns(t, dir, 2)
		_, _ = holder.wait(t)
	})
}

// A lockrun that stands still renews nothing, and cannot end its job.
func TestNoJobGoesOnWhileItsLockrunStandsStill(t *testing.T) {
	eachSite(t, func(t *testing.T, s site) {
		dir := t.TempDir()
		holder := start(t, s.flags("", slices.Concat([]string{short}, work(dir, "family"))...)...)
		await(t, dir, "work")
		kill(t, holder.cmd.Process.Pid, syscall.SIGSTOP)
		start(t, s.flags("", slices.Concat([]string{short}, work(dir, "once"))...)...).want(t, exitOK)
		kill(t, holder.cmd.Process.Pid, syscall.SIGCONT)
		wantTurns(t, dir, 2)
		holder.want(t, exitLost)
	})
}

func TestAJobEndsBeforeALeaseThatTheNetworkKeepsFromRenewal(t *testing.T) {
	eachSite(t, func(t *testing.T, s site) {
		for _, how := range []string{"family", "obey"} {
			dir, network := t.TempDir(), proxied(t, s)
			holder := start(t, s.flags(network.Addr(), slices.Concat([]string{short}, work(dir, how))...)...)
			await(t, dir, "work")
			network.Partition(live.Requests, live.Replies)
			start(t, s.flags("", slices.Concat([]string{short}, work(dir, "once"))...)...).want(t, exitOK)
			holder.want(t, exitLost)
			wantTurns(t, dir, 2)
			await(t, dir, "told") // of its own end, before it was killed
		}
	})
}

func TestAJobEndsWhenTheServerDoes(t *testing.T) {
	eachSite(t, func(t *testing.T, s site) {
		dir := t.TempDir()
		holder := start(t, s.flags("", slices.Concat([]string{short}, work(dir, "family"))...)...)
		await(t, dir, "work")
		s.stop()
		holder.want(t, exitLost)
		s.restart(t)
		start(t, s.flags("", slices.Concat([]string{short}, work(dir, "once"))...)...).want(t, exitOK)
		if n := len(entries(t, dir)); n < 3 {
			t.Errorf("only %d entries", n)
		}
		for _, e := range entries(t, dir) { // DynamoDB Local forgets tokens
			if e.what == "overlap" {
				t.Error("the second job began while the first one worked")
			}
		}
	})
}

func TestOutageIsNamedWhenJobIsToldToEnd(t *testing.T) {
	life, fail := context.WithCancel(t.Context())
	client, err := lock.New(mortalStore{memory.New(), life}, lock.SystemRuntime{}, lock.Config{TTL: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	lease, err := client.Acquire(t.Context(), "a")
	fail()
	if err != nil {
		t.Fatal(err)
	}
	defer lease.Abandon()
	_ = lease.Renew(t.Context())
	if got := renewalFailure(lease); !strings.Contains(got, errOutage.Error()) {
		t.Errorf("got %q, want the store's error", got)
	}
}
