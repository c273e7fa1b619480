package harness

import (
	"testing"
	"time"

	"github.com/lockproof/lockproof/harness/internal/fixture"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/linearizability"
)

// Locks that promise something else than the reference lock are right where they
// keep their word. Where they promise too much, or are broken, they are caught.
func TestLocksAreHeldToTheirWord(t *testing.T) {
	slow.Simulation(t)
	const ttl = 10 * time.Second
	lease := func(ttl time.Duration, change func(*history.Promises)) history.Promises {
		p := history.LeasePromises(ttl, 10_000)
		p.NoRetake, p.RenewalOff = true, true
		change(&p)
		return p
	}
	for _, c := range []struct {
		name     string
		lock     plain
		promises history.Promises
		faults   string
		broken   string // the property that is violated; "" for none
	}{
		{"a lease as ours", plain{}, lease(ttl, func(*history.Promises) {}), "all", ""},

		{"leases of whole seconds", plain{wholeSeconds: true},
			lease(ttl-time.Second, func(*history.Promises) {}), "all", ""},
		{"leases of whole seconds, promised whole", plain{wholeSeconds: true},
			lease(ttl, func(p *history.Promises) {}), "crash", linearizability.LockLinearizability},
		{"leases of whole seconds, believed whole", plain{wholeSeconds: true, deaf: true},
			lease(ttl-time.Second, func(*history.Promises) {}), "all", linearizability.MutualExclusion},

		{"its own lease again", plain{stable: true},
			lease(ttl, func(p *history.Promises) { p.NoRetake, p.Release = false, history.ReleaseProvesGone }), "all", ""},
		{"its own lease again, promised never", plain{stable: true},
			lease(ttl, func(p *history.Promises) {}), "all", linearizability.LockLinearizability},
		{"somebody else's lease again", plain{stable: true, paired: true},
			lease(ttl, func(p *history.Promises) { p.NoRetake, p.Release = false, history.ReleaseProvesGone }), "all", linearizability.MutualExclusion},

		{"a silent release", plain{silent: true},
			lease(ttl, func(p *history.Promises) { p.Release = history.ReleaseProvesNothing }), "all", ""},
		{"a silent release, promised to prove", plain{silent: true},
			lease(ttl, func(p *history.Promises) { p.Release = history.ReleaseProvesHeld }), "all", linearizability.LockLinearizability},
		{"a release of whatever there is", plain{silent: true, blindRelease: true},
			lease(ttl, func(p *history.Promises) { p.Release = history.ReleaseProvesNothing }), "all", linearizability.MutualExclusion},

		{"goes on after a pause", plain{resumes: true},
			lease(ttl, func(p *history.Promises) { p.EndIsFinal = false }), "all", ""},
		{"goes on after a pause, promised never", plain{resumes: true},
			lease(ttl, func(p *history.Promises) { p.EndIsFinal = true }), "all", linearizability.EndIsFinal},
		{"goes on whatever there is", plain{resumes: true, blindRenewal: true},
			lease(ttl, func(p *history.Promises) { p.EndIsFinal = false }), "all", linearizability.MutualExclusion},

		{"a lock for one, promised to two", plain{},
			lease(ttl, func(p *history.Promises) { p.Holders = 2 }), "all", linearizability.Progress},

		{"cannot stop renewing", plain{endless: true},
			lease(ttl, func(p *history.Promises) { p.RenewalOff = false }), "none", ""},
		{"cannot stop renewing, promised to", plain{endless: true},
			lease(ttl, func(p *history.Promises) { p.RenewalOff = true }), "none", linearizability.MutualExclusion},
		{"cannot stop believing", plain{endless: true},
			lease(ttl, func(p *history.Promises) { p.RenewalOff = false }), "pause", linearizability.MutualExclusion},
	} {
		t.Run(c.name, func(t *testing.T) {
			subject := c.lock.subject(c.promises)
			base := fixture.Default(t, subject.Name, c.faults)
			base.Workload.Spread = 0 // the promises are of these settings
			sw := Sweep{Base: base, First: fixture.FirstSeed(t), Seeds: fixture.Count(100, 40), Subject: subject}
			if c.broken != "" {
				sw.StopAfter = 20 // the first may break something else
				sw.Seeds = max(sw.Seeds, 100)
			}
			s := sweep(t, sw)
			if c.broken != "" {
				if p := s.property(t, c.broken); p.Verdict != linearizability.Violation {
					t.Errorf("%s is %s in %d runs: %s", c.broken, p.Verdict, s.Seeds, p.Detail)
				}
				return
			}
			for _, p := range s.Properties {
				if p.Verdict == linearizability.Violation && !p.Informational {
					t.Errorf("%s, in %d of %d runs, first with seed %d: %s", p.Name, s.Failed, s.Seeds, s.Failures[0].Scenario.Seed, p.Detail)
				}
			}
			if s.Coverage.Grants == 0 || s.UndecidedCount > 0 {
				t.Errorf("%d grants, %d runs undecided", s.Coverage.Grants, s.UndecidedCount)
			}
		})
	}
}

// A lock that says that its holders may overlap is right where they do, as long as its tokens rise.
func TestTheMutexOfEtcdKeepsWhatEtcdPromises(t *testing.T) {
	s := sweep(t, Sweep{Base: fixture.Default(t, "etcd-mutex", "pause"), First: 1, Seeds: 20, Workers: 2})
	overlap := s.property(t, linearizability.MutualExclusion)
	if s.Failed > 0 || overlap.Verdict != linearizability.Violation || !overlap.Informational {
		t.Errorf("%d of %d runs failed; mutual exclusion is %s", s.Failed, s.Seeds, overlap.Verdict)
	}
}
