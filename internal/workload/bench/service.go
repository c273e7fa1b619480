package bench

// This file measures one ttl of a service for Tune. A service is an application whose leader works until
// it is stopped. It has the trials of setting.go, but the lock cannot be called. So each trial starts a
// leader and a standby of its own, and is judged by their work.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/explore/limiter"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/leader"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// roundTakeovers is the number of failovers that a round times for a service. Each needs two processes.
const roundTakeovers = 3

// validateService is the part of Validate that applies to an application.
func (c TuneConfig) validateService() error {
	switch a := c.Subject.Application; {
	case a.HasTasks():
		return errors.New("tune needs a program with a leader, and its --work; for one with tasks, use lockbench failover")
	case len(c.Renewals) > 0 || len(c.Network) > 0:
		return errors.New("a program is tuned with its own renewals and without further faults; only its ttl can be chosen")
	case !a.TakesTTL() && len(c.TTLs) != 1:
		return errors.New("tune cannot change the program's ttl; put {ttl} (seconds) or {ttl-ms} in its command or in --env, " +
			"or give its present ttl with --ttl to check only that")
	}
	return nil
}

// A service is the rig of an application.
type service struct {
	ctx context.Context
	// Target has the application, with the ttl that is being measured.
	Target
	// server is where prepare stores the name of the server.
	server *string
	share  *limiter.Share
}

// play calls run with the scenario of a run without a planned fault, as soon as the host has room for it.
func (s *service) play(set *setting, seed int, run replica.PlayFunc) (*executor.Result, error) {
	sc := s.scenario(script.Roles)
	sc.Kind, sc.Seed = history.KindLeader, uint64(seed)
	sc.Application = replica.WithoutSecrets(s.Subject.Application)
	sc.Probe = &script.Probe{Script: replica.InTurn, Profile: set.profile}
	return s.limited(s.ctx, s.share, run)(sc)
}

// prepare implements rig. It runs the service without a fault, to learn its timing.
func (s *service) prepare(set, _ *setting) error {
	s.progress(Step{Text: fmt.Sprintf("ttl %s, without a fault", s.TTL)})
	calm, err := s.play(set, 0, func(sc scenario.Scenario) (*executor.Result, error) {
		return leader.Play(s.ctx, s.Subject.Application, sc, s.Backends)
	})
	if err != nil {
		return err
	}
	*s.server = calm.Server
	set.undisturbed.addVerdict(s.ctx, calm)
	m := calm.Scenario.Probe.Profile
	set.profile, set.renews, set.renewedEvery = m, m.Renewed, m.RenewEvery.D()
	set.skew.skipped = errors.New("clock skew, which locksim probe tries")
	if m.Deadline && (m.Lease.D() > 2*s.TTL || m.Lease.D() < s.TTL/2) {
		return fmt.Errorf("its requests ask for a lease of %s: %s", duration(m.Lease), ignoresTTL(s.Target))
	}
	return nil
}

// searchRound implements rig.
func (s *service) searchRound(set *setting, round int, need time.Duration) error {
	if set.undisturbed.overlaps > 0 || set.failovers.stuck > 0 {
		return nil // no further trial could lead to advice
	}
	trials := s.outageTrials(set, func(x *search) []time.Duration { return x.nextSizes(searchWidth, s.TTL, need) })
	trials = append(trials, s.failoverTrials(set, round)...)
	if round == 0 {
		trials = append(trials, func() (*executor.Result, error) { return s.countRequests(set) })
	}
	return runAll(trials, &set.undisturbed)
}

// finalRound implements rig.
func (s *service) finalRound(set *setting, round int, lengths []time.Duration, clock *tally) error {
	trials := s.outageTrials(set, func(*search) []time.Duration { return lengths })
	if round == 0 {
		trials = append(trials, s.failoverTrials(set, searchRounds)...)
	}
	return runAll(trials, clock, &set.undisturbed)
}

// A serviceTrial plays one run, and returns its result, which may be nil.
type serviceTrial func() (*executor.Result, error)

// runAll runs the trials concurrently, and adds their lengths and the host's stalls to each clock.
func runAll(trials []serviceTrial, clocks ...*tally) error {
	results, errs := make([]*executor.Result, len(trials)), make([]error, len(trials))
	var all sync.WaitGroup
	for i, run := range trials {
		all.Go(func() { results[i], errs[i] = run() })
	}
	all.Wait()
	for _, r := range slices.DeleteFunc(results, func(r *executor.Result) bool { return r == nil }) {
		for _, t := range clocks {
			t.elapsed += r.Params.End
			t.stalled += r.Counters.Stalled
		}
	}
	return cmp.Or(errs...)
}

// An experiment is a leader and a standby that are ready for a trial. Its batch has no locks, and serves
// to inject faults into the leader.
type experiment struct {
	*replica.Group
	batch           *batch
	leader, standby *replica.Replica
}

// try runs f with a new leader and standby, and records in t whether only one of them worked at a time.
func (s *service) try(set *setting, seed int, t *tally, f func(experiment) error) (*executor.Result, error) {
	for range workload.Attempts {
		var ran bool
		var failure error
		r, err := s.play(set, seed, func(sc scenario.Scenario) (*executor.Result, error) {
			return leader.PlayExperiment(s.ctx, s.Subject.Application, sc, s.Backends, func(g *replica.Group) {
				b := &batch{session: &session{Driver: g.Driver(), Settings: g.Driver().Settings()}, holder: script.Victim}
				ran, failure = true, f(experiment{g, b, g.Replicas()[script.Victim], g.Replicas()[script.Contender]})
			})
		})
		if err := cmp.Or(err, failure); err != nil {
			return nil, err
		}
		if ran {
			t.addVerdict(s.ctx, r)
			return r, nil
		}
	}
	return nil, errors.New("the leader kept losing its lock, or did not start, before any fault; choose longer ttls with --ttl")
}

