package report

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/probe"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/harness/search"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// Section is one section of a report: a sweep, a single run, or the probes of a lock.
// Exactly one of Summary, Result, Probes and NotRun is set.
type Section struct {
	Summary *search.Summary
	Result  *harness.Result
	Probes  *probe.Summary
	NotRun  *NotRun
	// ProbeFolder is the folder that [WriteProbeFolder] wrote for Probes, or "".
	ProbeFolder string
	// ProbeReplay, if set, returns the command that repeats a finding, for a lock that locksim does
	// not know.
	ProbeReplay func(probe.Finding) string
	// Folders maps seeds to the run folders written for them. A failure with a folder is
	// replayed from it.
	Folders map[uint64]string
	// ReportPath is the path of this section's HTML report, which [Terminal] prints.
	ReportPath string
	// Visualizations are those of the [Folder] that was written. A failure of mutual exclusion names its own.
	Visualizations []string
	// Mismatch describes how a replay differs from its recording. If it is set, the
	// verdict is unknown, because this is not the run that was requested.
	Mismatch string
	// NotTested lists requested faults that could not be injected, with the reason.
	NotTested []string
	// Repeat is the command that runs the same seeds again. It is set if the first was drawn at random.
	Repeat string
}

// NotRun describes a section that could not be run or was interrupted before it had a result.
type NotRun struct {
	Subject, Backend string
	Err              error
	// Interrupted reports that the user canceled the run.
	Interrupted bool
}

// view is the format-independent content of a section.
type view struct {
	subject, backend, server string
	seed                     uint64
	bareHistory              bool // a bare history, which has no seed
	seeds                    int  // 0 for one run
	wanted                   int  // seeds requested; 0 for a time budget
	gaps                     bool // some seeds before the last were not run
	failed, undecided        int
	verdict                  verdict.Status
	headline                 headline
	warnings, notes          []string
	notTested                []string
	promised, vacuous        string
	properties               []verdict.Property
	coverage                 *linearizability.Coverage
	latencies                search.Latencies
	counters                 harness.Counters
	ttl                      time.Duration
	traceHash                uint64
	interrupted, cannotRun   bool
	processes                bool // each client is a separate process
	storeBroken              bool
	failures                 []Failure
	mechanisms               []mechanism
	// sample is the run whose folder and page are written, or nil.
	sample     *harness.Result
	reportPath string
	// visualization is the path of porcupine's picture of sample, if mutual exclusion failed in it.
	visualization string
	repeat        string
	// caveats are reasons for an unknown verdict other than a property.
	caveats []caveat
	// probes is set for a section about one or more probes.
	probes *probeView
}

// caveat is a reason for an unknown verdict. Its name is that of a JUnit test case.
type caveat struct{ name, message string }

// Failure describes a run in which a property was violated or undecided.
type Failure struct {
	Seed     uint64         `json:"seed"`
	Verdict  verdict.Status `json:"verdict"`
	Class    verdict.Class  `json:"class,omitempty"`
	Property string         `json:"property"`
	Message  string         `json:"message"`
	// Shrunk reports that Message describes a shrunk version of the run of Seed.
	Shrunk bool `json:"shrunk,omitempty"`
	// Replay is the command that repeats the run, or "" if there is none. For a shrunk run
	// without a folder, it repeats the original run.
	Replay string `json:"replay"`

	label string
}

func (p Section) view() view {
	var v view
	switch {
	case p.NotRun != nil:
		v = p.NotRun.view()
		v.repeat = p.Repeat
		return v
	case p.Probes != nil:
		v = p.probesView()
	case isProbe(p.Result):
		v = p.probeRunView()
	case p.Summary != nil && p.Summary.Seeds == 1 && p.Summary.Requested < 2 && p.Summary.Sample != nil:
		v = p.singleRunView()
	case p.Summary != nil:
		v = p.sweepView()
	case p.Result != nil:
		v = p.resultView()
	default:
		return view{headline: headline{lead: "nothing was run"}}
	}
	v.reportPath, v.notTested, v.repeat = p.ReportPath, p.NotTested, p.Repeat
	if p.Probes == nil && len(p.Visualizations) > 0 {
		v.visualization = p.Visualizations[0]
	}
	for _, what := range p.NotTested {
		v.notes = append(v.notes, "not tested: "+what)
	}
	if v.vacuous != "" {
		v.caveats = append(v.caveats, caveat{"not-vacuous", v.vacuous})
	}
	if v.interrupted {
		v.caveats = append(v.caveats, caveat{"not-interrupted", v.headline.String()})
	}
	if p.Mismatch != "" {
		v.verdict, v.headline = verdict.Unknown, headline{lead: "this is not the run that was recorded: " + p.Mismatch}
		v.caveats = append(v.caveats, caveat{"as-recorded", p.Mismatch})
	}
	return v
}

