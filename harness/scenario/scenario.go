// Package scenario describes a run as data: the subject and the backend by name, the lease settings,
// the workload, the fault plan and the seed. A [Scenario] can be stored as JSON, and simulating it
// again gives the same run.
//
// Start from a partial Scenario, fill in the rest with [Scenario.WithDefaults], and use
// [Scenario.Draw] to generate everything that depends on a seed. Package harness runs the result.
package scenario

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/script"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/reference"
)

// Schema identifies the format of a scenario file.
const Schema = "lockproof.scenario/v1"

// BackendSim is the backend whose store is simulated.
const BackendSim = "sim"

// Simulated reports whether a backend runs in the simulator. All other backends run in real time.
func Simulated(backendName string) bool { return backendName == BackendSim }

// Duration is a time.Duration that is encoded in JSON as text, such as "10s".
type Duration = history.Duration

// Scenario contains everything that a run depends on.
type Scenario struct {
	Schema  string `json:"schema"`
	Subject string `json:"subject"`
	Backend string `json:"backend"`
	Seed    uint64 `json:"seed"`
	Clients int    `json:"clients"`
	Locks   int    `json:"locks"`
	// AskedFor has the numbers of clients and locks before Draw raised them for a crowd, or is nil.
	AskedFor *Size `json:"asked_for,omitempty"`
	// Processes reports whether each client runs in its own process, against a server.
	Processes bool `json:"processes,omitempty"`

	TTL              Duration `json:"ttl"`
	RenewEvery       Duration `json:"renew_every"`
	PollEvery        Duration `json:"poll_every"`
	RequestTimeout   Duration `json:"request_timeout"`
	MaxClockDriftPPM int64    `json:"max_clock_drift_ppm"`
	// Leases has per-client settings, if the clients differ. The four durations above are then upper
	// bounds.
	Leases []LeaseSettings `json:"leases,omitempty"`
	// Readers makes half of the acquires shared. Shared holders only read.
	Readers bool `json:"readers,omitempty"`
	// Data makes holders read and write the data stored with the lock.
	Data bool `json:"data,omitempty"`
	// Features are those that the subject uses in this run; see subjects.Subject.DrawFeatures.
	Features []string `json:"features,omitempty"`

	// Prologue, if set, precedes the random workload. Draw sets it for runs against a server.
	Prologue *Prologue `json:"prologue,omitempty"`
	// Duration is the length of the safety phase, which follows the prologue and has faults. The
	// liveness phase after it has no faults and lasts LivenessTTLs times the ttl.
	Duration     Duration `json:"duration"`
	LivenessTTLs int      `json:"liveness_ttls"`

	Workload Workload `json:"workload"`

	// World is the variant of the simulated store. If nil, it is drawn from the seed. Other backends
	// have none.
	World *Variant `json:"world,omitempty"`
	// Probe, if set, makes the run one probe. The workload, the prologue and the plan are not used.
	Probe *script.Probe `json:"probe,omitempty"`
	// Application is set if the subject is one. The clients are then its replicas, and the run must be a probe.
	Application *subjects.Application `json:"application,omitempty"`

	// Kinds are the kinds of faults from which Plan was drawn. Only Plan has an effect.
	Kinds []fault.Effect `json:"kinds"`
	// ClockRatePPM is the fixed rate of all clock-rate faults, or 0 if the rates were drawn.
	ClockRatePPM int64      `json:"clock_rate_ppm,omitempty"`
	Plan         fault.Plan `json:"plan"`

	// ShrunkFrom is the seed of the run that this scenario was shrunk from, or nil. It has no
	// effect on the run.
	ShrunkFrom *uint64 `json:"shrunk_from_seed,omitempty"`
}

// Defaults for a Scenario. The lease settings default to those of lock.Config.
const (
	defaultDuration     = 2 * time.Minute
	DefaultClients      = 5
	DefaultLivenessTTLs = 6
)

