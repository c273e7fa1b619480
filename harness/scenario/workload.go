package scenario

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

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

// intensify makes more happen in a run that takes real time: shorter turns, more crashes.
func (w *Workload) intensify(ttl time.Duration) {
	w.HoldMax, w.ThinkMax = Duration(ttl/2), Duration(ttl/2)
	w.Die *= 3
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

// WorkloadSetting is a field of a Workload as text, for a flag.
type WorkloadSetting struct {
	// Name is the name of the flag, and Usage its description.
	Name, Usage string
	// Exactly one of these is set and returns a pointer to the field.
	duration func(*Workload) *Duration
	chance   func(*Workload) *uint64 // per mille
}

// WorkloadSettings returns all fields of a Workload.
func WorkloadSettings() []WorkloadSetting {
	return []WorkloadSetting{
		{"hold", "longest time for which a client keeps a lock", func(w *Workload) *Duration { return &w.HoldMax }, nil},
		{"think", "longest time between a release and the next acquire", func(w *Workload) *Duration { return &w.ThinkMax }, nil},
		{"effect-every", "time from one use of the protected resource to the next", func(w *Workload) *Duration { return &w.EffectEvery }, nil},
		{"try", "share of acquires that do not wait", nil, func(w *Workload) *uint64 { return &w.Try }},
		{"give-up", "share of waiting acquires that are cancelled after a while", nil, func(w *Workload) *uint64 { return &w.GiveUp }},
		{"abandon", "share of grants that are not renewed, and held past their end", nil, func(w *Workload) *uint64 { return &w.Abandon }},
		{"die", "share of grants whose holder crashes", nil, func(w *Workload) *uint64 { return &w.Die }},
		{"wait-limit", "share of waiting acquires with a wait limit", nil, func(w *Workload) *uint64 { return &w.WaitLimit }},
		{"ask", "share of accesses at which a holder asks its lease how long it is still valid", nil, func(w *Workload) *uint64 { return &w.Ask }},
		{"renew", "share of accesses at which a holder renews its lease explicitly", nil, func(w *Workload) *uint64 { return &w.Renew }},
		{"another", "share of accesses at which a holder acquires a second lock", nil, func(w *Workload) *uint64 { return &w.Another }},
		{"do", "share of turns that run a function under the lock", nil, func(w *Workload) *uint64 { return &w.Do }},
		{"inspect", "share of turns that first ask who holds the lock", nil, func(w *Workload) *uint64 { return &w.Inspect }},
		{"close", "share of turns that close the client and open another", nil, func(w *Workload) *uint64 { return &w.Close }},
		{"parallel", "share of processes that use their client from several goroutines", nil, func(w *Workload) *uint64 { return &w.Parallel }},
		{"spread", "share of runs whose clients have different lease settings", nil, func(w *Workload) *uint64 { return &w.Spread }},
		{"shared", "share of runs in which every other acquire is in shared mode", nil, func(w *Workload) *uint64 { return &w.Shared }},
		{"data", "share of runs whose holders use the data that the lock keeps for them", nil, func(w *Workload) *uint64 { return &w.Data }},
		{"transfer", "share of releases that name the client that is to have the lock next", nil, func(w *Workload) *uint64 { return &w.Transfer }},
		{"downgrade", "share of writers that go on as readers, if the lock lets them", nil, func(w *Workload) *uint64 { return &w.Downgrade }},
	}
}

// ChangedWorkload returns the settings that differ from the scenario's default workload.
func (s Scenario) ChangedWorkload() []WorkloadSetting {
	standard := s
	standard.Workload = Workload{}
	standard = standard.WithDefaults()
	var changed []WorkloadSetting
	for _, setting := range WorkloadSettings() {
		if setting.Text(&s.Workload) != setting.Text(&standard.Workload) {
			changed = append(changed, setting)
		}
	}
	return changed
}

// Kind is the type of the value in a usage text.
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
	permille := *s.chance(w)
	text := strconv.FormatUint(permille/10, 10)
	if permille%10 > 0 {
		text += "." + strconv.FormatUint(permille%10, 10)
	}
	return text + "%"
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
	if share != 0 && !strings.HasSuffix(text, "%") || err != nil || !(share >= 0 && share <= 100) {
		return fmt.Errorf("%q is not a percentage between 0%% and 100%%", text)
	}
	permille := math.Round(10 * share)
	if math.Abs(permille-10*share) > 1e-9 {
		return fmt.Errorf("%s is finer than a tenth of a percent", text)
	}
	*s.chance(w) = uint64(permille)
	return nil
}
