package report

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/redact"
	lin "github.com/lockproof/lockproof/linearizability"
)

// Part is one part of a report: a sweep over seeds or one run. Exactly one of
// Summary, Result and NotRun is set.
type Part struct {
	Summary *harness.Summary
	Result  *harness.Result
	NotRun  *NotRun
	// Folders are the run folders that were written, by seed. A failure that has one
	// is replayed from there.
	Folders map[uint64]string
	// Page is the path of the page that was written for this part, for [Terminal].
	Page string
	// Differs says how a replay differs from the recorded run. It then shows
	// another run than the one asked for, so its verdict is unknown.
	Differs string
}

// NotRun is a part that could not be run or was interrupted before it had a result.
type NotRun struct {
	Subject, Backend string
	Err              error
	// Interrupted says that the user ended it.
	Interrupted bool
}

// view is what all renderings of a part have in common.
type view struct {
	subject, backend, server string
	seed                     uint64
	recorded                 bool // a history alone, which has no seed
	seeds                    int  // 0 for one run
	wanted                   int  // how many seeds were to be run, 0 if that was left to time
	gaps                     bool // some seeds before the last were not run
	failed, undecided        int
	verdict                  lin.Status
	headline                 headline
	warnings, notes          []string
	promised, vacuous        string
	properties               []lin.Property
	coverage                 *lin.Coverage
	latencies                harness.Latencies
	counters                 harness.Counters
	ttl                      time.Duration
	traceHash                uint64
	interrupted, cannotRun   bool
	processes                bool // each client is one, on a real server
	storeBroken              bool
	failures                 []Failure
	mechanisms               []Mechanism
	// kept is the run whose folder and page are written, or nil.
	kept *harness.Result
	page string
	// doubts are reasons other than a property for which the verdict is unknown.
	doubts []doubt
}

// doubt is a reason why the properties alone do not decide. It is named like a test
// case that did not pass.
type doubt struct{ name, message string }

// Failure is a run in which a property was violated or could not be judged.
type Failure struct {
	Seed     uint64     `json:"seed"`
	Verdict  lin.Status `json:"verdict"`
	Class    lin.Class  `json:"class,omitempty"`
	Property string     `json:"property"`
	Message  string     `json:"message"`
	// Shrunk: Message is about a smaller run than that of Seed.
	Shrunk bool `json:"shrunk,omitempty"`
	// Replay is the command that repeats the run or, if a shrunk run has no folder, the run
	// that it was shrunk from. It is "" if no command does.
	Replay string `json:"replay"`

	label string
}

func (p Part) view() view {
	var v view
	switch {
	case p.NotRun != nil:
		return p.NotRun.view()
	case p.Summary != nil && p.Summary.Seeds == 1 && p.Summary.Wanted < 2 && p.Summary.Sample != nil:
		v = p.ofOne()
	case p.Summary != nil:
		v = p.ofSummary()
	case p.Result != nil:
		v = p.ofResult()
	default:
		return view{headline: headline{lead: "nothing was run"}}
	}
	v.page = p.Page
	if v.vacuous != "" {
		v.doubts = append(v.doubts, doubt{"not-vacuous", v.vacuous})
	}
	if v.interrupted {
		v.doubts = append(v.doubts, doubt{"not-interrupted", v.headline.String()})
	}
	if p.Differs != "" {
		v.verdict, v.headline = lin.Unknown, headline{lead: "this is not the run that was recorded: " + p.Differs}
		v.doubts = append(v.doubts, doubt{"as-recorded", p.Differs})
	}
	return v
}

func (n *NotRun) view() view {
	v := view{subject: n.Subject, backend: n.Backend, recorded: true, interrupted: n.Interrupted, cannotRun: !n.Interrupted}
	v.headline.lead = "could not be run: " + redact.String(n.Err.Error())
	if n.Interrupted {
		v.headline.lead = "interrupted before there was a result"
	}
	v.doubts = []doubt{{"could-be-run", v.headline.lead}}
	return v
}

func (p Part) ofResult() view {
	r := p.Result
	v := view{
		subject: named(r.Scenario.Subject, "recorded history"), backend: r.Scenario.Backend, server: r.Server, processes: r.Scenario.Processes,
		seed: r.Scenario.Seed, recorded: r.Scenario.Subject == "", verdict: r.Verdict.Verdict, headline: resultHeadline(r), warnings: resultWarnings(r),
		properties: r.Verdict.Properties, coverage: &r.Coverage, latencies: harness.LatenciesOf(&r.Coverage), counters: r.Counters, ttl: r.Params.TTL,
		traceHash: r.TraceHash, interrupted: r.Interrupted, storeBroken: r.Verdict.StoreContractBroken, kept: r,
	}
	v.promised, v.vacuous = r.Params.Promises.String(), r.Verdict.Vacuous
	if f, found := p.failure(r); found {
		v.failures = []Failure{f}
		if f.Verdict == lin.Violation {
			v.failed = 1
		} else {
			v.undecided = 1
		}
	}
	return v
}

