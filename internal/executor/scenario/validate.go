package scenario

// This file checks that a scenario makes sense and that a subject can run it. A scenario may come
// from a file that somebody has edited, so no field is trusted.

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/racefile"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/subjects"
)

// Limits on the durations in a scenario.
const (
	// minInterval is the shortest renewal interval, poll interval and request timeout. Without this
	// limit, a client that retried every nanosecond would make a simulation practically endless.
	minInterval = time.Millisecond
	// minTTL is the shortest ttl.
	minTTL = 30 * time.Millisecond
	// maxDuration is the upper limit for the safety phase, and for each duration in the workload
	// and in the prologue.
	maxDuration = 30 * 24 * time.Hour
)

// Validate checks a scenario as far as that is possible without its subject. It does not check that
// the subject and the backend exist, because a saved scenario may name a subject or a backend that
// this executable does not include.
func (s Scenario) Validate() error {
	if s.Schema != Schema {
		return fmt.Errorf("scenario has schema %q; this version reads %q", s.Schema, Schema)
	}
	switch {
	case s.Subject == "":
		return errors.New("scenario names no subject")
	case s.Backend == "":
		return errors.New("scenario names no backend")
	case s.Clients < 1 || s.Clients > 256:
		return fmt.Errorf("clients %d must be between 1 and 256", s.Clients)
	case s.Locks < 1 || s.Locks > 1024:
		return fmt.Errorf("locks %d must be between 1 and 1024", s.Locks)
	}
	if err := s.validateTimes(); err != nil {
		return err
	}
	if err := cmp.Or(
		s.validateLeases(), s.Workload.validate(), s.validateVariant(), s.validatePrologue(), s.validateProbe(),
	); err != nil {
		return err
	}
	for _, k := range s.Kinds {
		if k.Validate() != nil {
			return fmt.Errorf("kinds: unknown fault %q; available: %v", k, fault.Effects())
		}
	}
	return s.Plan.Validate(fault.Limits{Clients: s.Clients, End: s.HealAt()})
}

// validateTimes checks the lengths of the phases, and the scenario's own lease settings, such as
// s.TTL. It does not look at the per-client settings in s.Leases; validateLeases does that.
func (s Scenario) validateTimes() error {
	ttl := s.TTL.D()
	switch {
	case ttl < minTTL || ttl > 24*time.Hour || ttl%time.Millisecond != 0:
		return fmt.Errorf("ttl %s must be whole milliseconds between 30ms and 24h", s.TTL)
	case s.RenewEvery.D() > ttl/3:
		return fmt.Errorf("ttl %s is shorter than three renewal intervals of %s; "+
			"the interval must be at least %s and at most ttl/3", s.TTL, s.RenewEvery, minInterval)
	case s.RenewEvery.D() < minInterval:
		return fmt.Errorf("renewal interval %s must be at least %s and at most a third of the ttl %s",
			s.RenewEvery, minInterval, s.TTL)
	case s.PollEvery.D() < minInterval || s.PollEvery.D() > ttl:
		return fmt.Errorf("poll interval %s must be at least %s and at most the ttl %s", s.PollEvery, minInterval, s.TTL)
	case s.RequestTimeout.D() < minInterval || s.RequestTimeout.D() > ttl:
		return fmt.Errorf("request timeout %s must be at least %s and at most the ttl %s",
			s.RequestTimeout, minInterval, s.TTL)
	case s.MaxClockDriftPPM < 1 || s.MaxClockDriftPPM > 500_000:
		return fmt.Errorf("max clock drift %d ppm must be between 1 and 500000", s.MaxClockDriftPPM)
	case s.Duration <= 0 || s.Duration.D() > maxDuration:
		return fmt.Errorf("duration %s must be more than 0 and at most 720h", s.Duration)
	case s.LivenessTTLs < 3 || s.LivenessTTLs > 1000:
		return fmt.Errorf("liveness ttls %d must be between 3 and 1000", s.LivenessTTLs)
	}
	return nil
}