func (n *NotRun) view() view {
	v := view{subject: n.Subject, backend: n.Backend, bareHistory: true, interrupted: n.Interrupted, cannotRun: !n.Interrupted}
	v.headline.lead = "could not be run: " + redact.String(n.Err.Error())
	if n.Interrupted {
		v.headline.lead = "interrupted before there was a result"
	}
	v.caveats = []caveat{{"could-be-run", v.headline.lead}}
	return v
}

func (p Section) resultView() view {
	r := p.Result
	v := view{
		subject: cmp.Or(r.Scenario.Subject, "recorded history"), backend: r.Scenario.Backend, server: r.Server, processes: r.Scenario.Processes,
		seed: r.Scenario.Seed, bareHistory: r.Scenario.Subject == "", verdict: r.Verdict.Verdict,
		headline: resultHeadline(r), warnings: resultWarnings(r),
		properties: r.Verdict.Properties, coverage: &r.Coverage, latencies: search.LatenciesOf(&r.Coverage), counters: r.Counters, ttl: r.Params.TTL,
		traceHash: r.TraceHash, interrupted: r.Interrupted, storeBroken: r.Verdict.StoreContractBroken, sample: r,
	}
	v.promised, v.vacuous = r.Params.Promises.String(), r.Verdict.Vacuous
	if f, found := p.failure(r); found {
		v.failures = []Failure{f}
		if f.Verdict == verdict.Violation {
			v.failed = 1
		} else {
			v.undecided = 1
		}
	}
	return v
}

// singleRunView returns the view of a summary of one run. Unlike resultView, it takes the
// verdict from the summary, so that a vacuous run does not pass.
func (p Section) singleRunView() view {
	s := p.Summary
	v := Section{Result: s.Sample, Folders: p.Folders}.resultView()
	v.verdict, v.vacuous = s.Verdict, s.Vacuous
	if s.Vacuous != "" {
		v.headline = summaryHeadline(s)
	}
	return v
}

func (p Section) sweepView() view {
	s := p.Summary
	v := view{
		subject: s.Base.Subject, backend: s.Base.Backend, processes: s.Base.Processes, seed: s.Base.Seed,
		seeds: s.Seeds, wanted: s.Requested, gaps: s.Gaps, failed: s.Failed,
		undecided: s.UndecidedCount, verdict: s.Verdict, properties: sweepProperties(s), coverage: &s.Coverage,
		latencies: s.Latencies, counters: s.Counters,
		ttl: s.Base.TTL.D(), traceHash: s.HashOfHashes, vacuous: s.Vacuous, interrupted: s.Interrupted,
	}
	p.Folders = maps.Clone(p.Folders)
	for _, r := range slices.Concat(s.Failures, s.Undecided) {
		v.storeBroken = v.storeBroken || r.Verdict.StoreContractBroken
		if f, found := p.failure(r); found {
			v.failures = append(v.failures, f)
		}
		delete(p.Folders, r.Scenario.Seed) // a shrunk run may have the seed of a later one
		if v.sample == nil {
			v.sample = r
		}
	}
	v.headline, v.mechanisms = summaryHeadline(s), mechanismsOf(s)
	if v.storeBroken {
		v.warnings = append(v.warnings, storeBrokenWarning(s.Properties))
	}
	v.warnings = append(v.warnings, overloadWarning(s.Counters)...)
	if s.Sample != nil {
		v.promised = s.Sample.Params.Promises.String()
	}
	if note := groupsNote(s); note != "" {
		v.notes = append(v.notes, note)
	}
	return v
}

