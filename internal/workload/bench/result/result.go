// Package result defines the JSON file that the lockbench command writes, and computes the
// statistics in it. Package bench takes the measurements.
//
// A [Result] is a table. Each line of the table is a [Cell], which has the figures for one
// combination of parameters. A cell has a [Label] for each parameter, a [Metric] for each single
// figure, and at most one [Distribution] of measured times.
//
// Begin reading at [Result]. names.go lists the names of the labels and metrics, and stats.go
// computes quantiles and confidence intervals.
package result

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
)

// Schema identifies the format of a result file.
const Schema = "lockproof.bench/v1"

// Kind is the benchmark that produced a result.
type Kind string

// The kinds of result. Each constant is named after a lockbench command. The values of Tune and
// Peers differ from the commands' names, but must not be changed, because they are part of the file
// format.
const (
	Acquire  Kind = "acquire"
	Failover Kind = "failover"
	Tune     Kind = "sweep"
	Peers    Kind = "compare"
)

// A Result is the outcome of one lockbench command.
type Result struct {
	// Schema identifies the file format. It must equal the constant Schema.
	Schema string `json:"schema"`
	// Kind is the benchmark that was run.
	Kind Kind `json:"kind"`
	// Answer states the result in one sentence, which its conditions may follow; see Headline.
	Answer string `json:"answer,omitempty"`
	// Settings is set in a Tune result. It has the advised ttl and renewal interval, as
	// configuration that the user can paste. There is one line for each way to run the lock, such
	// as directly or in a leader election.
	Settings []string `json:"settings,omitempty"`
	// Subject is the name of the lock that was measured.
	Subject string `json:"subject,omitempty"`
	// Server is the name and version of the server.
	Server string `json:"server,omitempty"`
	// Needs is set in a Tune result. It has the user's requirements for the ttl and the renewal
	// interval.
	Needs Needs `json:"needs,omitzero"`
	// Rounds is set in a Peers result. It is the number of rounds, each of which measures every lock with new clients.
	Rounds int `json:"rounds,omitempty"`
	// Confidence is set in a Peers result. It is the level of the interval of each Change, such as 0.95.
	Confidence float64 `json:"confidence,omitempty"`
	// Command is the command line that repeats the benchmark.
	Command string `json:"command"`
	// Commit is the git commit or the module version from which lockbench was built, or "" if it is unknown.
	Commit string `json:"commit,omitempty"`
	// Date is when the benchmark began, in UTC.
	Date time.Time `json:"date"`
	// Machine is the host on which the benchmark ran.
	Machine Machine `json:"machine"`
	// Cells has the measurements, in display order.
	Cells []Cell `json:"cells"`
	// Notes are sentences that qualify the figures, for example that the simulator predicted them
	// or that the host was overloaded.
	Notes []string `json:"notes,omitempty"`
	// Incomplete reports that some of the requested results are missing. For example, the benchmark
	// was interrupted, a cell has too few samples for a median, or mutual exclusion could not be
	// checked.
	Incomplete bool `json:"incomplete,omitempty"`
	// Failed reports that a cell has Overlaps, which means that two clients held a lock at once. A
	// Tune result has also failed if no setting can be advised. But if the reason is an overloaded
	// host, or that outages cannot be injected, the result is Incomplete instead. A Peers result has also
	// failed if a figure is [Worse].
	Failed bool `json:"failed,omitempty"`
}

// Needs are what a user requires of a lease setting, which is a ttl and a renewal interval. A zero
// field requires nothing.
type Needs struct {
	// MaxFailover is the longest acceptable time from a holder's failure until another client has
	// the lock.
	MaxFailover time.Duration `json:"max_failover_ns,omitempty"`
	// Survive is the length of an outage that a holder must survive. A holder that cannot reach the
	// server for this long must still have its lock afterwards.
	Survive time.Duration `json:"survive_ns,omitempty"`
}

// Machine describes the host on which a benchmark ran.
type Machine struct {
	OS    string `json:"os"`            // as in runtime.GOOS
	Arch  string `json:"arch"`          // as in runtime.GOARCH
	CPU   string `json:"cpu,omitempty"` // the model name, or "" if it is unknown
	Cores int    `json:"cores"`         // the number of logical CPUs
	Go    string `json:"go"`            // the Go version that built lockbench
}

