//go:build sdk && unix

package main

import (
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/lock/election"
	"github.com/lockproof/lockproof/sim"
)

// A stopped lockrun renews nothing and cannot end its job.
func TestLossWhileLockrunIsStopped(t *testing.T) {
	eachServer(t, func(t *testing.T, s testServer) {
		dir := t.TempDir()
		holder := start(t, s.flags("", slices.Concat([]string{shortTTL}, work(dir, "family"))...)...)
		await(t, dir, "work")
		kill(t, holder.cmd.Process.Pid, syscall.SIGSTOP)
		start(t, s.flags("", slices.Concat([]string{shortTTL}, work(dir, "once"))...)...).want(t, exitOK)
		kill(t, holder.cmd.Process.Pid, syscall.SIGCONT)
		wantSerial(t, dir, 2)
		holder.want(t, exitLost)
		if got := holder.stderr.String(); !strings.Contains(got, "paused") && !strings.Contains(got, "lost: expired") {
			t.Errorf("no cause in %q", got)
		}
	})
}

func proxied(t *testing.T, s testServer) *live.Proxy {
	t.Helper()
	p, err := live.NewProxy(s.address, live.ProxyConfig{Name: "p", Chooser: live.NewSyncChooser(sim.NewRandom(1))})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close() })
	return p
}

func TestLossByPartition(t *testing.T) {
	eachServer(t, func(t *testing.T, s testServer) {
		for _, how := range []string{"family", "obey"} {
			dir, network := t.TempDir(), proxied(t, s)
			holder := start(t, s.flags(network.Addr(), slices.Concat([]string{shortTTL}, work(dir, how))...)...)
			await(t, dir, "work")
			network.Partition(live.Requests, live.Replies)
			start(t, s.flags("", slices.Concat([]string{shortTTL}, work(dir, "once"))...)...).want(t, exitOK)
			holder.want(t, exitLost)
			wantSerial(t, dir, 2)
			await(t, dir, "told") // it got SIGTERM before SIGKILL
		}
	})
}

func TestLossByServerOutage(t *testing.T) {
	eachServer(t, func(t *testing.T, s testServer) {
		dir := t.TempDir()
		holder := start(t, s.flags("", slices.Concat([]string{shortTTL}, work(dir, "family"))...)...)
		await(t, dir, "work")
		s.stop()
		holder.want(t, exitLost)
		s.restart(t)
		start(t, s.flags("", slices.Concat([]string{shortTTL}, work(dir, "once"))...)...).want(t, exitOK)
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

func TestLossMessageIncludesStoreError(t *testing.T) {
	inFleet(t, func(f *fleet) {
		job := f.hold("")
		job.crash()
		// lockrun builds the message when SIGTERM is due, while the renewal is still being repeated.
		plan := schedule{ttl: defaultTTL, grace: defaultTTL / defaultGraceDivisor}
		time.Sleep(plan.terminateAt(job.lease.ValidUntil()) - f.rt.Now())
		if got := renewalFailure(job.lease); !strings.Contains(got, errOutage.Error()) {
			f.Errorf("got %q, want the store's error", got)
		}
	})
}

// lockrun's own limit must end the attempt to connect, and not a later one of the SDK.
func TestHungServerEndsWait(t *testing.T) {
	eachServer(t, func(t *testing.T, s testServer) {
		network := proxied(t, s)
		network.Hold()
		for _, flag := range []string{"--try", "--wait=1s"} {
			p := start(t, s.flags(network.Addr(), longTTL, flag, "--", "true")...)
			if p.want(t, exitInternal); !strings.Contains(p.stderr.String(), errSilent.Error()) {
				t.Errorf("%s: %s", flag, &p.stderr)
			}
		}
	})
}

func TestDefaultSchedule(t *testing.T) {
	for _, ttl := range []time.Duration{minTTL, 14 * time.Second, defaultTTL, time.Hour} {
		o := options{backend: "file", lock: "a", semaphore: 1, ttl: ttl}
		if err := o.validate(func(string) bool { return false }); err != nil {
			t.Fatal(err)
		}
		config, err := o.config(nil)
		if err != nil {
			t.Fatal(err)
		}
		config = config.WithDefaults()
		s := schedule{ttl: ttl, grace: o.grace}
		end := ttl - ttl*time.Duration(config.MaxClockDriftPPM)/1_000_000
		leader := election.Config{Lock: lock.Config{TTL: ttl}}.WithDefaults()
		if config.RenewEvery+end-s.terminateAt(end) > leader.Lock.RenewEvery+leader.Grace {
			t.Errorf("ttl %s: lockrun gives up sooner than a leader, so the advice of lockbench tune is false", ttl)
		}
		if !(s.killAt(end) < s.watcherAt(end) && s.watcherAt(end) < end) {
			t.Errorf("ttl %s: %s, %s, %s are not in order", ttl, s.killAt(end), s.watcherAt(end), end)
		}
	}
}