// failuresWith returns the failures that have a verdict.
func (v *view) failuresWith(status verdict.Status) []Failure {
	return slices.DeleteFunc(slices.Clone(v.failures), func(f Failure) bool { return f.Verdict != status })
}

// promise lists the promises that were checked, or returns "" if they are unknown.
func (v *view) promise() string {
	if v.promised == "" {
		return ""
	}
	return "Promised: " + v.promised + "."
}

// groupsNote describes how the seeds were divided among fault groups.
func groupsNote(s *search.Summary) string {
	if len(s.Groups) < 2 {
		return ""
	}
	names := make([]string, len(s.Groups))
	for i, kinds := range s.Groups {
		names[i] = faultsFlag(kinds, s.Base.Backend)
	}
	each := humanize.Counted(s.Seeds/len(s.Groups), "seed")
	if s.Seeds%len(s.Groups) > 0 {
		each += " or one more"
	}
	return each + " with each of these faults: " + strings.Join(names, "; ") + "."
}

// sweepProperties returns the properties of a sweep. The detail of a property that held
// gives the number of seeds; other details name the seed if it is known.
func sweepProperties(s *search.Summary) []verdict.Property {
	properties := slices.Clone(s.Properties)
	if s.Seeds < 2 {
		return properties
	}
	for i := range properties {
		p := &properties[i]
		switch p.Verdict {
		case verdict.OK:
			p.Detail = "held in " + humanize.Counted(s.Seeds, "seed")
			if isLimitation(*p) {
				p.Detail += ", apart from overlaps that have an excuse (" + p.Counts() + ")"
			}
		case verdict.Violation, verdict.Unknown:
			p.Detail = seedOf(s, *p) + p.Detail
		}
		// Events index the history of a single run.
		p.Events = nil
	}
	return properties
}

// classGroup holds the properties of one class and their worst verdict, ignoring informational ones.
type classGroup struct {
	class      verdict.Class
	verdict    verdict.Status
	properties []verdict.Property
}

// byClass groups properties by class, in the order in which the classes first
// occur. Old recordings have properties without a class.
func byClass(properties []verdict.Property) []classGroup {
	var groups []classGroup
	for _, p := range properties {
		at := slices.IndexFunc(groups, func(g classGroup) bool { return g.class == p.Class })
		if at < 0 {
			at = len(groups)
			groups = append(groups, classGroup{class: p.Class, verdict: verdict.NotApplicable})
		}
		groups[at].properties = append(groups[at].properties, p)
		if !p.Informational {
			groups[at].verdict = verdict.Worst(groups[at].verdict, p.Verdict)
		}
	}
	return groups
}

func seedOf(s *search.Summary, p verdict.Property) string {
	for _, r := range slices.Concat(s.Failures, s.Undecided) {
		if same, ok := r.Verdict.Property(p.Name); ok && same.Verdict == p.Verdict && same.Detail == p.Detail {
			return r.Scenario.Label() + ": "
		}
	}
	return ""
}

// failure describes a run that did not pass, using the property that explains its verdict.
func (p Section) failure(r *harness.Result) (Failure, bool) {
	if r.Verdict.Verdict != verdict.Violation && r.Verdict.Verdict != verdict.Unknown {
		return Failure{}, false
	}
	if property, ok := verdict.Decisive(r.Verdict.Properties, r.Verdict.Verdict); ok {
		f := Failure{Seed: r.Scenario.Seed, Verdict: property.Verdict, Class: property.Class, Property: property.Name, Message: property.Detail}
		f.Replay, f.label = p.replay(r), r.Scenario.Label()
		if from := r.Scenario.ShrunkFrom; from != nil {
			f.Seed, f.Shrunk = *from, true
		}
		return f, true
	}
	return Failure{}, false
}

// replay returns Failure.Replay for a run.
func (p Section) replay(r *harness.Result) string {
	if dir, ok := p.Folders[r.Scenario.Seed]; ok {
		return replayFolderLine(dir, r.Scenario)
	}
	if from := r.Scenario.ShrunkFrom; from != nil && p.Summary != nil {
		for _, m := range p.Summary.Mechanisms {
			if m.Run.Scenario.Seed == *from {
				r = m.Run
			}
		}
	}
	if !r.Seeded {
		return ""
	}
	return ReplayLine(r.Scenario)
}

