package scenario

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// Workload describes what the clients do. In each turn a client thinks, acquires a lock, holds it and
// releases it. Probabilities are per mille.
type Workload struct {
	// HoldMax and ThinkMax bound how long a client holds the lock, and how long it sleeps before the
	// next acquire. Both times are drawn for each turn.
	HoldMax  Duration `json:"hold_max"`
	ThinkMax Duration `json:"think_max"`
	// Try is the probability that an acquire does not wait.
	Try uint64 `json:"try_permille"`
	// GiveUp and WaitLimit are the probabilities that a waiting acquire is cancelled after a while,
	// and that it has a wait limit.
	GiveUp    uint64 `json:"give_up_permille"`
	WaitLimit uint64 `json:"wait_limit_permille,omitempty"`
	// Abandon is the probability that a lease is not renewed and is held past its expiry. Half of
	// those leases are never released.
	Abandon uint64 `json:"abandon_permille"`
	// Die is the probability that a holder crashes at a random moment and restarts.
	Die uint64 `json:"die_permille"`
	// Ask, Renew and Another are the probabilities, at each access, that the holder queries the
	// remaining validity of its lease, renews it manually, and acquires a second lock.
	Ask     uint64 `json:"ask_permille,omitempty"`
	Renew   uint64 `json:"renew_permille,omitempty"`
	Another uint64 `json:"another_permille,omitempty"`
	// Do, Inspect and Close are the probabilities that a turn runs a function under the lock, first
	// looks up the holder, and closes and reopens the client.
	Do      uint64 `json:"do_permille,omitempty"`
	Inspect uint64 `json:"inspect_permille,omitempty"`
	Close   uint64 `json:"close_permille,omitempty"`
	// Parallel is the probability that a process uses its client from two or three goroutines.
	Parallel uint64 `json:"parallel_permille,omitempty"`
	// Spread is the probability that a run has per-client settings (Scenario.Leases).
	Spread uint64 `json:"spread_permille,omitempty"`
	// Uneven is the probability that a simulated run has far clients, a slow store or slow
	// connections (Variant.Clients), if the subject promises to cope with them.
	Uneven uint64 `json:"uneven_permille,omitempty"`
	// Crowd is the probability that such a run has between 8 and 32 clients, however few were asked for.
	// They contend for the same locks, or each has its own on a store of finite speed.
	Crowd uint64 `json:"crowd_permille,omitempty"`
	// Shared is the probability that a run has shared acquires (Scenario.Readers).
	Shared uint64 `json:"shared_permille,omitempty"`
	// Data is the probability that a run uses the lock's data (Scenario.Data).
	Data uint64 `json:"data_permille,omitempty"`
	// Downgrade is the probability that a writer downgrades to a reader before it releases.
	Downgrade uint64 `json:"downgrade_permille,omitempty"`
	// EffectEvery is how often a holder reads and writes the resource.
	EffectEvery Duration `json:"effect_every"`
}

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
		if s.chance != nil && *s.chance(&w) > 1000 {
			return fmt.Errorf("workload: %s_permille %d must be between 0 and 1000", strings.ReplaceAll(s.Name, "-", "_"), *s.chance(&w))
		}
	}
	return nil
}

// WorkloadSetting gives access to one field of a Workload as text, for the command line.
type WorkloadSetting struct {
	// Name identifies the setting, and Usage describes it.
	Name, Usage string
	// Exactly one of these is set and returns a pointer to the field.
	duration func(*Workload) *Duration
	chance   func(*Workload) *uint64 // per mille
}

// WorkloadSettings returns a setting for every field of Workload.
func WorkloadSettings() []WorkloadSetting {
	return []WorkloadSetting{
		{"hold", "longest time that a client holds a lock", func(w *Workload) *Duration { return &w.HoldMax }, nil},
		{"think", "longest time between a release and the next acquire", func(w *Workload) *Duration { return &w.ThinkMax }, nil},
		{"effect-every", "interval between accesses to the protected resource", func(w *Workload) *Duration { return &w.EffectEvery }, nil},
		{"try", "share of acquires that do not wait", nil, func(w *Workload) *uint64 { return &w.Try }},
		{"give-up", "share of waiting acquires that are cancelled after a while", nil, func(w *Workload) *uint64 { return &w.GiveUp }},
		{"abandon", "share of grants that are not renewed, and held past their expiry", nil, func(w *Workload) *uint64 { return &w.Abandon }},
		{"die", "share of grants whose holder crashes", nil, func(w *Workload) *uint64 { return &w.Die }},
		{"wait-limit", "share of waiting acquires with a wait limit", nil, func(w *Workload) *uint64 { return &w.WaitLimit }},
		{"ask", "share of accesses at which a holder queries the validity of its lease", nil, func(w *Workload) *uint64 { return &w.Ask }},
		{"renew", "share of accesses at which a holder renews its lease manually", nil, func(w *Workload) *uint64 { return &w.Renew }},
		{"another", "share of accesses at which a holder acquires a second lock", nil, func(w *Workload) *uint64 { return &w.Another }},
		{"do", "share of turns that run a function under the lock", nil, func(w *Workload) *uint64 { return &w.Do }},
		{"inspect", "share of turns that first look up the holder", nil, func(w *Workload) *uint64 { return &w.Inspect }},
		{"close", "share of turns that close the client and open another", nil, func(w *Workload) *uint64 { return &w.Close }},
		{"parallel", "share of processes that use their client from several goroutines", nil, func(w *Workload) *uint64 { return &w.Parallel }},
		{"spread", "share of runs whose clients have different lease settings", nil, func(w *Workload) *uint64 { return &w.Spread }},
		{"uneven", "share of simulated runs with far clients or a slow store", nil, func(w *Workload) *uint64 { return &w.Uneven }},
		{"crowd", "share of simulated runs with 8 to 32 clients, or on a busy store", nil, func(w *Workload) *uint64 { return &w.Crowd }},
		{"shared", "share of runs in which half of the acquires are shared", nil, func(w *Workload) *uint64 { return &w.Shared }},
		{"data", "share of runs whose holders use the data stored with the lock", nil, func(w *Workload) *uint64 { return &w.Data }},
		{"downgrade", "share of writers that downgrade to readers, if the lock supports it", nil, func(w *Workload) *uint64 { return &w.Downgrade }},
	}
}

// Kind returns the type of the value, for usage text: "duration" or "percent".
func (s WorkloadSetting) Kind() string {
	if s.duration != nil {
		return "duration"
	}
	return "percent"
}

// Text returns the field's value in the syntax of Set: "2.5s" or "0.5%".
func (s WorkloadSetting) Text(w *Workload) string {
	if s.duration != nil {
		return s.duration(w).String()
	}
	return fmt.Sprintf("%g%%", float64(*s.chance(w))/10)
}

// Set parses and sets the value: a duration greater than 0, or a percentage in steps of 0.1%.
// Zero needs no percent sign.
func (s WorkloadSetting) Set(w *Workload, text string) error {
	if s.duration != nil {
		d, err := time.ParseDuration(text)
		if err != nil {
			return fmt.Errorf("%q is not a duration such as 2.5s", text)
		}
		if d <= 0 || d > maxDuration {
			return fmt.Errorf("%s must be more than 0 and at most 720h", text)
		}
		*s.duration(w) = Duration(d)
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
	*s.chance(w) = uint64(permille)
	return nil
}
