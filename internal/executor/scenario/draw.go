package scenario

// This file generates the parts of a scenario that depend on its seed.

import (
	"reflect"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/sim"
)

// Draw returns s with the given seed, and with everything that is generated from the seed. It
// replaces whatever an earlier Draw generated:
//
//   - the features, which are the options of the subject that the run turns on;
//   - the numbers of clients and locks, and the clients' lease settings;
//   - whether the clients use shared mode, and whether they store data in the lock's record;
//   - the variant and the prologue;
//   - a plan with faults of the kinds in s.Kinds.
//
// If ratePPM is not 0, every clock-rate fault changes the rate of a clock by that amount, in parts
// per million.
func (s Scenario) Draw(subject subjects.Subject, seed uint64, ratePPM int64) (Scenario, error) {
	s.Seed = seed
	s.ClockRatePPM = ratePPM

	// The features come first, because they can change the subject's promises.
	s.Features = nil
	if subject.DrawFeatures != nil {
		r := sim.NewRandom(seed)
		s.Features = subject.DrawFeatures(func(n uint64) uint64 { return r.Choose("features", n) })
		var err error
		if subject, err = s.WithFeatures(subject); err != nil {
			return s, err
		}
	}

	// Some seeds add clients and locks.
	s = s.withCrowd(subject)
	// Some seeds give each client its own lease settings, with a ttl that may be shorter than s.TTL.
	// Drop those settings if the subject rejects them. Also drop them if the subject promises the
	// same length of lease whatever the ttl, because a shorter ttl could not keep that promise.
	s.Leases = s.drawLeases(seed)
	if s.Leases != nil && (s.validateSettings(subject) != nil || s.promisesFixedLease(subject)) {
		s.Leases = nil
	}
	s.Processes = subject.Program != nil
	s.Readers = subject.SharedMode && s.Workload.Shared > 0 &&
		sim.NewRandom(seed).Choose("shared", 1000) < s.Workload.Shared
	s.Data = s.Workload.Data > 0 && sim.NewRandom(seed).Choose("data", 1000) < s.Workload.Data
	s.World = nil
	s.ShrunkFrom = nil
	s = s.WithVariant(subject)

	// Draw the plan: a series of outages for some seeds, and random faults for the others.
	g := fault.GenerateConfig{
		Effects:          s.Kinds,
		Clients:          s.Clients,
		Until:            s.Duration.D(),
		TTL:              s.TTL.D(),
		RequestTimeout:   s.RequestTimeout.D(),
		NoClasses:        !Simulated(s.Backend),
		EveryEffect:      !Simulated(s.Backend),
		MaxClockDriftPPM: s.MaxClockDriftPPM,
		ClockRatePPM:     ratePPM,
	}
	// A fault begins either at a planned time or at a certain request. The latter needs a proxy that
	// can tell requests apart, which a real backend may not have. So a live run normally uses only
	// planned times. But if s.Kinds has a fault that acts on one message, such as a lost reply, the
	// run needs such a proxy anyway. Its other faults, such as a crash, may then begin at a request
	// too.
	g.AtTimesOnly = !Simulated(s.Backend) &&
		!slices.ContainsFunc(s.Kinds, func(e fault.Effect) bool { return e.Info().OnMessage() })
	if len(s.Kinds) == 0 {
		s.Plan = nil
		return s.withPrologue(), nil
	}
	if err := g.Validate(); err != nil {
		return s, err
	}
	s.Plan = s.drawOutages(s.Guarantees(subject))
	if s.Plan == nil {
		s.Plan = fault.Generate(sim.NewRandom(seed), g)
	}
	// A larger skew than the subject declares would excuse everything that follows it.
	if bound := subject.Contract.MaxClockSkew; bound > 0 && ratePPM == 0 {
		s.Plan = s.Plan.WithinSkew(bound.D())
	}
	return s.withPrologue(), nil
}

// Seeded reports whether Draw can reproduce s exactly, given only the seed and those fields of s
// that have command-line flags. If so, a command line is enough to repeat the run, and no scenario
// file is needed.
func (s Scenario) Seeded(subject subjects.Subject) bool {
	drawn, err := Scenario{
		Subject:          s.Subject,
		OtherSubject:     s.OtherSubject,
		Backend:          s.Backend,
		Clients:          s.Clients,
		Locks:            s.Locks,
		AskedFor:         s.AskedFor,
		TTL:              s.TTL,
		RenewEvery:       s.RenewEvery,
		MaxClockDriftPPM: s.MaxClockDriftPPM,
		Duration:         s.Duration,
		Strict:           s.Strict,
		Workload:         s.Workload,
		Kinds:            s.Kinds,
	}.WithDefaults().Draw(subject, s.Seed, s.ClockRatePPM)
	return err == nil && reflect.DeepEqual(drawn, s)
}

