package scenario

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// A Workload describes what the clients of a random run do. Each client takes one turn after
// another. In a turn, the client sleeps ("thinks"), acquires a lock, holds it and releases it. A
// client's Behavior may override these settings.
//
// Each lock protects a resource that Lockproof provides. A holder accesses that resource
// repeatedly. In one access, it reads the resource and, unless it is in shared mode, writes it.
//
// All fields of type uint64 are probabilities per mille: 0 means never, and 1000 means always. A
// probability has no effect if the lock lacks the promise or the method that it needs. For example,
// Do has no effect if the lock has no Do method.
type Workload struct {
	// HoldMax is the longest time for which a client holds the lock in an ordinary turn. The actual
	// time is drawn for each turn.
	HoldMax Duration `json:"hold_max" null:"refused"`
	// ThinkMax is the longest time for which a client sleeps before a turn. The actual time is
	// drawn for each turn.
	ThinkMax Duration `json:"think_max" null:"refused"`
	// Try is the probability that an acquire is a try, which does not wait if the lock is held.
	Try uint64 `json:"try_permille"`
	// GiveUp is the probability that the context of a waiting acquire is canceled after a while.
	GiveUp uint64 `json:"give_up_permille"`
	// WaitLimit is the probability that a waiting acquire is given a time limit, through
	// subject.Options.WaitLimit.
	WaitLimit uint64 `json:"wait_limit_permille,omitempty"`
	// Abandon is the probability that a client acquires a lease that is not renewed, and waits
	// until the lease has expired. In half of the cases, the client then releases the expired
	// lease. In the other half, it leaves the lock for another client to take over.
	Abandon uint64 `json:"abandon_permille"`
	// Die is the probability that a holder crashes at a random moment of its hold, and later
	// restarts. It does not apply to a lease that is left to expire (see Abandon).
	Die uint64 `json:"die_permille"`
	// Ask is the probability that a holder asks the lock whether its lease is still valid, before a
	// read or a write of the resource.
	Ask uint64 `json:"ask_permille,omitempty"`
	// Renew is the probability that, after an access to the resource, a holder renews its lease with
	// an explicit call.
	Renew uint64 `json:"renew_permille,omitempty"`
	// Another is the probability that, after an access to the resource, a holder acquires a second
	// lock. To avoid deadlocks, the second lock always has a higher number than the first. So Another
	// has no effect in a run with one lock.
	Another uint64 `json:"another_permille,omitempty"`
	// Do is the probability that a turn passes a function to the lock's Do method (subject.Doer),
	// instead of acquiring and releasing the lock itself.
	Do uint64 `json:"do_permille,omitempty"`
	// Inspect is the probability that a turn begins by looking up who holds the lock.
	Inspect uint64 `json:"inspect_permille,omitempty"`
	// Close is the probability that, instead of taking a turn, a client closes its Locker and opens a
	// new one. A Locker is the client's instance of the lock library.
	Close uint64 `json:"close_permille,omitempty"`
	// Parallel is the probability that a client takes turns from two or three goroutines that share
	// one Locker. The choice is made when the client starts, and again at each restart.
	Parallel uint64 `json:"parallel_permille,omitempty"`
	// Spread is the probability that the clients of a run have different lease settings
	// (Scenario.Leases).
	Spread uint64 `json:"spread_permille,omitempty"`
	// Uneven is the probability that a simulated run has a slow network: some or all clients are
	// far from the store, or connections are slow to open. Uneven applies only to a subject that
	// promises to keep its leases even if round trips are slow (oracle.Guarantees.MaxRoundTrip).
	Uneven uint64 `json:"uneven_permille,omitempty"`
	// Crowd is the probability that a simulated run has between 8 and 32 clients, even if fewer
	// were asked for; see crowds.go. It applies to the same subjects as Uneven.
	Crowd uint64 `json:"crowd_permille,omitempty"`
	// Shared is the probability that a run includes acquires in shared mode (Scenario.Readers).
	Shared uint64 `json:"shared_permille,omitempty"`
	// Data is the probability that the holders in a run use the data that is stored with the lock
	// (Scenario.Data).
	Data uint64 `json:"data_permille,omitempty"`
	// Downgrade is the probability that an exclusive holder converts its lease to shared mode
	// before it releases the lock.
	Downgrade uint64 `json:"downgrade_permille,omitempty"`
	// EffectEvery is the approximate interval between a holder's accesses to the resource. (The name
	// has nothing to do with the effect of a fault.)
	EffectEvery Duration `json:"effect_every" null:"refused"`
}

// validate returns an error if a duration or a probability is out of range.
func (w Workload) validate() error {
	for _, d := range []struct {
		name  string
		value Duration
	}{{"hold_max", w.HoldMax}, {"think_max", w.ThinkMax}, {"effect_every", w.EffectEvery}} {
		if d.value <= 0 || d.value.D() > maxDuration {
			return fmt.Errorf("workload: %s %s must be more than 0 and at most 720h", d.name, d.value)
		}
	}
	for _, s := range WorkloadSettings() {
		if s.chanceField != nil && *s.chanceField(&w) > 1000 {
			return fmt.Errorf("workload: %s_permille %d must be between 0 and 1000",
				strings.ReplaceAll(s.Name, "-", "_"), *s.chanceField(&w))
		}
	}
	return nil
}

