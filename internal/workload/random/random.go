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
	"github.com/lockproof/lockproof/internal/executor/stopwatch"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/sim"
)

// Run runs the scenario s with the given subject, checks the history, and explains any violation
// (see [Explain]). backends must contain the scenario's backend, unless that is
// scenario.BackendSim.
//
// If ctx ends during the run, Run returns a result with Interrupted set, and no error. If the
// adapter or the settings do not fit the lock, the error wraps executor.ErrSetup (see
// [CheckSetup]).
func Run(ctx context.Context, subject subjects.Subject, s scenario.Scenario, backends ...backend.Kind) (*executor.Result, error) {
	return Runner{Backends: backends}.runAndExplain(ctx, subject, s)
}

// RunIn is like [Run], but plays s on the server that lab has open, and leaves it open. Several
// calls may run at once, because each run has locks of its own.
func RunIn(ctx context.Context, lab *executor.Lab, subject subjects.Subject, s scenario.Scenario) (*executor.Result, error) {
	return Runner{Backends: lab.Backends, shared: lab}.runAndExplain(ctx, subject, s)
}

func (rn Runner) runAndExplain(ctx context.Context, subject subjects.Subject, s scenario.Scenario) (*executor.Result, error) {
	watch := stopwatch.Start()
	rn.ListMisses = true
	r, err := rn.Run(ctx, subject, s)
	if err != nil {
		return nil, err
	}
	if scenario.Simulated(s.Backend) {
		_, r.Counters.CPUTime = watch.Read(1)
		// Below, s.Seeded reports whether the seed alone gives exactly s. A scenario that is drawn from
		// the seed includes a variant, but the caller's s may lack one. So use r.Scenario, to which the
		// run has added the variant. That would be wrong for a live run, which may postpone the faults
		// in r.Scenario, so that it no longer matches the seed.
		s = r.Scenario
	}
	if err := CheckSetup(ctx, subject, r, r.Verdict.Properties, rn.Backends); err != nil {
		return nil, err
	}
	r.Seeded = s.Seeded(subject)
	return Explain(ctx, subject, r), nil
}

// Explain returns a result like r, with the requests that led to r's violation in the field
// Requests. A simulated run does not keep its requests by default, because logging them in full is
// slow. So Explain simulates r's scenario again with logging.
//
// Explain returns r itself if r has no violation, or has its requests already. It also does so if the
// run was live, got stuck or was interrupted, because such a run cannot be repeated exactly. Finally,
// it returns r if the second simulation fails or has a different trace hash.
func Explain(ctx context.Context, subject subjects.Subject, r *executor.Result) *executor.Result {
	repeatable := scenario.Simulated(r.Scenario.Backend) && r.Stuck == "" && !r.Interrupted
	if !repeatable || r.Violated() == nil || len(r.Requests) > 0 {
		return r
	}
	again, err := Runner{LogRequests: true}.Run(ctx, subject, r.Scenario)
	if err != nil || again.TraceHash != r.TraceHash {
		return r
	}
	again.Seeded = r.Seeded
	return again
}

// A Runner runs scenarios and checks their histories. Unlike the function [Run], it makes no
// further runs to look for set-up errors or to explain a violation. A Runner therefore suits
// callers that run many scenarios. The zero value can run scenarios whose backend is
// scenario.BackendSim.
type Runner struct {
	// Backends must contain the backend of each scenario, unless that is scenario.BackendSim.
	Backends []backend.Kind
	// StuckAfter is how long, in real time, a simulated subject may run without yielding to the
	// simulator before it counts as stuck. Zero selects the default of sim.Config.
	StuckAfter time.Duration
	// LogRequests makes a simulated run log its requests in full, so that a result with a violation
	// has Requests. That slows the simulation. Without it, the run logs only an outline for the
	// checker (world.LogOutline). A live run logs its requests in full whether or not LogRequests is
	// set.
	LogRequests bool
	// ListMisses makes a result have Misses.
	ListMisses bool

	// shared, if not nil, plays the run, in place of a Lab for that run alone.
	shared *executor.Lab
}

