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

// BackendSim is the name of the backend whose store is simulated.
const BackendSim = "sim"

// Simulated reports whether a backend runs in the simulator. All other backends run in real time.
func Simulated(backendName string) bool { return backendName == BackendSim }

// Duration is a time.Duration that is encoded in JSON as text, such as "10s".
type Duration = history.Duration

// A Scenario contains everything that a run depends on.
type Scenario struct {
	// Schema identifies the format of the file. It must equal the constant Schema.
	Schema string `json:"schema"`
	// Kind says what sort of run this is, such as a random run or a probe of a library, and so which
	// code plays it. Kind is copied to the header of the run's history. The default is
	// history.KindRandom. For a probe, package workload/registry sets Kind.
	Kind history.Kind `json:"kind,omitzero"`
	// Subject is the name of the lock under test.
	Subject string `json:"subject" null:"refused"`
	// OtherSubject, if not empty, names a second lock. The odd-numbered clients (c1, c3 and so on)
	// then run OtherSubject instead of Subject.
	OtherSubject string `json:"other_subject,omitempty"`
	// Backend is the name of the store: BackendSim, or the name of a backend.Kind.
	Backend string `json:"backend" null:"refused"`
	// Seed determines all random choices of the run.
	Seed uint64 `json:"seed" null:"refused"`
	// Clients is the number of clients.
	Clients int `json:"clients" null:"refused"`
	// Locks is the number of distinct locks that the clients use.
	Locks int `json:"locks" null:"refused"`
	// AskedFor has the numbers of clients and locks that the user asked for. It is nil unless Draw
	// has made this a large run, as Draw does for some seeds (see crowds.go). In a large run,
	// Clients and Locks may exceed what the user asked for.
	AskedFor *Size `json:"asked_for,omitempty"`
	// Processes is set if each client runs in a child process. That needs a real backend.
	Processes bool `json:"processes,omitempty"`

	// TTL is how long a lease lasts without a renewal.
	TTL Duration `json:"ttl" null:"refused"`
	// RenewEvery is the interval at which a holder renews its lease.
	RenewEvery Duration `json:"renew_every" null:"refused"`
	// PollEvery is the interval at which a waiting client checks whether the lock is free.
	PollEvery Duration `json:"poll_every" null:"refused"`
	// RequestTimeout is how long a client waits for the reply to one request.
	RequestTimeout Duration `json:"request_timeout" null:"refused"`
	// MaxClockDriftPPM is the error in the rate of a client's clock that the lock must tolerate, in
	// parts per million.
	MaxClockDriftPPM int64 `json:"max_clock_drift_ppm" null:"refused"`
	// Leases, if not empty, gives each client its own values for TTL, RenewEvery, PollEvery and
	// RequestTimeout. The Scenario's fields with those names are then only upper bounds.
	Leases []LeaseSettings `json:"leases,omitempty"`
	// Readers makes half of the acquires ask for shared mode. Holders normally read and write a
	// resource that the lock protects, but a holder in shared mode only reads it.
	Readers bool `json:"readers,omitempty"`
	// Data makes holders read and write data in the lock's record, if the lock can store data there.
	Data bool `json:"data,omitempty"`
	// Features names the optional features that the subject uses in this run; see
	// subjects.Subject.DrawFeatures.
	Features []string `json:"features,omitempty"`

	// Prologue, if not nil, is a fixed series of calls that precedes the random turns. Draw sets it
	// for runs on a real server.
	Prologue *Prologue `json:"prologue,omitempty"`
	// Duration is the length of the safety phase, in which the random faults are injected. That
	// phase follows the prologue.
	Duration Duration `json:"duration" null:"refused"`
	// LivenessTTLs is the length of the liveness phase, as a multiple of TTL. That phase follows
	// the safety phase and has no faults, so the lock must make progress in it. A slow simulated
	// network lengthens it; see oracle.Guarantees.SlowNetwork.
	LivenessTTLs int `json:"liveness_ttls" null:"refused"`

	// Strict makes a limitation fail a random run. For a probe, Probe.Strict is used instead.
	Strict bool `json:"strict,omitempty"`

	// Workload describes what the clients do in a random run.
	Workload Workload `json:"workload" null:"refused"`

	// World is the run's variant, which selects how the simulated store and network behave. If it is
	// nil, WithVariant draws it from the seed. It must be nil for a real backend.
	World *Variant `json:"world,omitempty"`
	// Probe is the probe that the run plays, or nil in a random run. If Probe is set, Kind must be
	// a kind of probe, and Workload, Prologue and Plan are not used.
	Probe *script.Probe `json:"probe,omitempty"`
	// Application is set if the subject is an application: an unmodified executable that takes a
	// lock by itself. Each client then runs one copy of the executable, and Probe must be set.
	Application *subjects.Application `json:"application,omitempty"`

	// Kinds lists the kinds of faults from which Draw generates Plan. A run injects only the faults
	// in Plan.
	Kinds []fault.Effect `json:"kinds"`
	// ClockRatePPM is how much every clock-rate fault changes the rate of a clock, in parts per
	// million. If it is 0, Draw chooses an amount for each such fault.
	ClockRatePPM int64 `json:"clock_rate_ppm,omitempty"`
	// Plan lists the faults to inject, with their times.
	Plan fault.Plan `json:"plan"`

	// ShrunkFrom is set if this scenario was made by shrinking a failed run, that is, by removing
	// the parts that the failure does not need. ShrunkFrom points to the seed of the original run,
	// and has no effect on this run.
	ShrunkFrom *uint64 `json:"shrunk_from_seed,omitempty"`
}