// Cell holds the measurements for one combination of parameters.
type Cell struct {
	// Name is unique within the Result and has the form of a Go sub-benchmark name, such
	// as "case=burst/clients=8".
	Name string `json:"name"`
	// Labels are the parameters, in display order.
	Labels []Label `json:"labels,omitempty"`
	// Metrics has the cell's single figures, such as the median or the number of requests.
	Metrics []Metric `json:"metrics,omitempty"`
	// Distributions summarizes the measured times. It has at most one element.
	Distributions []Distribution `json:"distributions,omitempty"`
	// Overlaps is the number of times that two clients held a lock at once during the measurement.
	// In a Tune result, it counts only the experiments that inject no fault; see Metric.Overlaps.
	Overlaps int `json:"overlaps,omitempty"`
	// Overloaded reports that the host stalled so much that the figures say more about the host
	// than about the lock.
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

// The directions. A metric with an empty Direction is only for information: no value of it is
// better than another.
const (
	LowerIsBetter  Direction = "lower"
	HigherIsBetter Direction = "higher"
)

// Metric is a single measured value.
type Metric struct {
	// Name says what was measured; see the constants in names.go.
	Name string `json:"name"`
	// Unit is the unit of Value: "ns" for a time, "1/h" for a rate per hour, "x" for a ratio,
	// "requests", "round trips" or "failovers".
	Unit  string  `json:"unit"`
	Value float64 `json:"value"`
	// Low and High bound the 95% confidence interval of Value. Both are 0 if there is no interval,
	// for example because there are too few samples.
	Low  float64 `json:"low,omitempty"`
	High float64 `json:"high,omitempty"`
	// Better says whether a lower or a higher Value is better. It is empty if neither is.
	Better Direction `json:"better,omitempty"`
	// Samples has several measurements of this metric, or is empty. They are for benchstat, the Go
	// tool that compares benchmark results, which needs several values to test whether two results
	// differ. For example, for the metric MedianName, the cell's measured times are split into
	// consecutive groups, and each element of Samples is the median of one group.
	// In a Peers result, each element is the value of one round.
	Samples []float64 `json:"samples,omitempty"`
	// Change is set in a Peers result. It compares the metric with that of the first lock.
	Change Change `json:"change,omitzero"`
	// Overlaps is the number of times that two clients held a lock at once in the experiments that
	// measured this metric. Only a Tune result sets it, because there each metric has its own
	// experiments.
	Overlaps int `json:"overlaps,omitempty"`
}

// A Distribution summarizes a set of measured times, called samples. All times are in nanoseconds.
type Distribution struct {
	// Name says what was timed: AcquireName, ReleaseName, HandOffName or FailoverName.
	Name string `json:"name"`
	// Count is the number of samples.
	Count int64   `json:"count"`
	Min   int64   `json:"min"`
	Max   int64   `json:"max"`
	Mean  float64 `json:"mean"`
	// Quantiles is in ascending order. It omits a quantile unless there are enough samples to give
	// the quantile a two-sided 95% confidence interval. That takes 6 samples for the median (p50),
	// 36 for p90, 368 for p99 and 3,688 for p99.9.
	Quantiles []Quantile `json:"quantiles"`
	// Samples has the measured times, in the order in which they were taken. They are saved in a file of their own.
	Samples []time.Duration `json:"-"`
}

// MinSamples is the least number of samples for which a Distribution has a median.
const MinSamples = 6

// Quantile is the value below which a fraction of the samples lie.
type Quantile struct {
	Fraction float64 `json:"share"` // 0.5 for the median
	Value    int64   `json:"value"`
	// Low and High bound the 95% confidence interval of Value. If there are only just enough samples
	// to report the quantile, the interval is the whole range from Distribution.Min to
	// Distribution.Max. It then adds no information, and Low and High are left at 0.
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

// Label returns the value of the label with the given key, or "" if c has no such label.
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

// Distribution returns the summary of the times measured for c, or the zero Distribution if c has
// none.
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

// Unknown reports whether the figures of c cannot be trusted: the host was overloaded, the measurement was
// cut short, or mutual exclusion could not be checked.
func (c Cell) Unknown() bool {
	return c.Overloaded || strings.HasSuffix(c.Remark, Partial) || c.Remark == Unchecked
}

// Unknown reports whether some of the requested figures are missing or cannot be trusted.
func (r *Result) Unknown() bool {
	return r.Incomplete || len(r.Cells) == 0 || slices.ContainsFunc(r.Cells, Cell.Unknown)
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
				return fmt.Errorf("cell %s: invalid distribution %q: %d samples from %d to %d",
					c.Name, d.Name, d.Count, d.Min, d.Max)
			}
		}
	}
	return nil
}

// AddDistribution adds d to c if ok is true. Its parameters match the results of NewDistribution,
// so that a caller can write c.AddDistribution(NewDistribution(name, samples)).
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
