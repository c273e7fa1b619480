// Package random generates random runs. Clients contend for locks, hold them, access the protected resource, and release
// the locks or let them expire, under the faults of the scenario's plan. A phase without faults follows, in which
// liveness is checked. All choices are drawn from the scenario's seed.
//
// Start with [Run]. Package search builds sweeps and shrinking on this package.
package random

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/stopwatch"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/sim"
)

// Run runs a scenario with subject, checks its history, and explains any violation. backends must
// contain the scenario's backend, unless that is scenario.BackendSim. If ctx ends first, Run returns a
// result with Interrupted set, and no error. If the adapter or the settings do not fit the lock, the
// error wraps executor.ErrSetup.
func Run(ctx context.Context, subject subjects.Subject, s scenario.Scenario, backends ...backend.Kind) (*executor.Result, error) {
	watch := stopwatch.Start()
	r, err := Runner{Backends: backends}.Run(ctx, subject, s)
	if err != nil {
		return nil, err
	}
	if scenario.Simulated(s.Backend) {
		_, r.Counters.CPUTime = watch.Read(1)
		s = r.Scenario // now with its variant; a live result's has delayed faults instead
	}
	if err := CheckSetup(ctx, subject, r, r.Verdict.Properties, backends); err != nil {
		return nil, err
	}
	r.Seeded = s.Seeded(subject)
	return Explain(ctx, subject, r), nil
}

// Explain simulates r's scenario again and returns the result with Requests. It returns r itself if
// that is not possible, or if r has no violation.
func Explain(ctx context.Context, subject subjects.Subject, r *executor.Result) *executor.Result {
	repeatable := scenario.Simulated(r.Scenario.Backend) && r.Stuck == "" && !r.Interrupted
	if !repeatable || r.Violated() == nil {
		return r
	}
	again, err := Runner{LogRequests: true}.Run(ctx, subject, r.Scenario)
	if err != nil || again.TraceHash != r.TraceHash {
		return r
	}
	again.Seeded = r.Seeded
	return again
}

// A Runner runs scenarios, and neither looks for set-up errors nor explains violations. The zero value can simulate.
type Runner struct {
	// Backends and StuckAfter are as in executor.Lab.
	Backends   []backend.Kind
	StuckAfter time.Duration
	// LogRequests gives a simulated violation its Requests, which takes time. A live one always has them.
	LogRequests bool
}

// Run runs a scenario in the world of its backend, and checks its history.
func (rn Runner) Run(ctx context.Context, subject subjects.Subject, s scenario.Scenario) (*executor.Result, error) {
	if s.Probe != nil {
		return nil, errors.New("the scenario is a probe, which package probe runs")
	}
	if err := s.ValidateFor(subject); err != nil {
		return nil, err
	}
	began := time.Now()
	s = s.WithVariant(subject)
	featured, _ := s.WithFeatures(subject) // it was validated
	p := &player{generator: generator{scenario: s, promises: s.Promises(featured), external: world.External(featured)}}
	for i := range s.Locks {
		p.locks = append(p.locks, "lock-"+strconv.Itoa(i))
	}
	script := executor.Script{Subject: subject, Scenario: s, Cold: true, Log: world.LogNothing, Play: p.play}
	if rn.LogRequests {
		script.Log = world.LogCalls
	}
	lab := executor.Lab{Backends: rn.Backends, StuckAfter: rn.StuckAfter}
	switch err := errors.Join(lab.Run(ctx, script), lab.Close()); {
	case errors.Is(err, sim.ErrStuck) && p.Driver != nil: // a violation, which must not end a sweep
		p.result = p.Record(0, p.locks, true)
		p.result.Stuck = err.Error()
	case err != nil && (ctx.Err() == nil || p.result == nil):
		return nil, err
	case err != nil:
		p.result.Interrupted, p.result.TraceHash = true, 0 // it would cover only a part
		ctx = context.WithoutCancel(ctx)
	}
	r := p.result
	check(ctx, featured, r)
	p.explain(r)
	r.Counters.Wall = time.Since(began)
	return r, nil
}

// A player leads a random run through its phases.
type player struct {
	generator
	result *executor.Result
	facts  world.Facts
	// missed is set if the prologue had no long hold, and bypassed if that was granted without a proxy.
	missed, bypassed bool
}

func (p *player) play(d *executor.Driver) error {
	p.Driver = d
	s, started, delay := p.scenario, 0, d.Now()
	if s.Prologue != nil {
		if err := warmUp(d); err != nil && d.Err() == nil {
			return err
		}
		holds, bypassed := p.playPrologue()
		p.missed, p.bypassed, started = !holds, bypassed, 2
		delay = max(0, d.Now().Round(time.Millisecond)-s.Prologue.HoldAt.D())
		s = s.DelayPrologue(delay)
	}
	for client := started; client < s.Clients; client++ {
		d.Always(client, p.work)
	}
	healed := d.PlayPlan(delay)
	d.Await(healed+s.Length()-s.HealAt()-d.Now(), func() bool { return false })
	p.result, p.facts = d.Record(0, p.locks, false), d.World().Facts()
	p.result.Scenario = s
	return nil
}

// explain adds to a checked result what its history does not show.
func (p *player) explain(r *executor.Result) {
	if p.missed && r.Verdict.Verdict == verdict.OK {
		override(r, verdict.Progress, verdict.Unknown, "c0 was not granted the lock before the faults began, so no long hold was tested")
	}
	needsProxy := slices.ContainsFunc(r.Scenario.Plan, func(f fault.Fault) bool {
		group := fault.Describe(f.Effect).Group
		return f.AtRequest() || group == fault.Network || group == fault.StoreSide
	})
	if sent := p.facts.BytesSent; p.external && needsProxy && sent != nil {
		r.Bypassed = r.Coverage.Grants > 0 && (p.bypassed || slices.Max(sent) == 0)
	}
	r.Cause, r.Requests = cause(r, p.facts.Writes), requestsLeadingTo(r, p.World().Mask)
}

// maxLeadingRequests limits Result.Requests of a run. A library that polls without a pause sends far
// more than a story could use.
const maxLeadingRequests = 5000

// requestsLeadingTo returns the last requests before r's violation, without credentials.
func requestsLeadingTo(r *executor.Result, redact func(string) string) []wire.Request {
	p := r.Violated()
	if p == nil {
		return nil
	}
	all := slices.DeleteFunc(r.Requests, func(q wire.Request) bool { return q.Background || int64(q.Sent) > p.At })
	// A request that was delayed counts as recent, however long ago it was sent.
	slices.SortStableFunc(all, func(a, b wire.Request) int { return cmp.Compare(max(a.Sent, a.Delivered), max(b.Sent, b.Delivered)) })
	last := slices.Clone(all[max(0, len(all)-maxLeadingRequests):])
	for i := range last {
		last[i].Text, last[i].Reply = redact(last[i].Text), redact(last[i].Reply)
	}
	return last
}