// outageTrials is like session.outageTrials.
func (s *service) outageTrials(set *setting, lengths func(*search) []time.Duration) (trials []serviceTrial) {
	for i, o := range outages {
		x := &set.outages[i]
		if !set.renews || x.skipped != nil {
			continue
		}
		for _, d := range lengths(x) {
			trials = append(trials, func() (*executor.Result, error) {
				r, survived, err := s.survival(set, &x.tally, o, d)
				return r, x.record(d, survived, err)
			})
		}
	}
	return trials
}

// survival reports whether the leader keeps the lead through an outage of kind o and length d, which
// begins just as it sends one of the lock's requests.
func (s *service) survival(set *setting, t *tally, o fault.Effect, d time.Duration) (r *executor.Result, survived bool, err error) {
	var began, watched time.Duration
	r, err = s.try(set, 0, t, func(e experiment) (err error) {
		var heal func() error
		heal, began, err = e.batch.beginAtRequest(o, fault.Trigger{Class: fault.LockRequests, Moment: fault.Before, Nth: 1})
		if err != nil {
			return err
		}
		e.Wait(began + d - e.Now())
		err = heal()
		// If the leader has stopped renewing, its lease ends within a ttl, and then its work has a gap.
		e.WaitFor(s.TTL+limits.LongestWorkGap(set.profile.Work, s.TTL), func() bool { return e.standby.Status().Units > 0 })
		watched = e.Now()
		return err
	})
	if err != nil {
		return nil, false, err
	}
	// A leader may lose its lock and then be the first to take it again. That shows as a gap in its work
	// which is too long for the checker to bridge, and which the outage alone does not explain.
	work := set.profile.Work
	longest := max(limits.LongestWorkGap(work, s.TTL), d+2*work.Every.D()+limits.WorkSlack)
	return r, keptLead(r.History, began, watched, longest), nil
}

// keptLead reports whether the victim's first process was the only one to work until the time to, and
// whether it worked at least once in every span of the length gap since the time from.
func keptLead(h history.Events, from, to, gap time.Duration) bool {
	last := from
	for _, e := range h {
		switch own := e.Client == script.Victim; {
		case e.Time() > to:
		case own && e.Op == history.OpExit, !own && e.Op == history.OpWork:
			return false
		case own && e.Op == history.OpWork && e.Time()-last <= gap:
			last = max(last, e.Time())
		}
	}
	return to-last <= gap
}

// failoverTrials returns the trials that measure failover times in the given round. In the first round,
// there is also one in which the leader is cut off and keeps running, to see whether it stops in time.
func (s *service) failoverTrials(set *setting, round int) (trials []serviceTrial) {
	for i := range roundTakeovers {
		trials = append(trials, func() (*executor.Result, error) { return s.powerLoss(set, round*roundTakeovers+i) })
	}
	if round == 0 && set.renews {
		trials = append(trials, func() (*executor.Result, error) { return s.cutOff(set) })
	}
	return trials
}

// powerLoss is like session.powerLoss. Its sample is the time from the leader's last renewal until the
// standby works.
func (s *service) powerLoss(set *setting, seed int) (*executor.Result, error) {
	return s.try(set, seed, &set.failovers, func(e experiment) error {
		since, every := e.Now(), set.profile.RenewEvery.D()
		e.Until(timing.Beyond(every), func() bool { return e.leader.Status().Asked > since })
		began := e.Now()
		e.Wait(timing.AfterRenewal(every))
		if e.standby.Status().Units > 0 {
			return nil // the leader has lost its lock without a fault
		}
		if e.batch.canInject(fault.Partition) == nil {
			defer e.Inject(fault.Fault{Effect: fault.Partition, Target: script.Victim}, nil)()
		}
		e.Kill(e.leader)
		if limit := e.batch.callLimit(); e.Until(limit, e.Progressed(e.standby)) {
			set.failovers.add(e.standby.Status().Progress - began)
		} else if e.Driver().Err() == nil {
			set.failovers.addStuck(limit)
		}
		return nil
	})
}

// cutOff partitions the leader until the standby has worked for a while. The checker then tells whether
// the leader has stopped in time.
func (s *service) cutOff(set *setting) (*executor.Result, error) {
	return s.try(set, 0, &set.partition().tally, func(e experiment) error {
		if e.batch.canInject(fault.Partition) == nil {
			defer e.Inject(fault.Fault{Effect: fault.Partition, Target: script.Victim}, nil)()
			e.Until(2*s.TTL, e.Progressed(e.standby))
			e.Wait(timing.SuccessorWork(s.TTL))
		}
		return nil
	})
}

// countRequests watches an undisturbed leader and its standby, and sets set.requests. The requests of
// their work count too, because it is only a guess which requests are the lock's.
func (s *service) countRequests(set *setting) (*executor.Result, error) {
	return s.try(set, 0, &set.undisturbed, func(e experiment) error {
		from, span := e.Now(), 2*s.TTL
		e.Wait(span)
		for _, client := range []int{script.Victim, script.Contender} {
			perHour, _ := requestRate(e.Driver().Requests(client, from), span, timing.SameCall(s.TTL))
			set.requests += perHour
		}
		return nil
	})
}