// The defaults for the fields Duration, Clients and LivenessTTLs of a Scenario. TTL and the other
// settings of the lock take their defaults from lock.Config.
const (
	defaultDuration     = 2 * time.Minute
	DefaultClients      = 5
	DefaultLivenessTTLs = 6
	// defaultTTL is part of the format of a scenario, and so does not follow the default of package lock.
	defaultTTL = 10 * time.Second
)

// WithDefaults returns s with default values in the fields that are zero. The Workload gets its
// defaults only if all of its fields are zero.
func (s Scenario) WithDefaults() Scenario {
	s.Schema = Schema
	s.Kind = cmp.Or(s.Kind, history.KindRandom)
	s.Subject = cmp.Or(s.Subject, reference.Name)
	s.Backend = cmp.Or(s.Backend, BackendSim)
	s.Clients = cmp.Or(s.Clients, DefaultClients)
	s.Locks = cmp.Or(s.Locks, 1)
	s.LivenessTTLs = cmp.Or(s.LivenessTTLs, DefaultLivenessTTLs)
	lease := lock.Config{
		TTL:              cmp.Or(s.TTL.D(), defaultTTL),
		RenewEvery:       s.RenewEvery.D(),
		PollEvery:        s.PollEvery.D(),
		MaxClockDriftPPM: s.MaxClockDriftPPM,
	}.WithDefaults()
	ttl := lease.TTL
	s.TTL = Duration(ttl)
	s.RenewEvery = Duration(lease.RenewEvery)
	s.MaxClockDriftPPM = lease.MaxClockDriftPPM
	s.PollEvery = Duration(lease.PollEvery)
	// The default timeout is a small part of the ttl. So if a renewal gets no reply, the holder has
	// time to send another before the lease ends.
	s.RequestTimeout = cmp.Or(s.RequestTimeout, s.TTL/6)
	s.Duration = cmp.Or(s.Duration, Duration(defaultDuration))
	if s.Workload == (Workload{}) {
		s.Workload = Workload{
			HoldMax:     Duration(ttl),
			ThinkMax:    Duration(ttl / 2),
			EffectEvery: Duration(ttl / 8),

			// The remaining fields are probabilities, per mille.
			Try: 150, GiveUp: 100, WaitLimit: 100, Abandon: 100,
			Ask: 1000, Renew: 30, Another: 50,
			Do: 100, Inspect: 50, Close: 20, Parallel: 250, Downgrade: 500,
			Spread: 500, Shared: 250, Data: 250, Uneven: 400, Crowd: 50,
		}
		if slices.Contains(s.Kinds, fault.Crash) {
			s.Workload.Die = 50
		}
		if !Simulated(s.Backend) {
			// A run in real time is slow, so a user can afford only a few of them. Make each run count:
			// shorter holds give it more hand-offs, and more crashes give it more takeovers.
			s.Workload.HoldMax = liveHoldMax(s.TTL)
			s.Workload.Die *= 3
			// In the simulator, only some seeds use shared mode or the data in the lock's record, and
			// some give the clients shorter ttls. A live test may have just one seed. So let every live
			// run use shared mode and the data, and keep the ttl that the user asked for.
			s.Workload.Shared = 1000
			s.Workload.Data = 1000
			s.Workload.Spread = 0
		}
	}
	return s
}