// WithDefaults returns s with defaults for zero fields.
func (s Scenario) WithDefaults() Scenario {
	s.Schema = Schema
	s.Subject = cmp.Or(s.Subject, reference.Name)
	s.Backend = cmp.Or(s.Backend, BackendSim)
	s.Clients = cmp.Or(s.Clients, DefaultClients)
	s.Locks = cmp.Or(s.Locks, 1)
	s.LivenessTTLs = cmp.Or(s.LivenessTTLs, DefaultLivenessTTLs)
	lease := lock.Config{
		TTL: s.TTL.D(), RenewEvery: s.RenewEvery.D(), PollEvery: s.PollEvery.D(), MaxClockDriftPPM: s.MaxClockDriftPPM,
	}.WithDefaults()
	ttl := lease.TTL
	s.TTL, s.RenewEvery, s.MaxClockDriftPPM = Duration(ttl), Duration(lease.RenewEvery), lease.MaxClockDriftPPM
	s.PollEvery = Duration(lease.PollEvery)
	s.RequestTimeout = cmp.Or(s.RequestTimeout, s.TTL/6) // so that a failed renewal can be repeated in time
	s.Duration = cmp.Or(s.Duration, Duration(defaultDuration))
	if s.Workload == (Workload{}) {
		s.Workload = Workload{
			HoldMax: Duration(ttl), ThinkMax: Duration(ttl / 2), EffectEvery: Duration(ttl / 8),
			Try: 150, GiveUp: 100, WaitLimit: 100, Abandon: 100, Ask: 1000, Renew: 30, Another: 50,
			Do: 100, Inspect: 50, Close: 20, Parallel: 250, Spread: 500, Shared: 250, Data: 250, Transfer: 250, Downgrade: 500,
			Uneven: 400, Crowd: 50,
		}
		if slices.Contains(s.Kinds, fault.Crash) {
			s.Workload.Die = 50
		}
		if !Simulated(s.Backend) {
			s.Workload.intensify(ttl)
			// A live run may have only one seed, so exercise every feature, with exactly the given
			// ttl.
			s.Workload.Shared, s.Workload.Data, s.Workload.Spread = 1000, 1000, 0
		}
	}
	return s
}

// WithLongHolds returns s with holds of up to three leases, so that a fault which outlasts a lease
// is likely to hit a client that still holds the lock. Call it after WithDefaults.
func (s Scenario) WithLongHolds() Scenario {
	s.Workload.HoldMax = 3 * s.TTL
	return s
}

// Limits of a scenario. Without minInterval, a retry every nanosecond would make a simulation run forever.
const (
	minInterval = time.Millisecond
	minTTL      = 30 * time.Millisecond
	maxDuration = 30 * 24 * time.Hour
)

// Validate returns an error if the scenario is invalid for every subject and backend. It does not look
// up their names, because a recorded scenario may name ones that are not available.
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
	if err := cmp.Or(s.validateLeases(), s.Workload.validate(), s.validateVariant(), s.validatePrologue(), s.validateProbe()); err != nil {
		return err
	}
	for _, k := range s.Kinds {
		if fault.Describe(k).Effect == "" {
			return fmt.Errorf("kinds: unknown fault %q; available: %v", k, fault.Effects())
		}
	}
	return fault.Validate(s.Plan, fault.Limits{Clients: s.Clients, End: s.HealAt()})
}

func (s Scenario) validateTimes() error {
	ttl := s.TTL.D()
	switch {
	case ttl < minTTL || ttl > 24*time.Hour || ttl%time.Millisecond != 0:
		return fmt.Errorf("ttl %s must be whole milliseconds between 30ms and 24h", s.TTL)
	case s.RenewEvery.D() > ttl/3:
		return fmt.Errorf("ttl %s is shorter than three renewal intervals of %s; the interval must be at least %s and at most ttl/3", s.TTL, s.RenewEvery, minInterval)
	case s.RenewEvery.D() < minInterval:
		return fmt.Errorf("renewal interval %s must be at least %s and at most a third of the ttl %s", s.RenewEvery, minInterval, s.TTL)
	case s.PollEvery.D() < minInterval || s.PollEvery.D() > ttl:
		return fmt.Errorf("poll interval %s must be at least %s and at most the ttl %s", s.PollEvery, minInterval, s.TTL)
	case s.RequestTimeout.D() < minInterval || s.RequestTimeout.D() > ttl:
		return fmt.Errorf("request timeout %s must be at least %s and at most the ttl %s", s.RequestTimeout, minInterval, s.TTL)
	case s.MaxClockDriftPPM < 1 || s.MaxClockDriftPPM > 500_000:
		return fmt.Errorf("max clock drift %d ppm must be between 1 and 500000", s.MaxClockDriftPPM)
	case s.Duration <= 0 || s.Duration.D() > maxDuration:
		return fmt.Errorf("duration %s must be more than 0 and at most 720h", s.Duration)
	case s.LivenessTTLs < 3 || s.LivenessTTLs > 1000:
		return fmt.Errorf("liveness ttls %d must be between 3 and 1000", s.LivenessTTLs)
	}
	return nil
}

// HealAt returns the end of the safety phase, when all faults are healed.
func (s Scenario) HealAt() time.Duration { return s.Prologue.End() + s.Duration.D() }

