package report

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// runSchema identifies the format that JSON writes. The package comment describes it.
const runSchema = "lockproof.run/v1"

type jsonDocument struct {
	Schema   string   `json:"schema"`
	ExitCode int      `json:"exit_code"`
	Errors   []string `json:"errors,omitempty"`
	jsonRun
	Runs []jsonRun `json:"runs,omitempty"`
}

type jsonRun struct {
	Subject string         `json:"subject"`
	Backend string         `json:"backend"`
	Server  string         `json:"server,omitempty"`
	Verdict verdict.Status `json:"verdict"`
	Message string         `json:"message"`
	// Promised lists the promises that were checked.
	Promised            string             `json:"promised,omitempty"`
	Seed                *uint64            `json:"seed,omitempty"`
	Seeds               int                `json:"seeds"`
	Wanted              int                `json:"seeds_wanted,omitempty"`
	Repeat              string             `json:"repeat,omitempty"`
	Failed              int                `json:"failed"`
	Undecided           int                `json:"undecided"`
	Vacuous             string             `json:"vacuous,omitempty"`
	NotTested           []string           `json:"not_tested,omitempty"`
	Interrupted         bool               `json:"interrupted,omitempty"`
	StoreContractBroken bool               `json:"store_contract_broken,omitempty"`
	TTL                 time.Duration      `json:"ttl_ns,omitempty"`
	Classes             classVerdicts      `json:"classes,omitempty"`
	Properties          []verdict.Property `json:"properties"`
	Coverage            *jsonCoverage      `json:"coverage,omitempty"`
	TraceHash           string             `json:"trace_hash,omitempty"`
	Throughput          *jsonThroughput    `json:"throughput,omitempty"`
	Latency             *jsonLatency       `json:"latency,omitempty"`
	Failover            *jsonFailover      `json:"failover,omitempty"`
	Failures            []Failure          `json:"failures"`
	Mechanisms          []mechanism        `json:"mechanisms,omitempty"`
	Probing             *jsonProbing       `json:"probing,omitempty"`
}

// classVerdicts holds the worst verdict of each class.
type classVerdicts map[verdict.Class]verdict.Status

func classesOf(properties []verdict.Property) classVerdicts {
	all := classVerdicts{}
	for _, g := range byClass(properties) {
		if g.class != "" {
			all[g.class] = g.verdict
		}
	}
	return all
}

type jsonCoverage struct {
	linearizability.Coverage
	Unanswered int64 `json:"unanswered_requests"`
	// Faults counts the faults of a single run by kind.
	Faults map[fault.Effect]int `json:"faults,omitempty"`
}

type jsonThroughput struct {
	StoreOps              int64   `json:"store_ops"`
	Events                int64   `json:"events"`
	VirtualSeconds        float64 `json:"virtual_seconds"`
	WallSeconds           float64 `json:"wall_seconds"`
	StoreOpsPerSecond     float64 `json:"store_ops_per_second"`
	XRealTime             float64 `json:"x_real_time"`
	CoreSeconds           float64 `json:"core_seconds,omitempty"`
	StoreOpsPerCoreSecond float64 `json:"store_ops_per_core_second,omitempty"`
	XRealTimePerCore      float64 `json:"x_real_time_per_core,omitempty"`
}

type jsonLatency struct {
	Healed      quantiles `json:"uncontended_healed"`
	Uncontended quantiles `json:"uncontended"`
	Contended   quantiles `json:"contended"`
	HandOff     quantiles `json:"hand_off"`
}

type jsonFailover struct {
	quantiles
	OverTTL *jsonRatios `json:"over_ttl,omitempty"`
}

type jsonRatios struct {
	P50 float64 `json:"p50"`
	P90 float64 `json:"p90"`
	P99 float64 `json:"p99"`
	Max float64 `json:"max"`
}

// JSON writes one indented object followed by a newline. Several sections are combined,
// and listed individually in "runs". errs are errors that belong to no section.
func JSON(w io.Writer, errs []string, sections ...Section) error {
	if err := writeIndented(w, document(errs, sections)); err != nil {
		return fmt.Errorf("report: write JSON: %w", err)
	}
	return nil
}

func writeIndented(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}

func document(errs []string, sections []Section) any {
	doc := jsonDocument{Schema: runSchema, ExitCode: ExitCode(errs, sections...), Errors: errs}
	if len(sections) != 1 {
		doc.Runs = runsOf(sections)
		doc.jsonRun = combine(doc.Runs)
		return doc
	}
	v := sections[0].view()
	if v.probes != nil {
		return v.probeDocument(doc.ExitCode, errs)
	}
	doc.jsonRun = v.json()
	return doc
}

func runsOf(sections []Section) []jsonRun {
	runs := make([]jsonRun, len(sections))
	for i, p := range sections {
		v := p.view()
		runs[i] = v.json()
	}
	return runs
}