// ValidateFor is like Validate, but also checks the given subject. The subject must have the name
// that the scenario states, and must be able to run with the scenario's features, settings, faults
// and backend.
func (s Scenario) ValidateFor(subject subjects.Subject) error {
	switch {
	case subject.New == nil && subject.Program == nil && subject.Application == nil:
		return errors.New("the subject has no New function")
	case s.Subject != subject.Name:
		return fmt.Errorf("the scenario is for subject %q, not for %q", s.Subject, subject.Name)
	case cmp.Or(s.OtherSubject, s.Subject) != subject.ForClient(1).Name:
		return fmt.Errorf("the scenario's other subject is %q, not %q", s.OtherSubject, subject.ForClient(1).Name)
	}
	if err := s.Validate(); err != nil {
		return err
	}
	if _, err := s.WithFeatures(subject); err != nil {
		return err
	}
	if err := s.validateSettings(subject); err != nil {
		return err
	}
	if err := subject.ValidateContract(s.Promises(subject)); err != nil {
		return fmt.Errorf("subject %s: %w", subject.Name, err)
	}
	if err := s.validateFaults(subject); err != nil {
		return err
	}
	switch {
	case subject.UsesOracle && s.Backend != BackendSim:
		return fmt.Errorf("subject %s needs the simulated store, not backend %s", s.Subject, s.Backend)
	case subject.Program != nil && Simulated(s.Backend):
		return fmt.Errorf("subject %s is a program and needs a real server; it cannot run in the simulator", s.Subject)
	case subject.Program != nil && !s.Processes:
		return fmt.Errorf("subject %s is a program, but the scenario does not set processes", s.Subject)
	case subject.Program == nil && s.Processes:
		return fmt.Errorf("subject %s is not a program, so its clients cannot run as separate processes", s.Subject)
	case subject.RealServer && Simulated(s.Backend):
		return fmt.Errorf("subject %s needs a real server: "+
			"it uses its own client library, which cannot connect to the simulator", s.Subject)
	case s.World != nil && s.World.PreemptEvery > 0 && !subject.Preemptible:
		return fmt.Errorf("world: preempt_every %d: %s may hold a mutex while it reads the clock, and would block forever",
			s.World.PreemptEvery, s.Subject)
	}
	return nil
}

// validateProbe checks s.Probe, and that the rest of the scenario suits s.Kind.
func (s Scenario) validateProbe() error {
	// Each of the three built-in kinds of probes is for one sort of subject, so s.Kind must match the
	// subject. For example, KindLeader is for applications, and cannot probe a library. Nothing is
	// known here about the subjects of any other kind.
	builtIn := []history.Kind{history.KindLibrary, history.KindLeader, history.KindTasks}
	switch {
	case !s.Kind.IsProbe() && s.Probe != nil:
		return fmt.Errorf("probe: a scenario of kind %q cannot have one", s.Kind)
	case !s.Kind.IsProbe() && s.Application != nil:
		return errors.New("application: can only be probed")
	case !s.Kind.IsProbe():
		return nil
	case s.Probe == nil:
		return fmt.Errorf("kind %q must be %q, or else the scenario needs a probe", s.Kind, history.KindRandom)
	case slices.Contains(builtIn, s.Kind) && s.Kind != s.impliedProbeKind():
		return fmt.Errorf("kind %q contradicts the subject, whose probes are of kind %q", s.Kind, s.impliedProbeKind())
	case s.Application != nil:
		// Do not check the name of the probe's script. The scripts for applications are defined under
		// internal/workload, so this package does not know their names.
		return errors.Join(s.Application.Validate(), s.Probe.Profile.Validate())
	case s.Probe.Race != "":
		return s.validateRace()
	case s.Clients < script.Roles || s.Locks != 2:
		return fmt.Errorf("probe: needs at least %d clients, and 2 locks", script.Roles)
	case len(s.Plan) > 0 || s.Prologue != nil:
		return errors.New("probe: cannot be combined with a plan or a prologue")
	case s.Kind != history.KindLibrary:
		// The kind belongs to a workload that is not built in. Such a workload may define its own
		// scripts, so the probe's script is not checked here.
		return s.Probe.Profile.Validate()
	}
	if err := s.Probe.Validate(); err != nil {
		return fmt.Errorf("probe: %w", err)
	}
	return nil
}

// validateRace checks a scenario whose probe is a race.
func (s Scenario) validateRace() error {
	race, err := racefile.Parse([]byte(s.Probe.Race))
	switch {
	case err != nil:
		return fmt.Errorf("probe: race: %w", err)
	case s.Clients < race.Clients():
		return fmt.Errorf("probe: the race needs %d clients", race.Clients())
	case len(s.Plan) > 0 || s.Prologue != nil || s.Probe.HasFault():
		return errors.New("probe: a race cannot be combined with a plan, a prologue or another fault")
	}
	return s.Probe.Profile.Validate()
}