// Drawn returns the faults that the seed of s gives, at the times at which s would have them. Any other fault
// in s.Plan was put there by a user.
func (s Scenario) Drawn(subject subjects.Subject) fault.Plan {
	drawn, err := s.Draw(subject, s.Seed, s.ClockRatePPM)
	switch {
	case err != nil:
		return nil // no plan can be drawn with these settings
	case s.Prologue != nil && drawn.Prologue != nil:
		return delayed(drawn.Plan, (s.Prologue.HoldAt - drawn.Prologue.HoldAt).D())
	}
	return drawn.Plan
}

// WithVariant returns s with s.World drawn from the seed. It returns s unchanged if s.World is
// already set or the backend is not the simulator.
func (s Scenario) WithVariant(subject subjects.Subject) Scenario {
	if s.World == nil && s.Backend == BackendSim {
		s.World = s.drawVariant(subject)
	}
	return s
}

// scanSpreadDivisor gives Variant.ScanSpread, which is either zero or the ttl divided by this
// number.
//
// A scan is a request that reads many keys, such as one key for each waiter of a lock. The
// simulated store may read those keys at different moments, so a scan can miss a waiter that joins
// meanwhile. ScanSpread limits how far apart the moments are.
//
// A quarter of the ttl is far more than a usual round trip. That is harmless, because the store
// also reads no key earlier than the scan was sent. If a scan takes 2ms to reach the store, its
// reads are at most 2ms apart. Only a delayed scan can use the whole of ScanSpread.
const scanSpreadDivisor = 4

// drawVariant draws the Variant for the scenario's seed. Each field is drawn from its own stream,
// so that adding a field does not change the other fields.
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
	switch p := s.Guarantees(subject); s.drawPopulation(p) {
	case crowd:
		v.Clients = s.drawCrowd(p, subject.SharedMode)
	case fleet:
		v.Clients, v.ServiceTime = s.drawFleet(p)
	default:
		v.Clients, v.Handshake = s.drawClients(p)
	}
	return v
}

// withPrologue returns s with a Prologue, and with the faults of its plan moved to after the
// prologue. If s.Kinds allows, it also adds a fault that keeps c0 from renewing its lease during the
// prologue.
//
// A run gets no prologue if it is simulated, has only one client, or asks for short holds.
func (s Scenario) withPrologue() Scenario {
	s.Prologue = nil
	// A HoldMax below the default means that the user wants short holds. In the prologue, c0 holds
	// the lock for several ttls, so such a run gets no prologue.
	if s.Backend == BackendSim || s.Clients < 2 || s.Workload.HoldMax < liveHoldMax(s.TTL) {
		return s
	}
	length := prologueLeases * s.TTL
	s.Prologue = &Prologue{HoldAt: s.TTL / 2, HoldFor: length, ReleaseFor: releaseLeases * s.TTL}
	var cut fault.Plan
	if f, ok := cutOffFault(s.Kinds); ok {
		f.Start = s.Prologue.HoldEnd()
		f.Duration = length.D()
		cut = fault.Plan{f}
		s.Prologue.HoldFor += length
	}
	s.Plan = slices.Concat(cut, delayed(s.Plan, s.Prologue.End()))
	return s
}

// cutOffFault returns a fault of one of the given kinds that keeps c0 from renewing its lease. It
// returns false if none of the kinds can do that. The caller must set the fault's start and
// duration.
func cutOffFault(kinds []fault.Effect) (fault.Fault, bool) {
	always := fault.Trigger{Chance: 1000}
	// The candidates are in order of preference. Each leaves Fault.Target zero, and so hits c0.
	for _, f := range []fault.Fault{
		{Effect: fault.Partition},
		{Effect: fault.PartitionRequests},
		{Effect: fault.Hold},
		{Effect: fault.LoseRequest, Trigger: always},
		{Effect: fault.Pause},
		{Effect: fault.PartitionReplies},
		{Effect: fault.LoseReply, Trigger: always},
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

// DelayPrologue returns a copy of s in which Prologue.HoldAt, and the start of every fault in the
// plan, are later by d. It is for a run whose prologue has fallen behind its schedule. s.Prologue
// must not be nil.
func (s Scenario) DelayPrologue(d time.Duration) Scenario {
	o := *s.Prologue
	o.HoldAt += Duration(d)
	s.Prologue = &o
	s.Plan = delayed(s.Plan, d)
	return s
}
