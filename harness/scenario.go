package harness

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/reference"
)

// ScenarioSchema names the format of a scenario file.
const ScenarioSchema = "lockproof.scenario/v1"

// BackendSim is the backend whose store is simulated.
const BackendSim = "sim"

// Simulated reports whether runs on a backend are simulated: the store, or a real server as a program
// (backend.Simulated). All others take real time.
func Simulated(backendName string) bool {
	return backendName == BackendSim || strings.HasPrefix(backendName, backend.SimulatedPrefix)
}

// Duration is a time.Duration that is written as "10s" in JSON.
type Duration time.Duration

// D returns d as a time.Duration.
func (d Duration) D() time.Duration { return time.Duration(d) }

func (d Duration) String() string { return time.Duration(d).String() }

// MarshalText implements encoding.TextMarshaler.
func (d Duration) MarshalText() ([]byte, error) { return []byte(d.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (d *Duration) UnmarshalText(text []byte) error {
	v, err := time.ParseDuration(string(text))
	*d = Duration(v)
	return err
}

// Scenario contains everything that a run depends on.
type Scenario struct {
	Schema  string `json:"schema"`
	Subject string `json:"subject"`
	Backend string `json:"backend"`
	Seed    uint64 `json:"seed"`
	Clients int    `json:"clients"`
	Locks   int    `json:"locks"`
	// Processes: each client is a process of its own, on a real server.
	Processes bool `json:"processes,omitempty"`

	TTL              Duration `json:"ttl"`
	RenewEvery       Duration `json:"renew_every"`
	PollEvery        Duration `json:"poll_every"`
	RequestTimeout   Duration `json:"request_timeout"`
	MaxClockDriftPPM int64    `json:"max_clock_drift_ppm"`
	// Leases are the settings of each client, if they differ. The four durations above are
	// then their maximum.
	Leases []LeaseSettings `json:"leases,omitempty"`
	// Readers: half of the acquires are in shared mode, and their holders only read.
	Readers bool `json:"readers,omitempty"`
	// Data: holders use the data that the lock keeps for them.
	Data bool `json:"data,omitempty"`

	// Opening, if set, precedes the random workload. Draw sets it for runs against a server.
	Opening *Opening `json:"opening,omitempty"`
	// Duration is the length of the safety phase, with faults, after the opening. The liveness
	// phase after it, without faults, lasts LivenessTTLs leases.
	Duration     Duration `json:"duration"`
	LivenessTTLs int      `json:"liveness_ttls"`

	Workload Workload `json:"workload"`

	// World is the kind of simulated store. nil: it is drawn from the seed, or the backend is a
	// real server.
	World *Variant `json:"world,omitempty"`
	// Moves, if set: the run is one schedule of an exploration.
	Moves *Moves `json:"moves,omitempty"`

	// Kinds are the kinds of faults from which Plan was drawn. Only Plan has an effect.
	Kinds []fault.Kind `json:"kinds"`
	// ClockRatePPM is the fixed rate of all clock-rate faults, or 0 if the rates were drawn.
	ClockRatePPM int64      `json:"clock_rate_ppm,omitempty"`
	Plan         fault.Plan `json:"plan"`

	// ShrunkFrom is the seed of the run that this scenario was shrunk from, or nil. It has no
	// effect on the run.
	ShrunkFrom *uint64 `json:"shrunk_from_seed,omitempty"`
}

// Workload is what the clients do. Probabilities are per mille.
type Workload struct {
	// HoldMax and ThinkMax are the longest times for which a client holds the lock and pauses
	// before the next acquire. The times are drawn for each turn.
	HoldMax  Duration `json:"hold_max"`
	ThinkMax Duration `json:"think_max"`
	// Try: the turn uses TryAcquire instead of waiting.
	Try uint64 `json:"try_permille"`
	// GiveUp: a waiting acquire is cancelled after a while. WaitLimit: it has a wait limit.
	GiveUp    uint64 `json:"give_up_permille"`
	WaitLimit uint64 `json:"wait_limit_permille,omitempty"`
	// Abandon: the lease is not renewed and held past its end; in half of the cases it is never
	// released.
	Abandon uint64 `json:"abandon_permille"`
	// Die: the holder's process crashes at a random moment, and restarts.
	Die uint64 `json:"die_permille"`
	// Ask: the holder asks its lease how long it is still valid. Renew: it renews explicitly.
	// Another: it acquires a second lock. These are drawn for each access.
	Ask     uint64 `json:"ask_permille,omitempty"`
	Renew   uint64 `json:"renew_permille,omitempty"`
	Another uint64 `json:"another_permille,omitempty"`
	// Do: the turn runs a function under the lock. Inspect: it first asks who holds the lock.
	// Close: it closes the client and opens another.
	Do      uint64 `json:"do_permille,omitempty"`
	Inspect uint64 `json:"inspect_permille,omitempty"`
	Close   uint64 `json:"close_permille,omitempty"`
	// Parallel: a process uses its client from two or three goroutines. Spread: the clients of
	// a run have different settings (Scenario.Leases).
	Parallel uint64 `json:"parallel_permille,omitempty"`
	Spread   uint64 `json:"spread_permille,omitempty"`
	// Shared: clients acquire locks in shared mode too (Scenario.Readers).
	Shared uint64 `json:"shared_permille,omitempty"`
	// Data: holders use the data of the lock (Scenario.Data).
	Data uint64 `json:"data_permille,omitempty"`
	// Transfer: the holder names the client that is to have the lock next, when it releases it.
	Transfer uint64 `json:"transfer_permille,omitempty"`
	// Downgrade: a writer goes on as a reader before it releases the lock.
	Downgrade uint64 `json:"downgrade_permille,omitempty"`
	// EffectEvery is how often a holder reads and writes the resource.
	EffectEvery Duration `json:"effect_every"`
}

// Defaults of a scenario; those of the lease are lock.Config's.
const (
	DefaultDuration = 2 * time.Minute
	DefaultClients  = 5
	defaultLiveness = 6
)

// WithDefaults returns s with defaults for zero fields.
func (s Scenario) WithDefaults() Scenario {
	s.Schema = ScenarioSchema
	if s.Subject == "" {
		s.Subject = reference.Name
	}
	if s.Backend == "" {
		s.Backend = BackendSim
	}
	if s.Clients == 0 {
		s.Clients = DefaultClients
	}
	if s.Locks == 0 {
		s.Locks = 1
	}
	if s.LivenessTTLs == 0 {
		s.LivenessTTLs = defaultLiveness
	}
	lease := lock.Config{
		TTL: s.TTL.D(), RenewEvery: s.RenewEvery.D(), PollEvery: s.PollEvery.D(), RequestTimeout: s.RequestTimeout.D(),
		MaxClockDriftPPM: s.MaxClockDriftPPM,
	}.WithDefaults()
	ttl := lease.TTL
	s.TTL, s.RenewEvery, s.MaxClockDriftPPM = Duration(ttl), Duration(lease.RenewEvery), lease.MaxClockDriftPPM
	s.PollEvery, s.RequestTimeout = Duration(lease.PollEvery), Duration(lease.RequestTimeout)
	if s.Duration == 0 {
		s.Duration = Duration(DefaultDuration)
	}
	if s.Workload == (Workload{}) {
		s.Workload = Workload{
			HoldMax: Duration(ttl), ThinkMax: Duration(ttl / 2), EffectEvery: Duration(ttl / 8),
			Try: 150, GiveUp: 100, WaitLimit: 100, Abandon: 100, Ask: 1000, Renew: 30, Another: 50,
			Do: 100, Inspect: 50, Close: 20, Parallel: 250, Spread: 500, Shared: 250, Data: 250, Transfer: 250, Downgrade: 500,
		}
		if slices.Contains(s.Kinds, fault.Crash) {
			s.Workload.Die = 50
		}
		if s.Backend != BackendSim {
			s.Workload.busy(ttl)
		}
		if !Simulated(s.Backend) {
			// There may be only one seed, so it uses all that the lock has, with the ttl that was asked for.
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

// busy makes more happen in a run that takes real time: shorter turns, more crashes.
func (w *Workload) busy(ttl time.Duration) {
	w.HoldMax, w.ThinkMax = Duration(ttl/2), Duration(ttl/2)
	w.Die *= 3
}

// shortest is the minimum of all intervals: with a retry every nanosecond, a simulation would
// take forever. longest is the maximum duration of a run.
const (
	shortest    = time.Millisecond
	shortestTTL = 30 * time.Millisecond
	longest     = 30 * 24 * time.Hour
)

// Validate returns an error if the scenario cannot be run with any subject and backend. It does
// not look them up, because a scenario may have been recorded with a lock or backend that is
// not available here.
func (s Scenario) Validate() error {
	if s.Schema != ScenarioSchema {
		return fmt.Errorf("scenario has schema %q; this version reads %q", s.Schema, ScenarioSchema)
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
	if err := s.validateLeases(); err != nil {
		return err
	}
	if err := s.Workload.validate(); err != nil {
		return err
	}
	if err := s.checkVariant(); err != nil {
		return err
	}
	if err := s.checkOpening(); err != nil {
		return err
	}
	if err := s.checkMoves(); err != nil {
		return err
	}
	for _, k := range s.Kinds {
		if fault.Describe(k).Kind == "" {
			return fmt.Errorf("kinds: unknown fault %q; there are %v", k, fault.Kinds())
		}
	}
	// The plan may not contain all requested kinds, but they must all be injectable.
	if err := fault.CheckInjectable(s.Kinds, s.world()); err != nil {
		return err
	}
	if err := fault.Validate(s.Plan, fault.Limits{Clients: s.Clients, End: s.healAt()}); err != nil {
		return err
	}
	return fault.CheckInjectable(s.Plan.Kinds(), s.world())
}

func (s Scenario) validateTimes() error {
	ttl := s.TTL.D()
	switch {
	case ttl < shortestTTL || ttl > 24*time.Hour || ttl%time.Millisecond != 0:
		return fmt.Errorf("ttl %s must be whole milliseconds between 30ms and 24h", s.TTL)
	case s.RenewEvery.D() > ttl/3:
		return fmt.Errorf("ttl %s is shorter than three renewal intervals of %s; the interval must be at least %s and at most ttl/3", s.TTL, s.RenewEvery, shortest)
	case s.RenewEvery.D() < shortest:
		return fmt.Errorf("renewal interval %s must be at least %s and at most a third of the ttl %s", s.RenewEvery, shortest, s.TTL)
	case s.PollEvery.D() < shortest || s.PollEvery.D() > ttl:
		return fmt.Errorf("poll interval %s must be at least %s and at most the ttl %s", s.PollEvery, shortest, s.TTL)
	case s.RequestTimeout.D() < shortest || s.RequestTimeout.D() > ttl:
		return fmt.Errorf("request timeout %s must be at least %s and at most the ttl %s", s.RequestTimeout, shortest, s.TTL)
	case s.MaxClockDriftPPM < 1 || s.MaxClockDriftPPM > 500_000:
		return fmt.Errorf("max clock drift %d ppm must be between 1 and 500000", s.MaxClockDriftPPM)
	case s.Duration <= 0 || s.Duration.D() > longest:
		return fmt.Errorf("duration %s must be more than 0 and at most 720h", s.Duration)
	case s.LivenessTTLs < 3 || s.LivenessTTLs > 1000:
		return fmt.Errorf("liveness ttls %d must be between 3 and 1000", s.LivenessTTLs)
	}
	return nil
}

func (s Scenario) world() fault.World {
	switch {
	case s.Backend == BackendSim:
		return fault.Sim
	case s.Processes:
		return fault.LiveProcesses
	}
	if Simulated(s.Backend) {
		return fault.SimPrograms
	}
	return fault.LiveOneProcess
}

// healAt and end are the ends of the two phases.
func (s Scenario) healAt() time.Duration { return s.Opening.end() + s.Duration.D() }
func (s Scenario) end() time.Duration {
	return s.healAt() + time.Duration(s.LivenessTTLs)*s.TTL.D()
}

// ValidateFor is like Validate, but for a run with the given subject, which must be the
// scenario's.
func (s Scenario) ValidateFor(subject subjects.Subject) error {
	switch {
	case subject.New == nil && subject.Program == nil:
		return errors.New("the subject has no New function")
	case s.Subject != subject.Name:
		return fmt.Errorf("the scenario is for subject %q, not for %q", s.Subject, subject.Name)
	}
	if err := s.Validate(); err != nil {
		return err
	}
	switch {
	case subject.Program != nil:
		return s.checkProgram(subject)
	case s.Processes:
		return fmt.Errorf("subject %s is no program, so its clients cannot be processes of their own", s.Subject)
	case subject.RealServer:
		return s.checkLibrary()
	}
	return s.checkInterruptions(subject)
}

// Draw returns s with the given seed and what is drawn from it: a world, the clients' settings
// if they may differ, an opening, and a plan of the allowed kinds of faults. If ratePPM is not 0,
// it is the rate of all clock-rate faults.
func (s Scenario) Draw(subject subjects.Subject, seed uint64, ratePPM int64) (Scenario, error) {
	s.Seed, s.ClockRatePPM, s.Leases = seed, ratePPM, s.drawLeases(seed)
	if s.Leases != nil && s.promisesFixedLease(subject) {
		s.Leases = nil
	}
	s.Processes = subject.Program != nil && s.Backend != BackendSim
	s.Readers = subject.SharedMode && s.Workload.Shared > 0 && sim.NewRandom(seed).Choose("shared", 1000) < s.Workload.Shared
	s.Data = s.Workload.Data > 0 && sim.NewRandom(seed).Choose("data", 1000) < s.Workload.Data
	s.World, s.ShrunkFrom = nil, nil
	s = s.withVariant(subject)
	g := fault.GenerateConfig{
		Kinds: s.Kinds, Clients: s.Clients, Until: s.Duration.D(), TTL: s.TTL.D(),
		RequestTimeout: s.RequestTimeout.D(), AllOpsOnly: !Simulated(s.Backend), EveryKind: !Simulated(s.Backend),
		MaxClockDriftPPM: s.MaxClockDriftPPM, ClockRatePPM: ratePPM,
	}
	if len(s.Kinds) == 0 {
		s.Plan = nil
		return s.withOpening(), nil
	}
	if err := g.Validate(); err != nil {
		return s, err
	}
	s.Plan = fault.Generate(sim.NewRandom(seed), g)
	return s.withOpening(), nil
}

// seeded reports whether s can be drawn again from its seed and the settings that have flags.
func (s Scenario) seeded(subject subjects.Subject) bool {
	drawn, err := Scenario{
		Subject: s.Subject, Backend: s.Backend, Clients: s.Clients, Locks: s.Locks, TTL: s.TTL, RenewEvery: s.RenewEvery,
		MaxClockDriftPPM: s.MaxClockDriftPPM, Duration: s.Duration, Workload: s.Workload, Kinds: s.Kinds,
	}.WithDefaults().Draw(subject, s.Seed, s.ClockRatePPM)
	return err == nil && reflect.DeepEqual(drawn, s)
}

// Label names the run: "seed 7", or "seed 7 (shrunk)" for what is left of that run.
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

// DecodeScenario decodes and validates a scenario file.
func DecodeScenario(b []byte) (Scenario, error) {
	var head struct {
		Schema string `json:"schema"`
	}
	if err := json.Unmarshal(b, &head); err != nil {
		return Scenario{}, fmt.Errorf("scenario is not valid JSON: %w", err)
	}
	if head.Schema != ScenarioSchema {
		return Scenario{}, fmt.Errorf("scenario has schema %q; this version reads %q", head.Schema, ScenarioSchema)
	}
	var s Scenario
	dec := json.NewDecoder(bytes.NewReader(b))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&s); err != nil {
		return Scenario{}, fmt.Errorf("scenario: %w", err)
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return Scenario{}, errors.New("scenario: unexpected data after the JSON object")
	}
	return s, s.Validate()
}

// Length returns the duration of a run in true time.
func (s Scenario) Length() time.Duration { return s.end() }
