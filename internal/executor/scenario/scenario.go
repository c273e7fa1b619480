// Package scenario describes a run as data: the subject and the backend by name, the lease settings,
// the workload, the fault plan and the seed. A [Scenario] can be stored as JSON, and simulating it
// again gives the same run.
//
// Start from a partial Scenario, fill in the rest with [Scenario.WithDefaults], and use
// [Scenario.Draw] to generate everything that depends on a seed. Package harness runs the result.
package scenario

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/lock"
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
	// OtherSubject, if set, takes the place of Subject in the clients c1, c3 and so on.
	OtherSubject string `json:"other_subject,omitempty"`
	Backend      string `json:"backend"`
	Seed         uint64 `json:"seed"`
	Clients      int    `json:"clients"`
	Locks        int    `json:"locks"`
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
			Do: 100, Inspect: 50, Close: 20, Parallel: 250, Spread: 500, Shared: 250, Data: 250, Downgrade: 500,
			Uneven: 400, Crowd: 50,
		}
		if slices.Contains(s.Kinds, fault.Crash) {
			s.Workload.Die = 50
		}
		if !Simulated(s.Backend) {
			// A live run is too slow to cover many seeds, so it has shorter holds and more crashes.
			s.Workload.HoldMax = Duration(ttl / 2)
			s.Workload.Die *= 3
			// It may have only one seed, so exercise every feature, with exactly the given ttl.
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

// HealAt returns the end of the safety phase, when all faults are healed.
func (s Scenario) HealAt() time.Duration { return s.Prologue.End() + s.Duration.D() }

// Length returns the duration of a run in true time.
func (s Scenario) Length() time.Duration {
	return s.HealAt() + time.Duration(s.LivenessTTLs)*s.TTL.D()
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

// Label returns a name for the run: "seed 7", or "seed 7 (shrunk)" if it was shrunk from that seed.
func (s Scenario) Label() string {
	if s.ShrunkFrom != nil {
		return fmt.Sprintf("seed %d (shrunk)", *s.ShrunkFrom)
	}
	return fmt.Sprintf("seed %d", s.Seed)
}

// Subjects returns the names of the one or two subjects.
func (s Scenario) Subjects() []string {
	if s.OtherSubject == "" {
		return []string{s.Subject}
	}
	return []string{s.Subject, s.OtherSubject}
}

func (s Scenario) hasSubject(prefix string) bool {
	return strings.HasPrefix(s.Subject, prefix) || strings.HasPrefix(s.OtherSubject, prefix)
}

// CommandPrefix begins the name of a subject that is a command on the host.
const CommandPrefix = "exec:"

// ApplicationPrefix begins the name of a subject that is an unmodified program.
const ApplicationPrefix = "app:"

// StartsCommand reports whether running the scenario executes a command that it names.
func (s Scenario) StartsCommand() bool {
	return s.hasSubject(CommandPrefix) || s.Application != nil
}

// LibraryPrefix begins the name of a subject that is a third-party library linked into the commands.
const LibraryPrefix = "lib:"

// ImpliesProcesses reports whether the subject's name says that each client is a process.
func (s Scenario) ImpliesProcesses() bool {
	return s.StartsCommand() || s.hasSubject(LibraryPrefix)
}

// HasteAt returns when hasty profiles begin: two leases before the faults end. Their many turns would
// take too long to simulate for a whole run.
func (s Scenario) HasteAt() time.Duration { return s.HealAt() - 2*s.TTL.D() }

// Size is the size of a run.
type Size struct {
	Clients int `json:"clients"`
	Locks   int `json:"locks"`
}

// LeaseSettings are one client's settings. The scenario's own settings are their upper bounds.
type LeaseSettings struct {
	TTL            Duration `json:"ttl"`
	RenewEvery     Duration `json:"renew_every"`
	PollEvery      Duration `json:"poll_every"`
	RequestTimeout Duration `json:"request_timeout"`
}

// ChangedWorkload returns the settings that differ from the scenario's default workload.
func (s Scenario) ChangedWorkload() []WorkloadSetting {
	defaults := s
	defaults.Workload = Workload{}
	defaults = defaults.WithDefaults()
	var changed []WorkloadSetting
	for _, setting := range WorkloadSettings() {
		if setting.Text(&s.Workload) != setting.Text(&defaults.Workload) {
			changed = append(changed, setting)
		}
	}
	return changed
}