func (v *view) json() jsonRun {
	c := v.counters
	run := jsonRun{
		Subject: v.subject, Backend: v.backend, Server: v.server, Verdict: v.verdict, Message: v.headline.String(), Promised: v.promised,
		Seeds: v.numRuns(), Wanted: v.wanted, Failed: v.failed, Undecided: v.undecided, Vacuous: v.vacuous, Interrupted: v.interrupted,
		StoreContractBroken: v.storeBroken, TTL: v.ttl, TraceHash: hexHash(v.traceHash),
		Classes: classesOf(v.properties), Properties: append([]verdict.Property{}, v.properties...), Failures: append([]Failure{}, v.failures...),
		Mechanisms: v.mechanisms, NotTested: v.notTested, Repeat: v.repeat,
		Throughput: &jsonThroughput{
			StoreOps: c.StoreOps, Events: c.Events, VirtualSeconds: rounded(c.Virtual.Seconds()),
			WallSeconds: rounded(c.Wall.Seconds()), StoreOpsPerSecond: rounded(perSecond(c.StoreOps, c.Wall)),
			XRealTime:   rounded(perSecond(int64(c.Virtual), c.Wall) / float64(time.Second)),
			CoreSeconds: rounded(c.CPUTime.Seconds()), StoreOpsPerCoreSecond: rounded(perSecond(c.StoreOps, c.CPUTime)),
			XRealTimePerCore: rounded(perSecond(int64(c.Virtual), c.CPUTime) / float64(time.Second)),
		},
	}
	if v.probes != nil {
		run.Probing, run.Throughput = v.probes.json(), nil
	}
	if !v.bareHistory {
		run.Seed = &v.seed
	}
	if v.coverage != nil {
		run.Coverage = &jsonCoverage{*v.coverage, c.Indefinite, v.faults()}
		run.Latency = &jsonLatency{
			quantilesOf(v.latencies.Calm), quantilesOf(v.latencies.Uncontended),
			quantilesOf(v.latencies.ContendedWait), quantilesOf(v.latencies.Handoff),
		}
		run.Failover = newFailover(quantilesOf(v.latencies.Failover), v.ttl)
	}
	return run
}

// numRuns returns the number of runs in the section.
func (v *view) numRuns() int {
	if v.coverage == nil { // not run at all
		return 0
	}
	if v.wanted > 1 || v.seeds > 0 {
		return v.seeds
	}
	return 1
}

func newFailover(q quantiles, ttl time.Duration) *jsonFailover {
	f := &jsonFailover{quantiles: q}
	if ttl > 0 && q.Count > 0 {
		over := func(d time.Duration) float64 { return rounded(float64(d) / float64(ttl)) }
		f.OverTTL = &jsonRatios{over(q.P50), over(q.P90), over(q.P99), over(q.Max)}
	}
	return f
}

// combine merges several runs: the worst verdict, the worst result of each property, and all failures.
func combine(runs []jsonRun) jsonRun {
	all := jsonRun{Verdict: verdict.Unknown, Properties: []verdict.Property{}, Failures: []Failure{}, Message: "nothing was run"}
	var subjects, backends []string
	for i, run := range runs {
		if i == 0 {
			all.Verdict, all.Message = run.Verdict, run.Message
		}
		subjects, backends = appendNew(subjects, run.Subject), appendNew(backends, run.Backend)
		if verdict.Worst(all.Verdict, run.Verdict) != all.Verdict {
			all.Verdict, all.Message = run.Verdict, run.Message
		}
		all.Properties = worstProperties(all.Properties, run.Properties)
		all.Failures = append(all.Failures, run.Failures...)
		all.Failed += run.Failed
		all.Undecided += run.Undecided
		all.Seeds += run.Seeds
		all.Interrupted = all.Interrupted || run.Interrupted
		all.StoreContractBroken = all.StoreContractBroken || run.StoreContractBroken
	}
	all.Subject, all.Backend = strings.Join(subjects, "+"), strings.Join(backends, "+")
	all.Classes = classesOf(all.Properties)
	return all
}

func worstProperties(a, b []verdict.Property) []verdict.Property {
	for _, p := range b {
		i := slices.IndexFunc(a, func(q verdict.Property) bool { return q.Name == p.Name })
		if i < 0 {
			a = append(a, p)
			continue
		}
		evidence := a[i].Plus(p.Evidence)
		if verdict.Worst(a[i].Verdict, p.Verdict) != a[i].Verdict {
			a[i] = p
		}
		a[i].Evidence = evidence
	}
	return a
}

// rounded rounds a measurement to six significant digits.
func rounded(f float64) float64 {
	if f == 0 || math.IsNaN(f) || math.IsInf(f, 0) {
		return 0
	}
	scale := math.Pow(10, 5-math.Floor(math.Log10(math.Abs(f))))
	return math.Round(f*scale) / scale
}