// ofOne is the view of a summary of a single run. It is that of the run, except
// that a run in which nothing happened does not pass.
func (p Part) ofOne() view {
	s := p.Summary
	v := Part{Result: s.Sample, Folders: p.Folders}.ofResult()
	v.verdict, v.vacuous = s.Verdict, s.Vacuous
	if s.Vacuous != "" {
		v.headline = summaryHeadline(s)
	}
	return v
}

func (p Part) ofSummary() view {
	s := p.Summary
	v := view{
		subject: s.Base.Subject, backend: s.Base.Backend, processes: s.Base.Processes, seed: s.Base.Seed, seeds: s.Seeds, wanted: s.Wanted, gaps: s.Gaps(), failed: s.Failed,
		undecided: s.UndecidedCount, verdict: s.Verdict, properties: sweepProperties(s), coverage: &s.Coverage, latencies: s.Latencies, counters: s.Counters,
		ttl: s.Base.TTL.D(), traceHash: s.HashOfHashes, vacuous: s.Vacuous, interrupted: s.Interrupted,
	}
	p.Folders = maps.Clone(p.Folders)
	for _, r := range slices.Concat(s.Failures, s.Undecided) {
		v.storeBroken = v.storeBroken || r.Verdict.StoreContractBroken
		if f, found := p.failure(r); found {
			v.failures = append(v.failures, f)
		}
		delete(p.Folders, r.Scenario.Seed) // a shrunk run may have the seed of a later one
		if v.kept == nil {
			v.kept = r
		}
	}
	v.headline, v.mechanisms = summaryHeadline(s), mechanismsOf(s)
	if v.storeBroken {
		v.warnings = append(v.warnings, storeBrokenText)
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

// promise says what the lock was held to, "" if that is not known.
func (v *view) promise() string {
	if v.promised == "" {
		return ""
	}
	return "Promised: " + v.promised + "."
}

// groupsNote says how the seeds were divided among groups of faults.
func groupsNote(s *harness.Summary) string {
	if len(s.Groups) < 2 {
		return ""
	}
	names := make([]string, len(s.Groups))
	for i, kinds := range s.Groups {
		names[i] = faultsWord(kinds)
	}
	each := humanize.Counted(int64(s.Seeds/len(s.Groups)), "seed")
	if s.Seeds%len(s.Groups) > 0 {
		each += " or one more"
	}
	return each + " with each of these faults: " + strings.Join(names, "; ") + "."
}

// sweepProperties are the properties of a sweep. The detail of one that held says
// in how many seeds; that of any other names the seed where that is known.
func sweepProperties(s *harness.Summary) []lin.Property {
	properties := slices.Clone(s.Properties)
	if s.Seeds < 2 {
		return properties
	}
	for i := range properties {
		p := &properties[i]
		switch p.Verdict {
		case lin.OK:
			p.Detail = "held in " + humanize.Counted(int64(s.Seeds), "seed")
		case lin.Violation, lin.Unknown:
			p.Detail = seedOf(s, *p) + p.Detail
		}
		// They are positions in the history of one run.
		p.Events = nil
	}
	return properties
}

// classGroup has the properties of one class and the worst verdict among those that
// count.
type classGroup struct {
	class      lin.Class
	verdict    lin.Status
	properties []lin.Property
}

// byClass groups properties by class, in the order in which the classes first
// occur. Old recordings have properties without a class.
func byClass(properties []lin.Property) []classGroup {
	var groups []classGroup
	for _, p := range properties {
		at := slices.IndexFunc(groups, func(g classGroup) bool { return g.class == p.Class })
		if at < 0 {
			at = len(groups)
			groups = append(groups, classGroup{class: p.Class, verdict: lin.NotApplicable})
		}
		groups[at].properties = append(groups[at].properties, p)
		if !p.Informational {
			groups[at].verdict = lin.Worst(groups[at].verdict, p.Verdict)
		}
	}
	return groups
}

func seedOf(s *harness.Summary, p lin.Property) string {
	for _, r := range slices.Concat(s.Failures, s.Undecided) {
		if same, ok := r.Verdict.Property(p.Name); ok && same.Verdict == p.Verdict && same.Detail == p.Detail {
			return r.Scenario.Label() + ": "
		}
	}
	return ""
}

// failure describes a run that did not pass by the first property that decided so.
func (p Part) failure(r *harness.Result) (Failure, bool) {
	if r.Verdict.Verdict != lin.Violation && r.Verdict.Verdict != lin.Unknown {
		return Failure{}, false
	}
	for _, property := range r.Verdict.Properties {
		if property.Verdict != r.Verdict.Verdict || property.Informational {
			continue
		}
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
func (p Part) replay(r *harness.Result) string {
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

// replayFolderLine returns the command that repeats the run of a folder.
func replayFolderLine(dir string, s harness.Scenario) string {
	line := "locksim replay " + shellWord(dir)
	if s.StartsCommand() {
		line += " --allow-exec"
	}
	return line
}

// summaryHeadline is the headline of a sweep.
func summaryHeadline(s *harness.Summary) headline {
	seeds := humanize.Counted(int64(s.Seeds), "seed")
	found := decidedBy(s.Verdict, sweepProperties(s))
	switch {
	case s.Interrupted:
		return interruptedHeadline(s)
	case s.Verdict == lin.Violation && s.Failed > 0 && s.Seeds > 1:
		return headline{humanize.Count(int64(s.Failed)) + " of " + seeds + " failed", found}
	case s.Vacuous != "":
		return headline{lead: "no violation in " + seeds + ", but that proves nothing: " + s.Vacuous}
	case s.Verdict == lin.OK:
		return headline{lead: "no violation in " + seeds}
	case s.Seeds == 1 && found != "":
		return headline{found: found}
	case s.UndecidedCount > 0:
		return headline{humanize.Count(int64(s.UndecidedCount)) + " of " + seeds + " ended unknown", found}
	}
	return headline{"nothing was proved in " + seeds, found}
}

// interruptedHeadline says how far a sweep got and what it had found.
func interruptedHeadline(s *harness.Summary) headline {
	text := "interrupted after " + humanize.Counted(int64(s.Seeds), "seed")
	if s.Wanted > 0 {
		text = "interrupted after " + humanize.Count(int64(s.Seeds)) + " of " + humanize.Counted(int64(s.Wanted), "seed")
	}
	found := decidedBy(s.Verdict, sweepProperties(s))
	switch {
	case s.Seeds == 0:
		return headline{lead: text}
	case s.Failed > 0:
		return headline{text + ", of which " + humanize.Count(int64(s.Failed)) + " failed", found}
	case s.UndecidedCount > 0:
		return headline{text + ", of which " + humanize.Count(int64(s.UndecidedCount)) + " ended unknown", found}
	}
	return headline{lead: text + "; no violation until then"}
}

// title names a part in one line without its verdict.
func (v *view) title() string {
	text := v.subject
	if v.backend != "" {
		text += " on " + worldName(v.backend)
	}
	if v.server != "" && v.backend != harness.BackendSim {
		text += " (" + v.server + ")"
	}
	first := strconv.FormatUint(v.seed, 10)
	switch {
	case v.recorded:
		return text
	case v.seeds == 0 && v.kept != nil:
		return text + ", " + v.kept.Scenario.Label()
	case v.gaps || v.interrupted && v.seeds != 1 || v.wanted > 1 && v.seeds < v.wanted:
		return text + ", seeds from " + first // which of them were run is chance
	case v.seeds > 1:
		return text + ", seeds " + first + "-" + strconv.FormatUint(v.seed+uint64(v.seeds-1), 10)
	}
	return text + ", seed " + first
}

// perSecond is the rate of n in a measured time, or 0 if there was none.
func perSecond(n int64, wall time.Duration) float64 {
	if wall <= 0 {
		return 0
	}
	return float64(n) / wall.Seconds()
}

// Worst returns the worst verdict of the parts, or Unknown if there are none.
func Worst(parts ...Part) lin.Status {
	worst := lin.NotApplicable
	for _, p := range parts {
		v := p.view()
		worst = lin.Worst(worst, v.verdict)
	}
	if worst == lin.NotApplicable {
		return lin.Unknown
	}
	return worst
}

// The exit codes of a command that reports parts.
const (
	ExitOK        = 0
	ExitViolation = 1
	ExitUnknown   = 2
	ExitCannotRun = 3
)

// ExitCode returns the exit code of a command that reports parts. errs are other
// errors, such as an output that could not be written. A violation outweighs them,
// so that a full disk cannot hide it; they outweigh every other verdict.
func ExitCode(errs []string, parts ...Part) int {
	worst, cannotRun := Worst(parts...), len(errs) > 0
	for _, p := range parts {
		v := p.view()
		cannotRun = cannotRun || v.cannotRun
	}
	switch {
	case worst == lin.Violation:
		return ExitViolation
	case cannotRun:
		return ExitCannotRun
	case worst == lin.Unknown:
		return ExitUnknown
	}
	return ExitOK
}
