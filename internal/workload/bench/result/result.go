// Package result defines the file format of lockbench, and the statistics that fill it.
package result

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"time"
)

// Schema identifies the format of a result file.
const Schema = "lockproof.bench/v1"

// Kind is the benchmark that produced a result.
type Kind string

// Result kinds. The values are fixed by Schema, and two differ from the name of their
// lockbench command.
const (
	Acquire  Kind = "acquire"
	Failover Kind = "failover"
	Tune     Kind = "sweep"
	Peers    Kind = "compare"
)

// Result is one run of lockbench.
type Result struct {
	Schema string `json:"schema"`
	Kind   Kind   `json:"kind"`
	// Answer states the result in a sentence or two.
	Answer string `json:"answer,omitempty"`
	// Settings has the configuration to paste for the answer of a Tune result, a line for each way to run the lock.
	Settings []string `json:"settings,omitempty"`
	// Subject is the lock, and Server the server with its version.
	Subject string `json:"subject,omitempty"`
	Server  string `json:"server,omitempty"`
	// Needs are those that a Tune result was asked to meet.
	Needs Needs `json:"needs,omitzero"`
	// Command is the command line that repeats the run.
	Command string    `json:"command"`
	Commit  string    `json:"commit,omitempty"`
	Date    time.Time `json:"date"`
	Machine Machine   `json:"machine"`
	Cells   []Cell    `json:"cells"`
	// Notes are caveats, such as a fake server, a missed rate or an interruption.
	Notes []string `json:"notes,omitempty"`
	// Incomplete is set if the run was interrupted or a cell has fewer samples than
	// requested. The notes give the reason.
	Incomplete bool `json:"incomplete,omitempty"`
	// Failed is set if two clients held a lock at once or, in a Tune result, if no setting can be
	// advised.
	Failed bool `json:"failed,omitempty"`
}

// Needs are what a user requires of a lease setting. A zero field requires nothing.
type Needs struct {
	// MaxFailover is the longest acceptable failover.
	MaxFailover time.Duration `json:"max_failover_ns,omitempty"`
	// Survive is the longest outage that must not cost a holder its lock.
	Survive time.Duration `json:"survive_ns,omitempty"`
}

// Machine describes the host of a run.
type Machine struct {
	OS    string `json:"os"`
	Arch  string `json:"arch"`
	CPU   string `json:"cpu,omitempty"`
	Cores int    `json:"cores"`
	Go    string `json:"go"`
}

// Cell holds the measurements for one combination of parameters.
type Cell struct {
	// Name is unique within the Result and has the form of a Go sub-benchmark name, such
	// as "case=burst/clients=8".
	Name string `json:"name"`
	// Labels are the parameters, in display order.
	Labels        []Label        `json:"labels,omitempty"`
	Metrics       []Metric       `json:"metrics,omitempty"`
	Distributions []Distribution `json:"distributions,omitempty"` // at most one
	// Overlaps is the number of times that two clients held a lock at once during the measurement.
	Overlaps int `json:"overlaps,omitempty"`
	// Overloaded is set if the host stalled so much that the figures describe it rather than the lock.
	Overloaded bool `json:"overloaded,omitempty"`
	// Remark is a few words to show beside the figures, such as "partial".
	Remark string `json:"remark,omitempty"`
}

// Label is a parameter, such as ttl=1s.
type Label struct {
	Key   string `json:"key"`
	Value string `json:"value"`
}

// Direction says whether lower or higher values of a metric are better.
type Direction string

// A metric with neither direction is informational.
const (
	LowerIsBetter  Direction = "lower"
	HigherIsBetter Direction = "higher"
)

// Metric is a single measured value.
type Metric struct {
	Name string `json:"name"`
	// Unit is as in Go benchmarks: "ns", "ops/s", "x" for a ratio, "requests".
	Unit  string  `json:"unit"`
	Value float64 `json:"value"`
	// Low and High are the 95% confidence interval of Value. Both are 0 if there is none,
	// as with fewer than 9 rounds.
	Low    float64   `json:"low,omitempty"`
	High   float64   `json:"high,omitempty"`
	Better Direction `json:"better,omitempty"`
	// Samples are the per-round values behind Value, if any. benchstat compares them.
	Samples []float64 `json:"samples,omitempty"`
	// Overlaps is like Cell.Overlaps, for a metric that has trials of its own.
	Overlaps int `json:"overlaps,omitempty"`
}

