package report

import (
	"cmp"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/explore/races"
	"github.com/lockproof/lockproof/internal/explore/search"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// Section is one section of a report: many seeds, one run or probe, the probes of a lock, or a known race.
// Exactly one of Summary, Result, Probes, Race and NotRun is set.
type Section struct {
	Summary *search.Summary
	Result  *executor.Result
	Probes  *explore.Summary
	Race    *races.Result
	NotRun  *NotRun
	// Folder is the section's run folder, if it has one. Findings are replayed from there.
	Folder Folder
	// Rerun, if set, returns the command that repeats a run, for a lock that locksim does not know.
	Rerun func(*executor.Result) string
	// Mismatch describes how a replay differs from its recording. If it is set, the
	// verdict is unknown, because this is not the run that was requested.
	Mismatch string
	// Warnings qualify the verdict, and do not change it.
	Warnings []string
	// Misses has the faults that the user wrote down and that never fired. With any, the verdict is not ok.
	Misses []executor.Miss
	// NotTested lists requested faults that could not be injected, with the reason.
	NotTested []string
	// Repeat is the command that runs the same seeds again. It is set if the first was drawn at random.
	Repeat string
	// Row is set if the section is a run in a comparison of stores.
	Row *Row
	// corrects is set if Result is the run of a race's corrected protocol.
	corrects *races.Result
	// excerpt is set if the section is the folder of one finding of a lock's probes.
	excerpt *excerpt
}

// An excerpt is a finding, and the view of the probes that found it.
type excerpt struct {
	entry
	of *view
}

// view returns the view of the finding alone. Whoever it is sent to does not have the user's baseline.
func (x *excerpt) view() *view {
	v, e := probeView(x.Run), x.entry
	e.Accepted = false
	v.Findings, v.Title, v.Server, v.library = []entry{e}, x.of.Title, cmp.Or(v.Server, x.of.Server), x.of.library
	if v.Verdict == verdict.Violation && e.Unconfirmed {
		v.Verdict = verdict.Unknown
	}
	return v
}

// NotRun describes a section that could not be run or was interrupted before it had a result.
type NotRun struct {
	Subject, Backend string
	Err              error
	// Interrupted reports that the user canceled the run.
	Interrupted bool
}

// Folder describes a run folder.
type Folder struct {
	Dir string
	// Files has the paths of its files, relative to Dir.
	Files []string
	// Missing reports which files could not be written and why, or is nil.
	Missing error
	// drawing is the content of VisualizationFile, if this process has written that.
	drawing string
}

// path returns the path of a file, or "" if the folder lacks it.
func (f *Folder) path(elem ...string) string {
	if name := filepath.Join(elem...); slices.Contains(f.Files, name) {
		return filepath.Join(f.Dir, name)
	}
	return ""
}

// Sample returns the run that the section's folder records: the first failure, else the first undecided run, else
// the first seed. It returns nil for the probes of a lock, whose findings each have a folder.
func (s Section) Sample() *executor.Result {
	switch {
	case s.Race != nil:
		return s.Race.Run
	case s.Summary == nil:
		return s.Result
	}
	return append(slices.Concat(s.Summary.Failures, s.Summary.Undecided), s.Summary.Sample)[0]
}

// undecidedProbe returns the first undecided probe of a lock that has a history, or nil. What that
// probe saw may never happen again, so the section's folder records it.
func (s Section) undecidedProbe() *executor.Result {
	if s.Probes == nil {
		return nil
	}
	for _, r := range append([]*executor.Result{s.Probes.Doubtful}, s.Probes.Undecided()...) {
		if r != nil && len(r.History) > 0 {
			return r
		}
	}
	return nil
}

// ownView returns the view of what was run, without what the section adds to it.
func (s Section) ownView() *view {
	v := &view{Outcome: "nothing was run"}
	switch {
	case s.excerpt != nil:
		v = s.excerpt.view()
	case s.NotRun != nil:
		v = s.NotRun.view()
	case s.Race != nil:
		v = raceView(s.Race)
	case s.corrects != nil:
		v = correctedView(s.corrects)
	case s.Probes != nil:
		v = probesView(s.Probes)
		v.library = s.Probes.Library
		if r, record := s.undecidedProbe(), s.Folder.path(undecidedFolder, HistoryFile); r != nil && record != "" {
			note := "the undecided probe " + r.Scenario.Probe.Name() + " is recorded in " + filepath.Dir(record)
			v.Notes = append(slices.Clone(v.Notes), note)
		}
	case s.Summary != nil:
		v = seedsView(s.Summary)
		for _, r := range slices.Concat(s.Summary.Failures, s.Summary.Undecided) {
			v.random.Replays = append(v.random.Replays, s.replay(r, when(r == s.Sample(), ".")))
		}
	case s.Result != nil && s.Result.Outcome != nil && s.Result.Scenario.Kind.IsProbe():
		v = probeView(s.Result)
	case s.Result != nil:
		v = runView(s.Result)
	}
	return v
}

func (s Section) view() *view {
	if r := s.Sample(); r != nil {
		learnSecrets(r.Scenario)
	} else if s.Probes != nil {
		learnSecrets(s.Probes.Scenario)
	}
	v := s.ownView()
	v.Warnings = slices.Concat(v.Warnings, s.Warnings)
	for _, m := range s.Misses {
		v.Warnings = append(v.Warnings, `The fault "`+m.Fault.String()+`" never fired: `+m.Instead+".")
	}
	if len(s.Misses) > 0 && v.Verdict == verdict.OK {
		v.Verdict, v.Outcome = verdict.Unknown, "no violation, but that proves nothing: a planned fault never fired"
	}
	if s.Mismatch != "" {
		v.Verdict, v.Outcome = verdict.Unknown, "this is not the run that was recorded: "+s.Mismatch
	}
	if s.Row != nil {
		s.Row.addTo(v)
	}
	v.Sample, v.Repeat, v.Outcome = s.Sample(), s.Repeat, clean(v.Outcome)
	if r := cmp.Or(append([]*executor.Result{v.Sample}, v.Probes...)...); r != nil && r.Model != "" {
		v.Warnings = slices.Insert(v.Warnings, 0, "This is our model of "+r.Model+", not the library itself.")
	}
	v.Warnings, v.Notes, v.NotTested = cleanAll(v.Warnings), cleanAll(v.Notes), cleanAll(slices.Concat(v.NotTested, s.NotTested))
	if v.Sample != nil {
		v.Replay, v.passed.Run = s.replay(v.Sample, "."), v.Sample
		v.library = cmp.Or(v.library, v.Sample.Library)
	}
	for i := range v.Findings {
		s.locate(&v.Findings[i], i+1)
	}
	v.Message = v.Outcome
	if len(v.Findings) > 0 && v.Verdict != verdict.OK {
		v.Message = clauses(v.Outcome, v.Findings[0].Title)
	}
	return v
}

func (n *NotRun) view() *view {
	v := &view{Title: titleOf(n.Subject, n.Backend), Outcome: "could not be run: " + n.Err.Error()}
	v.Subject, v.Backend, v.Interrupted = n.Subject, n.Backend, n.Interrupted
	if n.Interrupted {
		v.Outcome = "interrupted before there was a result"
	}
	return v
}

// locate gives a finding its number, its files and its command.
func (s Section) locate(e *entry, number int) {
	e.Number = number
	switch {
	case s.Probes != nil:
		e.Folder = strconv.Itoa(number)
	case e.Run == s.Sample():
		e.Folder = "."
	}
	e.Replay = s.replay(e.Run, e.Folder)
	// A finding's own race file is printed, so the user can save it if no folder has it.
	if file := cmp.Or(s.Folder.path(e.Folder, RaceFile), when(e.Race != "", RaceFile)); file != "" && s.Rerun == nil {
		e.Replay = replayRaceLine(file, e.Run.Scenario)
	}
	if e.Folder == "" {
		return
	}
	e.Markdown = s.Folder.path(e.Folder, MarkdownFile)
	if e.Symptom.Property == verdict.MutualExclusion {
		e.Visualization = s.Folder.path(e.Folder, VisualizationFile)
	}
}

// replay returns the command that repeats a run, or "". folder is that of the run within the section's, or "".
func (s Section) replay(r *executor.Result, folder string) string {
	if s.Rerun != nil {
		return s.Rerun(r)
	}
	if source := s.Folder.path(folder, ScenarioFile); source != "" && folder != "" {
		if s.Folder.path(folder, HistoryFile) != "" && s.Folder.path(folder, VerdictFile) != "" {
			source = filepath.Dir(source)
		}
		return replayFolderLine(source, r.Scenario)
	}
	if from := r.Scenario.ShrunkFrom; from != nil && s.Summary != nil { // only the original has a seed
		for _, m := range s.Summary.Mechanisms {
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

// Worst returns the worst verdict of the sections, or Unknown if there are none.
func Worst(sections ...Section) verdict.Status {
	worst := verdict.NotApplicable
	for _, s := range sections {
		worst = verdict.Worst(worst, s.view().Verdict)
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
	cannotRun := slices.ContainsFunc(sections, func(s Section) bool { return s.NotRun != nil && !s.NotRun.Interrupted })
	switch worst := Worst(sections...); {
	case worst == verdict.Violation:
		return ExitViolation
	case cannotRun || len(errs) > 0:
		return ExitCannotRun
	case worst == verdict.Unknown:
		return ExitUnknown
	}
	return ExitOK
}
