package scenario

import (
	"reflect"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/sim"
)

// Draw returns s with the given seed and everything generated from it: a crowd, the variant, the
// features, per-client settings, the prologue, and a plan with faults of s.Kinds. If ratePPM is not 0,
// it is the rate of all clock-rate faults.
func (s Scenario) Draw(subject subjects.Subject, seed uint64, ratePPM int64) (Scenario, error) {
	s.Seed, s.ClockRatePPM = seed, ratePPM
	s.Features = nil
	if subject.DrawFeatures != nil {
		r := sim.NewRandom(seed)
		s.Features = subject.DrawFeatures(func(n uint64) uint64 { return r.Choose("features", n) })
		var err error
		if subject, err = s.WithFeatures(subject); err != nil {
			return s, err
		}
	}
	s = s.withCrowd(subject)
	s.Leases = s.drawLeases(seed)
	if s.Leases != nil && (s.validateSettings(subject) != nil || s.promisesFixedLease(subject)) {
		s.Leases = nil
	}
	s.Processes = subject.Program != nil
	s.Readers = subject.SharedMode && s.Workload.Shared > 0 && sim.NewRandom(seed).Choose("shared", 1000) < s.Workload.Shared
	s.Data = s.Workload.Data > 0 && sim.NewRandom(seed).Choose("data", 1000) < s.Workload.Data
	s.World, s.ShrunkFrom = nil, nil
	s = s.WithVariant(subject)
	g := fault.GenerateConfig{
		Effects: s.Kinds, Clients: s.Clients, Until: s.Duration.D(), TTL: s.TTL.D(),
		RequestTimeout: s.RequestTimeout.D(), NoClasses: !Simulated(s.Backend), EveryEffect: !Simulated(s.Backend),
		MaxClockDriftPPM: s.MaxClockDriftPPM, ClockRatePPM: ratePPM,
	}
	// On a real backend, requests may be out of sight. They are not if a fault on messages was selected.
	g.AtTimesOnly = !Simulated(s.Backend) && !slices.ContainsFunc(s.Kinds, func(e fault.Effect) bool { return fault.Describe(e).OnMessage() })
	if len(s.Kinds) == 0 {
		s.Plan = nil
		return s.withPrologue(), nil
	}
	if err := g.Validate(); err != nil {
		return s, err
	}
	s.Plan = s.drawOutages(s.Promises(subject))
	if s.Plan == nil {
		s.Plan = fault.Generate(sim.NewRandom(seed), g)
	}
	return s.withPrologue(), nil
}

// Seeded reports whether Draw reproduces s from its seed and the settings that have command-line
// flags.
func (s Scenario) Seeded(subject subjects.Subject) bool {
	drawn, err := Scenario{
		Subject: s.Subject, Backend: s.Backend, Clients: s.Clients, Locks: s.Locks, AskedFor: s.AskedFor, TTL: s.TTL, RenewEvery: s.RenewEvery,
		MaxClockDriftPPM: s.MaxClockDriftPPM, Duration: s.Duration, Workload: s.Workload, Kinds: s.Kinds, OtherSubject: s.OtherSubject,
	}.WithDefaults().Draw(subject, s.Seed, s.ClockRatePPM)
	return err == nil && reflect.DeepEqual(drawn, s)
}

// WithVariant returns s with World drawn from the seed, if it is nil and the store is simulated.
func (s Scenario) WithVariant(subject subjects.Subject) Scenario {
	if s.World == nil && s.Backend == BackendSim {
		s.World = s.drawVariant(subject)
	}
	return s
}

// scanSpreadDivisor divides the ttl to give ScanSpread. The simulator spreads a scan only over the time that its
// request was on the way. So the limit is far above a usual round trip, to let a scan that is distant or delayed
// miss a waiter that joins meanwhile. It is the same as the longest WatchLag.
const scanSpreadDivisor = 4

// drawVariant draws the variant for the scenario's seed. Each choice has its own stream.
func (s Scenario) drawVariant(subject subjects.Subject) *Variant {
	r := sim.NewRandom(s.Seed)
	v := &Variant{
		Watch:                  r.Choose("world/watch", 3) != 0,
		ConflictReturnsCurrent: r.Choose("world/current", 2) == 0,
		RevisionsPerKey:        r.Choose("world/revisions", 2) == 0,
	}
	if r.Choose("world/retry", 4) == 0 {
		v.Retry = s.RequestTimeout / Duration(2+r.Choose("world/retry", 4))
	}
	if v.Watch && r.Choose("world/lag", 4) == 0 {
		v.WatchLag = 1 + Duration(r.Choose("world/lag", uint64(s.TTL/4)))
	}
	if r.Choose("world/scan", 2) == 0 {
		v.ScanSpread = s.TTL / scanSpreadDivisor
	}
	if subject.Preemptible && r.Choose("world/preempt", 3) == 0 {
		v.PreemptEvery = 20 + int(r.Choose("world/preempt", 200))
	}
	switch p := s.Promises(subject); s.population(p) {
	case crowd:
		v.Clients = s.drawCrowd(p, subject.SharedMode)
	case fleet:
		v.Clients, v.ServiceTime = s.drawFleet(p)
	default:
		v.Clients, v.Handshake = s.drawClients(p)
	}
	return v
}

// withPrologue puts a prologue before the plan of a run against a server. A workload whose holds were
// made shorter than the default gets none.
func (s Scenario) withPrologue() Scenario {
	s.Prologue = nil
	if s.Backend == BackendSim || s.Clients < 2 || s.Workload.HoldMax < s.TTL/2 {
		return s
	}
	length := prologueLeases * s.TTL
	s.Prologue = &Prologue{HoldAt: s.TTL / 2, HoldFor: length, ReleaseFor: releaseLeases * s.TTL}
	var cut fault.Plan
	if f, ok := cutOffFault(s.Kinds); ok {
		f.Start, f.Duration = s.Prologue.HoldEnd(), length.D()
		cut = fault.Plan{f}
		s.Prologue.HoldFor += length
	}
	s.Plan = slices.Concat(cut, delayed(s.Plan, s.Prologue.End()))
	return s
}

// cutOffFault returns a fault, of one of the given kinds, that stops c0 from renewing. Its times are
// not set.
func cutOffFault(kinds []fault.Effect) (fault.Fault, bool) {
	always := fault.Trigger{Chance: 1000}
	for _, f := range []fault.Fault{
		{Effect: fault.Partition}, {Effect: fault.PartitionRequests}, {Effect: fault.Hold}, {Effect: fault.LoseRequest, Trigger: always},
		{Effect: fault.Pause}, {Effect: fault.PartitionReplies}, {Effect: fault.LoseReply, Trigger: always},
		{Effect: fault.Crash},
	} {
		if slices.Contains(kinds, f.Effect) {
			return f, true
		}
	}
	return fault.Fault{}, false
}

// delayed returns a copy of plan in which every fault starts d later.
func delayed(plan fault.Plan, d time.Duration) fault.Plan {
	plan = slices.Clone(plan)
	for i := range plan {
		plan[i].Start += d
	}
	return plan
}

// DelayPrologue returns s with the long hold of its prologue, and all faults, starting d later. s must have
// a prologue.
func (s Scenario) DelayPrologue(d time.Duration) Scenario {
	o := *s.Prologue
	o.HoldAt += Duration(d)
	s.Prologue, s.Plan = &o, delayed(s.Plan, d)
	return s
}