// validateSettings returns an error if the subject rejects the lease settings of any client.
func (s Scenario) validateSettings(subject subjects.Subject) error {
	if subject.ValidateSettings == nil {
		return nil
	}
	for client := range max(1, len(s.Leases)) {
		if err := subject.ValidateSettings(s.Settings(client)); err != nil {
			return fmt.Errorf("subject %s: %w", subject.Name, err)
		}
	}
	return nil
}

// validateLeases checks the per-client settings in s.Leases.
func (s Scenario) validateLeases() error {
	if len(s.Leases) != 0 && len(s.Leases) != s.Clients {
		return fmt.Errorf("leases: %d given for %d clients; there must be one per client, or none", len(s.Leases), s.Clients)
	}
	for i, l := range s.Leases {
		// A client's settings must be valid as the settings of a whole scenario.
		one := s
		one.TTL = l.TTL
		one.RenewEvery = l.RenewEvery
		one.PollEvery = l.PollEvery
		one.RequestTimeout = l.RequestTimeout
		if err := one.validateTimes(); err != nil {
			return fmt.Errorf("leases of c%d: %w", i, err)
		}
		if l.TTL > s.TTL || l.PollEvery > s.PollEvery {
			return fmt.Errorf("leases of c%d: ttl %s and poll interval %s must not exceed the scenario's %s and %s",
				i, l.TTL, l.PollEvery, s.TTL, s.PollEvery)
		}
	}
	return nil
}

// validateVariant checks s.World, which may be nil.
func (s Scenario) validateVariant() error {
	v := s.World
	switch {
	case v == nil:
		return nil
	case s.Backend != BackendSim:
		return errors.New("world: only the simulated store has variants, not backend " + s.Backend)
	case v.Retry < 0 || v.Retry > s.TTL:
		return fmt.Errorf("world: sdk_retry %s must be between 0 and the ttl %s", v.Retry, s.TTL)
	case v.WatchLag < 0 || v.WatchLag > s.TTL:
		return fmt.Errorf("world: watch_lag %s must be between 0 and the ttl %s", v.WatchLag, s.TTL)
	case v.ScanSpread < 0 || v.ScanSpread > s.TTL:
		return fmt.Errorf("world: scan_spread %s must be between 0 and the ttl %s", v.ScanSpread, s.TTL)
	case v.WatchLag > 0 && !v.Watch:
		return fmt.Errorf("world: watch_lag %s needs watch", v.WatchLag)
	case v.ServiceTime < 0 || v.ServiceTime > s.TTL:
		return fmt.Errorf("world: service_time %s must be between 0 and the ttl %s", v.ServiceTime, s.TTL)
	case v.PreemptEvery < 0 || v.PreemptEvery > 1_000_000:
		return fmt.Errorf("world: preempt_every %d must be between 0 and 1000000", v.PreemptEvery)
	case v.Handshake < 0 || v.Handshake > maxHandshake:
		return fmt.Errorf("world: handshake %d must be between 0 and %d", v.Handshake, maxHandshake)
	}
	for i, p := range v.Clients {
		if p.Distance < 0 || p.Distance > s.TTL {
			return fmt.Errorf("world: distance %s of c%d must be between 0 and the ttl %s", p.Distance, i, s.TTL)
		}
		if p.Behavior != "" && !slices.Contains(behaviors, p.Behavior) {
			return fmt.Errorf("world: unknown profile %q of c%d; available: %v", p.Behavior, i, behaviors)
		}
	}
	return nil
}

// validatePrologue checks s.Prologue, which may be nil.
func (s Scenario) validatePrologue() error {
	switch o := s.Prologue; {
	case o == nil:
		return nil
	case Simulated(s.Backend):
		return errors.New("prologue: only a run on a real server can have one")
	case s.Clients < 2:
		return errors.New("prologue: needs at least 2 clients")
	case min(o.HoldAt, o.HoldFor, o.ReleaseFor) < 0 || max(o.HoldAt, o.HoldFor, o.ReleaseFor).D() > maxDuration:
		return fmt.Errorf("prologue: hold_at %s, hold_for %s and release_for %s must be between 0 and 720h",
			o.HoldAt, o.HoldFor, o.ReleaseFor)
	}
	return nil
}