// Distribution is a latency distribution, in nanoseconds.
type Distribution struct {
	// Name is what was timed: "acquire", "hand-off", "failover".
	Name  string  `json:"name"`
	Count int64   `json:"count"`
	Min   int64   `json:"min"`
	Max   int64   `json:"max"`
	Mean  float64 `json:"mean"`
	// Quantiles are in ascending order. A quantile is omitted unless Count is large enough
	// for a two-sided 95% confidence interval: 6 for p50, 36 for p90, 368 for p99 and
	// 3,688 for p99.9.
	Quantiles []Quantile `json:"quantiles"`
}

// Quantile is the value below which a fraction of the samples lie.
type Quantile struct {
	Fraction float64 `json:"share"` // 0.5 for the median
	Value    int64   `json:"value"`
	// Low and High are the 95% confidence interval. Both are 0 if it would span all
	// samples.
	Low  int64 `json:"low,omitempty"`
	High int64 `json:"high,omitempty"`
}

// Quantile returns the quantile at the given fraction and whether d has it.
func (d Distribution) Quantile(fraction float64) (q Quantile, ok bool) {
	for _, q := range d.Quantiles {
		if q.Fraction == fraction {
			return q, true
		}
	}
	return Quantile{}, false
}

// Label returns the value of a label, or "".
func (c Cell) Label(key string) string {
	for _, l := range c.Labels {
		if l.Key == key {
			return l.Value
		}
	}
	return ""
}

// Metric returns the named metric and whether c has it.
func (c Cell) Metric(name string) (m Metric, ok bool) {
	for _, m := range c.Metrics {
		if m.Name == name {
			return m, true
		}
	}
	return Metric{}, false
}

// Distribution returns the times of c, or the zero Distribution if it has none.
func (c Cell) Distribution() Distribution {
	if len(c.Distributions) == 0 {
		return Distribution{}
	}
	return c.Distributions[0]
}

// Overloaded reports whether any cell was measured on an overloaded host.
func (r *Result) Overloaded() bool {
	return slices.ContainsFunc(r.Cells, func(c Cell) bool { return c.Overloaded })
}

// Write writes r as indented JSON.
func (r *Result) Write(w io.Writer) error {
	e := json.NewEncoder(w)
	e.SetIndent("", " ")
	return e.Encode(r)
}

// Read parses and validates a result file.
func Read(b []byte) (*Result, error) {
	var head struct {
		Schema string `json:"schema"`
	}
	if err := json.Unmarshal(b, &head); err != nil {
		return nil, fmt.Errorf("not a lockbench result: %w", err)
	}
	if head.Schema != Schema {
		return nil, fmt.Errorf("unsupported result schema %q, want %q", head.Schema, Schema)
	}
	var r Result
	if err := json.Unmarshal(b, &r); err != nil {
		return nil, fmt.Errorf("malformed lockbench result: %w", err)
	}
	return &r, r.Validate()
}

// Validate checks that r is well-formed enough to display and compare.
func (r *Result) Validate() error {
	switch r.Kind {
	case Acquire, Failover, Tune, Peers:
	default:
		return fmt.Errorf("unknown result kind %q", r.Kind)
	}
	seen := make(map[string]bool)
	for _, c := range r.Cells {
		if c.Name == "" || seen[c.Name] {
			return fmt.Errorf("empty or duplicate cell name %q", c.Name)
		}
		seen[c.Name] = true
		for _, d := range c.Distributions {
			if d.Count < 1 || d.Min > d.Max {
				return fmt.Errorf("cell %s: invalid distribution %q: %d samples from %d to %d", c.Name, d.Name, d.Count, d.Min, d.Max)
			}
		}
	}
	return nil
}

// AddDistribution appends d if ok, which lets it take the results of NewDistribution.
func (c *Cell) AddDistribution(d Distribution, ok bool) {
	if ok {
		c.Distributions = append(c.Distributions, d)
	}
}

// Value returns the value of the named metric, or 0.
func (c Cell) Value(name string) float64 {
	m, _ := c.Metric(name)
	return m.Value
}

// Notef appends a formatted note, unless r already has it.
func (r *Result) Notef(format string, args ...any) {
	if note := fmt.Sprintf(format, args...); !slices.Contains(r.Notes, note) {
		r.Notes = append(r.Notes, note)
	}
}