// title describes the section in one line, without its verdict.
func (v *view) title() string {
	if v.probes != nil {
		return v.probes.title()
	}
	text := v.subject
	if v.backend != "" {
		text += " on " + worldName(v.backend)
	}
	if v.server != "" && v.backend != scenario.BackendSim {
		text += " (" + v.server + ")"
	}
	first := strconv.FormatUint(v.seed, 10)
	switch {
	case v.bareHistory:
		return text
	case v.seeds == 0 && v.sample != nil:
		return text + ", " + v.sample.Scenario.Label()
	case v.gaps || v.interrupted && v.seeds != 1 || v.wanted > 1 && v.seeds < v.wanted:
		return text + ", seeds from " + first // the seeds that ran need not be contiguous
	case v.seeds > 1:
		return text + ", seeds " + first + "-" + strconv.FormatUint(v.seed+uint64(v.seeds-1), 10)
	}
	return text + ", seed " + first
}

// perSecond returns n divided by wall, or 0 if no time was measured.
func perSecond(n int64, wall time.Duration) float64 {
	if wall <= 0 {
		return 0
	}
	return float64(n) / wall.Seconds()
}

// Worst returns the worst verdict of the sections, or Unknown if there are none.
func Worst(sections ...Section) verdict.Status {
	worst := verdict.NotApplicable
	for _, p := range sections {
		v := p.view()
		worst = verdict.Worst(worst, v.verdict)
	}
	if worst == verdict.NotApplicable {
		return verdict.Unknown
	}
	return worst
}

// Exit codes returned by ExitCode.
const (
	ExitOK        = 0
	ExitViolation = 1
	ExitUnknown   = 2
	ExitCannotRun = 3
)

// ExitCode returns the exit code for a report. errs are errors that belong to no section,
// such as an output that could not be written. A violation takes precedence over them, so
// that a full disk cannot hide it; they take precedence over every other verdict.
func ExitCode(errs []string, sections ...Section) int {
	worst, cannotRun := Worst(sections...), len(errs) > 0
	for _, p := range sections {
		v := p.view()
		cannotRun = cannotRun || v.cannotRun
	}
	switch {
	case worst == verdict.Violation:
		return ExitViolation
	case cannotRun:
		return ExitCannotRun
	case worst == verdict.Unknown:
		return ExitUnknown
	}
	return ExitOK
}

// mechanism groups the runs of a sweep that failed in the same way.
type mechanism struct {
	Property string `json:"property"`
	// Cause is a clause that explains the violation, or "" if only the property is known.
	Cause string `json:"cause,omitempty"`
	Seeds int    `json:"seeds"`
	First uint64 `json:"first_seed"`
	// Faults lists the fault kinds of the shrunk run. It is nil if no run was shrunk, and
	// empty if no fault is needed.
	Faults []fault.Effect `json:"faults"`
}

// mechanismsOf returns the failure mechanisms of a sweep, most frequent first.
func mechanismsOf(s *search.Summary) []mechanism {
	var all []mechanism
	for _, m := range s.Mechanisms {
		one := mechanism{Property: m.Property, Cause: m.Cause, Seeds: m.Seeds, First: m.Run.Scenario.Seed}
		if m.Shrunk != nil {
			one.Faults = append([]fault.Effect{}, m.Shrunk.Scenario.Plan.Effects()...)
		}
		all = append(all, one)
	}
	slices.SortStableFunc(all, func(a, b mechanism) int { return cmp.Compare(b.Seeds, a.Seeds) })
	return all
}

func (m mechanism) String() string {
	text := m.Property
	if m.Cause != "" {
		text += ": " + m.Cause
	}
	text += "; seed " + strconv.FormatUint(m.First, 10)
	switch {
	case m.Faults == nil:
	case len(m.Faults) == 0:
		text += ", shrunk to no faults"
	default:
		text += ", shrunk to " + joinKinds(m.Faults)
	}
	return text
}