// liveHoldMax is the default for the longest hold of a random run on a real server.
func liveHoldMax(ttl Duration) Duration { return ttl / 2 }

// WithLongHolds returns s with holds that last up to three times the ttl. When a fault makes a
// lease expire, the holder is then likely to be still using the lock. Call WithLongHolds after
// WithDefaults.
func (s Scenario) WithLongHolds() Scenario {
	s.Workload.HoldMax = 3 * s.TTL
	return s
}

// HealAt returns the true time at which the safety phase ends. All faults end by then.
func (s Scenario) HealAt() time.Duration { return s.Prologue.End() + s.Duration.D() }

// Length returns the duration of the whole run, up to the end of the liveness phase. A slow simulated
// network may add to that; see LivenessTTLs.
func (s Scenario) Length() time.Duration {
	return s.HealAt() + time.Duration(s.LivenessTTLs)*s.TTL.D()
}

// WithFeatures returns the version of subject that uses the features in s.Features. If there are no
// features, it returns subject unchanged.
func (s Scenario) WithFeatures(subject subjects.Subject) (subjects.Subject, error) {
	switch {
	case len(s.Features) == 0:
		return subject, nil
	case subject.WithFeatures == nil:
		return subject, fmt.Errorf("features: subject %s has none", s.Subject)
	}
	return subject.WithFeatures(s.Features)
}

// Label returns a name for the run: "seed 7", or "seed 7 (shrunk)" if the run was made by shrinking
// the run of seed 7.
func (s Scenario) Label() string {
	if s.ShrunkFrom != nil {
		return fmt.Sprintf("seed %d (shrunk)", *s.ShrunkFrom)
	}
	return fmt.Sprintf("seed %d", s.Seed)
}

// Subjects returns the name of the subject, followed by the name of the other subject if there is
// one.
func (s Scenario) Subjects() []string {
	if s.OtherSubject == "" {
		return []string{s.Subject}
	}
	return []string{s.Subject, s.OtherSubject}
}

// hasSubject reports whether the name of either subject begins with prefix.
func (s Scenario) hasSubject(prefix string) bool {
	return strings.HasPrefix(s.Subject, prefix) || strings.HasPrefix(s.OtherSubject, prefix)
}

// CommandPrefix begins the name of a subject that is given as a command line. The command starts an
// adapter, which speaks the subject protocol (docs/reference/subject-protocol.md).
const CommandPrefix = "exec:"

// ApplicationPrefix begins the name of a subject that is an application; see Scenario.Application.
const ApplicationPrefix = "app:"

// StartsCommand reports whether running the scenario executes a command that is written in the
// scenario itself. Such a scenario should be replayed only if it comes from a trusted source.
func (s Scenario) StartsCommand() bool {
	return s.hasSubject(CommandPrefix) || s.Application != nil
}

// LibraryPrefix begins the name of a subject that is a third-party Go library. Such a library is
// linked into Lockproof's own executables.
const LibraryPrefix = "lib:"

// ImpliesProcesses reports whether the subject is of a kind whose clients always run in child
// processes: a command, an application or a third-party library.
func (s Scenario) ImpliesProcesses() bool {
	return s.StartsCommand() || s.hasSubject(LibraryPrefix)
}

// HasteAt returns the true time at which clients with a behavior such as [Impatient] switch from
// ordinary turns to very short ones. That is only two ttls before the end of the safety phase,
// because a whole run of very short turns would take too long to simulate.
func (s Scenario) HasteAt() time.Duration { return s.HealAt() - 2*s.TTL.D() }

// Size is the number of clients and the number of locks in a run.
type Size struct {
	Clients int `json:"clients" null:"refused"`
	Locks   int `json:"locks" null:"refused"`
}

// LeaseSettings are the settings of one client. Each field means the same as the Scenario field
// with the same name, and should not exceed that field.
type LeaseSettings struct {
	TTL            Duration `json:"ttl" null:"refused"`
	RenewEvery     Duration `json:"renew_every" null:"refused"`
	PollEvery      Duration `json:"poll_every" null:"refused"`
	RequestTimeout Duration `json:"request_timeout" null:"refused"`
}

// ChangedWorkload returns the settings in which s.Workload differs from the workload that
// WithDefaults would give to s.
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