// Run runs the scenario s with the given subject, in the simulator or live as its backend requires,
// and checks the history. A subject that gets stuck in the simulator yields a result with a
// violation, not an error.
func (rn Runner) Run(ctx context.Context, subject subjects.Subject, s scenario.Scenario) (*executor.Result, error) {
	if s.Kind.IsProbe() {
		return nil, errors.New("the scenario is a probe, which package explore runs")
	}
	if err := s.ValidateFor(subject); err != nil {
		return nil, err
	}
	began := time.Now()
	// Draw the scenario's variant, which says how the simulated store and network behave. Then turn on
	// the optional features of the subject that s.Features names.
	s = s.WithVariant(subject)
	featured, _ := s.WithFeatures(subject) // ValidateFor has reported any error
	o := &orchestrator{
		scenario:   s,
		promises:   s.Promises(featured),
		guarantees: s.Guarantees(featured),
		external:   world.External(featured)}
	o.sharesServer = rn.shared != nil
	spec := executor.RunSpec{Subject: subject, Scenario: s, Cold: true, Log: world.LogOutline, Play: o.play}
	if rn.LogRequests {
		spec.Log = world.LogCalls
	}
	lab := executor.Lab{Backends: rn.Backends, StuckAfter: rn.StuckAfter}
	switch err := errors.Join(cmp.Or(rn.shared, &lab).Run(ctx, spec), lab.Close()); {
	case errors.Is(err, sim.ErrStuck) && o.Driver != nil:
		// The subject got stuck while o.play was running, so o.play never recorded a result.
		// Getting stuck is a bug in the lock. It is reported as a violation and not as an error,
		// because an error would end a whole campaign.
		o.result = o.Record(0, o.locks, true)
		o.result.Stuck = err.Error()
		o.result.Params.Hung = innermostFrame(o.result.Stuck)
	case err != nil && (ctx.Err() == nil || o.result == nil):
		// The run failed, or was interrupted before there was anything to check.
		return nil, err
	case err != nil:
		// ctx has ended. Check the part that was run, with a context that is not canceled.
		o.result.Interrupt(o.result.Params.End)
		o.result.TraceHash = 0 // the hash of a part of a run cannot be compared with any other
		ctx = context.WithoutCancel(ctx)
	}
	r := o.result
	if rn.ListMisses && !r.Interrupted && r.Stuck == "" {
		r.Misses = r.FindMisses(s.Plan, o.delay)
	}
	if !rn.LogRequests && scenario.Simulated(s.Backend) {
		r.Requests = nil // an outline is of no use to a report
	}
	if o.missedLongHold {
		r.Skip("c0 was not granted the lock before the faults began, so no long hold was tested")
	}
	r.Verdict, r.Coverage = linearizability.CheckWithCoverage(ctx, r.Params, r.History)
	o.explain(r)
	r.Counters.Wall = time.Since(began)
	return r, nil
}

// An orchestrator directs one random run from start to end, and keeps what the run has shown.
type orchestrator struct {
	generator
	// sharesServer is set if other runs use the same namespace, so that the locks need unique names.
	sharesServer bool
	// delay is how much later than planned the faults were injected.
	delay time.Duration
	// result is the recorded run, or nil until the run has ended.
	result *executor.Result
	// facts are what the simulator or the live world saw beyond the history, such as the store's
	// writes.
	facts world.Facts
	// missedLongHold is set if c0 was not granted the lock for the long hold. The long hold is the
	// part of the prologue in which c0 keeps the lock for several ttls while c1 waits.
	missedLongHold bool
	// bypassed is set if c0 was granted the lock for the long hold without sending anything through
	// its proxy.
	bypassed bool
}