// Length returns the duration of a run in true time.
func (s Scenario) Length() time.Duration {
	return s.HealAt() + time.Duration(s.LivenessTTLs)*s.TTL.D()
}

// ValidateFor is like Validate, but also checks that subject is the scenario's and can run it.
func (s Scenario) ValidateFor(subject subjects.Subject) error {
	switch {
	case subject.New == nil && subject.Program == nil && subject.Application == nil:
		return errors.New("the subject has no New function")
	case s.Subject != subject.Name:
		return fmt.Errorf("the scenario is for subject %q, not for %q", s.Subject, subject.Name)
	}
	if err := s.Validate(); err != nil {
		return err
	}
	if _, err := s.WithFeatures(subject); err != nil {
		return err
	}
	if err := subject.ValidateContract(s.Promises(subject)); err != nil {
		return fmt.Errorf("subject %s: %w", subject.Name, err)
	}
	if err := s.validateSettings(subject); err != nil {
		return err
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
		return fmt.Errorf("subject %s needs a real server: it uses its own client library, which cannot connect to the simulator", s.Subject)
	}
	return s.validatePreemption(subject)
}

// WithFeatures returns subject as it is with the scenario's features.
func (s Scenario) WithFeatures(subject subjects.Subject) (subjects.Subject, error) {
	switch {
	case len(s.Features) == 0:
		return subject, nil
	case subject.WithFeatures == nil:
		return subject, fmt.Errorf("features: subject %s has none", s.Subject)
	}
	return subject.WithFeatures(s.Features)
}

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
	s.Processes = subject.Program != nil && s.Backend != BackendSim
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
		MaxClockDriftPPM: s.MaxClockDriftPPM, Duration: s.Duration, Workload: s.Workload, Kinds: s.Kinds,
	}.WithDefaults().Draw(subject, s.Seed, s.ClockRatePPM)
	return err == nil && reflect.DeepEqual(drawn, s)
}

// Label returns a name for the run: "seed 7", or "seed 7 (shrunk)" if it was shrunk from that seed.
func (s Scenario) Label() string {
	if s.ShrunkFrom != nil {
		return fmt.Sprintf("seed %d (shrunk)", *s.ShrunkFrom)
	}
	return fmt.Sprintf("seed %d", s.Seed)
}

// Encode returns the contents of a scenario file.
func (s Scenario) Encode() ([]byte, error) {
	b, err := json.MarshalIndent(s, "", "  ")
	return append(b, '\n'), err
}

// Decode decodes and validates a scenario file.
func Decode(b []byte) (Scenario, error) {
	var head struct {
		Schema string `json:"schema"`
	}
	if err := json.Unmarshal(b, &head); err != nil {
		return Scenario{}, fmt.Errorf("scenario is not valid JSON: %w", err)
	}
	if head.Schema != Schema {
		return Scenario{}, fmt.Errorf("scenario has schema %q; this version reads %q", head.Schema, Schema)
	}
	var s Scenario
	dec := json.NewDecoder(bytes.NewReader(b))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&s); err != nil {
		return Scenario{}, fmt.Errorf("scenario: %w", err)
	}
	return s, s.Validate()
}

// CommandPrefix begins the name of a subject that is a command on the host.
const CommandPrefix = "exec:"

// ApplicationPrefix begins the name of a subject that is an unmodified program.
const ApplicationPrefix = "app:"

// StartsCommand reports whether running the scenario executes a command that it names.
func (s Scenario) StartsCommand() bool {
	return strings.HasPrefix(s.Subject, CommandPrefix) || s.Application != nil
}

// LibraryPrefix begins the name of a subject that is a third-party library linked into the commands.
const LibraryPrefix = "lib:"

// ImpliesProcesses reports whether the subject's name says that each client is a process.
func (s Scenario) ImpliesProcesses() bool {
	return s.StartsCommand() || strings.HasPrefix(s.Subject, LibraryPrefix)
}

func (s Scenario) validateProbe() error {
	switch {
	case s.Probe == nil && s.Application != nil:
		return errors.New("application: can only be probed")
	case s.Probe == nil:
		return nil
	case s.Application != nil: // package replica knows its scripts
		return errors.Join(s.Application.Validate(), s.Probe.Profile.Validate())
	case s.Clients < script.Roles || s.Locks != 2:
		return fmt.Errorf("probe: needs at least %d clients, and 2 locks", script.Roles)
	case len(s.Plan) > 0 || s.Prologue != nil:
		return errors.New("probe: cannot be combined with a plan or a prologue")
	}
	if err := s.Probe.Validate(); err != nil {
		return fmt.Errorf("probe: %w", err)
	}
	return nil
}