// A WorkloadSetting reads and writes one field of a Workload as text, for use on the command line.
type WorkloadSetting struct {
	// Name identifies the setting on the command line.
	Name string
	// Usage describes the setting in the help text.
	Usage string
	// SelfTest marks a setting that is meant for testing the reference lock. The help for users
	// does not list such a setting.
	SelfTest bool
	// durationField is nil unless the setting is a duration. It returns a pointer to the setting's
	// field in a Workload.
	durationField func(*Workload) *Duration
	// chanceField is like durationField, for a setting that is a probability.
	chanceField func(*Workload) *uint64
}

// WorkloadSettings returns a setting for every field of Workload.
func WorkloadSettings() []WorkloadSetting {
	return []WorkloadSetting{
		{Name: "hold", Usage: "longest time that a client holds a lock",
			durationField: func(w *Workload) *Duration { return &w.HoldMax }},
		{Name: "think", Usage: "longest time between a release and the next acquire",
			durationField: func(w *Workload) *Duration { return &w.ThinkMax }},
		{Name: "effect-every", Usage: "interval between accesses to the protected resource",
			durationField: func(w *Workload) *Duration { return &w.EffectEvery }},
		{Name: "try", Usage: "share of acquires that do not wait",
			chanceField: func(w *Workload) *uint64 { return &w.Try }},
		{Name: "give-up", Usage: "share of waiting acquires that are cancelled after a while",
			chanceField: func(w *Workload) *uint64 { return &w.GiveUp }},
		{Name: "abandon", Usage: "share of grants that are not renewed, and held past their expiry",
			chanceField: func(w *Workload) *uint64 { return &w.Abandon }},
		{Name: "die", Usage: "share of grants whose holder crashes",
			chanceField: func(w *Workload) *uint64 { return &w.Die }},
		{Name: "wait-limit", Usage: "share of waiting acquires with a wait limit",
			chanceField: func(w *Workload) *uint64 { return &w.WaitLimit }},
		{Name: "ask", Usage: "share of accesses at which a holder queries the validity of its lease",
			chanceField: func(w *Workload) *uint64 { return &w.Ask }},
		{Name: "renew", Usage: "share of accesses at which a holder renews its lease manually",
			chanceField: func(w *Workload) *uint64 { return &w.Renew }},
		{Name: "another", Usage: "share of accesses at which a holder acquires a second lock",
			chanceField: func(w *Workload) *uint64 { return &w.Another }},
		{Name: "do", SelfTest: true, Usage: "share of turns that run a function under the lock",
			chanceField: func(w *Workload) *uint64 { return &w.Do }},
		{Name: "inspect", SelfTest: true, Usage: "share of turns that first look up the holder",
			chanceField: func(w *Workload) *uint64 { return &w.Inspect }},
		{Name: "close", Usage: "share of turns that close the client and open another",
			chanceField: func(w *Workload) *uint64 { return &w.Close }},
		{Name: "parallel", Usage: "share of processes that use their client from several goroutines",
			chanceField: func(w *Workload) *uint64 { return &w.Parallel }},
		{Name: "spread", Usage: "share of runs whose clients have different lease settings",
			chanceField: func(w *Workload) *uint64 { return &w.Spread }},
		{Name: "uneven", SelfTest: true, Usage: "share of simulated runs with far clients or a slow store",
			chanceField: func(w *Workload) *uint64 { return &w.Uneven }},
		{Name: "crowd", SelfTest: true, Usage: "share of simulated runs with 8 to 32 clients, or on a busy store",
			chanceField: func(w *Workload) *uint64 { return &w.Crowd }},
		{Name: "shared", Usage: "share of runs in which half of the acquires are shared",
			chanceField: func(w *Workload) *uint64 { return &w.Shared }},
		{Name: "data", SelfTest: true, Usage: "share of runs whose holders use the data stored with the lock",
			chanceField: func(w *Workload) *uint64 { return &w.Data }},
		{Name: "downgrade", Usage: "share of writers that downgrade to readers, if the lock supports it",
			chanceField: func(w *Workload) *uint64 { return &w.Downgrade }},
	}
}

// Kind returns the type of the value, for usage text: "duration" or "percent".
func (s WorkloadSetting) Kind() string {
	if s.durationField != nil {
		return "duration"
	}
	return "percent"
}

// Text returns the value of the setting's field in w, in the syntax that Set accepts, such as
// "2.5s" or "0.5%".
func (s WorkloadSetting) Text(w *Workload) string {
	if s.durationField != nil {
		return s.durationField(w).String()
	}
	return fmt.Sprintf("%g%%", float64(*s.chanceField(w))/10)
}

// Set parses text and stores the value in the setting's field of w. A duration must be greater than
// 0. A probability is written as a percentage in steps of 0.1%, and needs the percent sign unless
// it is zero.
func (s WorkloadSetting) Set(w *Workload, text string) error {
	if s.durationField != nil {
		d, err := time.ParseDuration(text)
		if err != nil {
			return fmt.Errorf("%q is not a duration such as 2.5s", text)
		}
		if d <= 0 || d > maxDuration {
			return fmt.Errorf("%s must be more than 0 and at most 720h", text)
		}
		*s.durationField(w) = Duration(d)
		return nil
	}
	share, err := strconv.ParseFloat(strings.TrimSuffix(text, "%"), 64)
	lacksUnit := share != 0 && !strings.HasSuffix(text, "%")
	inRange := share >= 0 && share <= 100
	if err != nil || lacksUnit || !inRange {
		return fmt.Errorf("%q is not a percentage between 0%% and 100%%", text)
	}
	permille := math.Round(10 * share)
	if math.Abs(permille-10*share) > 1e-9 {
		return fmt.Errorf("%s is finer than a tenth of a percent", text)
	}
	*s.chanceField(w) = uint64(permille)
	return nil
}
