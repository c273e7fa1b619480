package harness

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// WorkloadSetting is a field of a Workload as text, for a flag.
type WorkloadSetting struct {
	// Name is the name of the flag, and Usage its description.
	Name, Usage string
	// Exactly one of these is set and returns a pointer to the field.
	time   func(*Workload) *Duration
	chance func(*Workload) *uint64 // per mille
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
		{"renew-by-hand", "share of accesses at which a holder renews its lease explicitly", nil, func(w *Workload) *uint64 { return &w.Renew }},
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
	if s.time != nil {
		return "duration"
	}
	return "percent"
}

// Text returns the field's value in the syntax of Set: "2.5s" or "0.5%".
func (s WorkloadSetting) Text(w *Workload) string {
	if s.time != nil {
		return s.time(w).String()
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
	if s.time != nil {
		d, err := time.ParseDuration(text)
		if err != nil {
			return fmt.Errorf("%q is not a duration such as 2.5s", text)
		}
		if d <= 0 || d > longest {
			return fmt.Errorf("%s must be more than 0 and at most 720h", text)
		}
		*s.time(w) = Duration(d)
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