// play is the function that the executor calls to direct the run. It plays the prologue, if the
// scenario has one. It then starts the clients' random turns, injects the faults, waits for the
// final time without faults to end, and records the result.
func (o *orchestrator) play(d *executor.Driver) error {
	o.Driver = d
	s := o.scenario
	for i := range s.Locks {
		name := "lock-" + strconv.Itoa(i)
		if o.sharesServer {
			name = d.NewLock()
		}
		o.locks = append(o.locks, name)
	}
	started := 0     // the number of clients that the prologue has started
	delay := d.Now() // how much later than planned the faults are injected
	if s.Prologue != nil {
		if err := warmUp(d); err != nil && d.Err() == nil {
			return err
		}
		holds, bypassed := o.playPrologue()
		o.missedLongHold = !holds
		o.bypassed = bypassed
		started = 2
		// The plan times its faults on the assumption that c0's long hold begins at HoldAt. If the hold
		// begins later, for example because the clients were slow to start, postpone all faults by as
		// much. The scenario in the result has the postponed times.
		delay = max(0, d.Now().Round(time.Millisecond)-s.Prologue.HoldAt.D())
		s = s.DelayPrologue(delay)
	}
	for client := started; client < s.Clients; client++ {
		d.Always(client, o.work)
	}
	o.delay = delay
	healed := d.PlayPlan(delay)
	// Let the clients go on for the final time without faults. The condition is never true, so
	// Await acts as a sleep. Unlike a plain sleep, it lasts longer by any time in which the host
	// stalls.
	d.Await(healed+d.LivenessPhase()-d.Now(), func() bool { return false })
	// If the only grants since then went to acquires that began earlier, they do not show that a new client
	// can get the lock, but have used up the time in which to find that out. On a slow network that is usual.
	for range s.Clients + 1 {
		if o.lastGranted.Load() >= int64(healed) && o.lastAsked.Load() < int64(healed) {
			d.Await(d.LivenessPhase(), func() bool { return false })
		}
	}
	o.result = d.Record(0, o.locks, false)
	o.facts = d.World().Facts()
	o.result.Scenario = s
	return nil
}

// explain adds to the checked result r what the history alone does not show. If r has a violation,
// that includes the cause and the requests that led to the violation.
func (o *orchestrator) explain(r *executor.Result) {
	// A lock that connects to the server without its proxies is out of reach of the faults that a
	// proxy injects. Other faults, such as a crash, still work. So report a bypass only if the plan
	// has a fault that needs a proxy.
	needsProxy := slices.ContainsFunc(r.Scenario.Plan, func(f fault.Fault) bool {
		group := f.Effect.Info().Group
		return f.AtRequest() || group == fault.NetworkGroup || group == fault.StoreGroup
	})
	if sent := o.facts.BytesSent; o.external && needsProxy && sent != nil {
		// There are two signs of a bypass. Either c0 released the lock and acquired it again in the
		// prologue without using its proxy (o.bypassed), or there were grants although no client ever
		// used its proxy.
		r.Bypassed = r.Coverage.Grants > 0 && (o.bypassed || slices.Max(sent) == 0)
	}
	r.Cause = overlapCause(r, o.facts.Writes)
	r.Requests = requestsLeadingTo(r, o.World().Mask)
}

// maxLeadingRequests is the greatest number of requests that the result of a random run keeps from
// before a violation, and again from during it. A library that polls in a tight loop sends far more
// requests than the report of a violation can use.
const maxLeadingRequests = 5000

// requestsLeadingTo returns the last requests that were sent up to the start of r's violation, and the
// last that were sent while it lasted. It returns nil if r has no violation. It leaves out requests
// that only maintain a connection, and masks credentials with the given function.
func requestsLeadingTo(r *executor.Result, redact func(string) string) []wire.Request {
	p := r.Violated()
	if p == nil {
		return nil
	}
	var before, during []wire.Request
	for _, q := range r.Requests {
		switch sent := int64(q.Sent); {
		case q.Background:
		case sent <= p.At:
			before = append(before, q)
		case sent <= p.At+p.Size:
			during = append(during, q)
		}
	}
	last := slices.Concat(lastToArrive(before), lastToArrive(during))
	slices.SortStableFunc(last, byArrival)
	for i := range last {
		last[i].Redact(redact)
	}
	return last
}

// lastToArrive sorts requests by their arrival, and returns at most maxLeadingRequests from the end.
func lastToArrive(requests []wire.Request) []wire.Request {
	slices.SortStableFunc(requests, byArrival)
	return requests[max(0, len(requests)-maxLeadingRequests):]
}

// byArrival compares the times at which requests arrived, so that a delayed request counts as recent
// however long ago it was sent. For a request that never arrived, it uses the time of sending.
func byArrival(a, b wire.Request) int {
	return cmp.Compare(max(a.Sent, a.Delivered), max(b.Sent, b.Delivered))
}
