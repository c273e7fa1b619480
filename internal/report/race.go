package report

import (
	"path/filepath"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/racefile"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/explore/races"
	"github.com/lockproof/lockproof/internal/report/story"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// correctedFolder has the record of the corrected protocol, within the folder of a race.
const correctedFolder = "corrected"

// describeRace completes v, the view of the run r of a race file.
func (v *view) describeRace(r *executor.Result) {
	race, err := racefile.Parse([]byte(r.Scenario.Probe.Race))
	if err != nil {
		return // no valid scenario has such a race
	}
	var names []string
	for client := range race.Clients() {
		names = append(names, racefile.ClientName(client)+" is "+story.Name(client))
	}
	if v.Verdict == verdict.Unknown && !r.Interrupted {
		v.Warnings[0] = r.Outcome.Reason
	}
	for _, s := range race.Steps {
		holds := s.Fault.Effect == fault.DelayRequest || s.Fault.Effect == fault.DelayReply
		if holds && !s.Ended && v.Verdict != verdict.Violation {
			v.Warnings = append(v.Warnings, "No step delivers what "+s.String()+" holds.")
		}
	}
	v.Warnings = append(v.Warnings, "In the story, "+joinWords(names)+".")
	// If the race breaks a rule, a result that the file does not expect is no finding of its own.
	unexpected := func(e entry) bool { return e.Symptom.Kind == verdict.Unexpected }
	if i := slices.IndexFunc(v.Findings, unexpected); i > 0 {
		v.Findings[0].Accompanying = append(v.Findings[0].Accompanying, verdict.Unexpected)
		v.Findings = slices.Delete(v.Findings, i, i+1)
	}
	v.Checks = slices.DeleteFunc(v.Checks, func(check) bool { return v.Verdict == verdict.Violation }) // its findings are the test cases
}

// raceView returns the view of a known race. Only the race is told; what else its run breaks is listed.
func raceView(r *races.Result) *view {
	v := probeView(r.Run)
	v.Title, v.Outcome = titleOf("the known race "+r.Name, v.Backend), r.File.Summary()
	if !r.Occurred() {
		v.Verdict, v.Outcome = verdict.Worst(v.Verdict, verdict.Unknown), "the race did not occur"
		return v
	}
	race := v.Findings[slices.IndexFunc(v.Findings, func(e entry) bool { return e.Symptom.Kind == r.Symptom && e.Fails() })]
	race.Advice = r.Explanation()
	for _, e := range v.Findings {
		if kind := e.Symptom.Kind; e.Fails() && kind != r.Symptom && !slices.Contains(race.Accompanying, kind) {
			race.Accompanying = append(race.Accompanying, kind)
		}
	}
	v.Findings = []entry{race}
	return v
}

// corrected returns the section in which the corrected protocol plays a race, or nil.
func (s Section) corrected() *Section {
	if s.Race == nil || s.Race.Corrected == nil {
		return nil
	}
	c := &Section{Result: s.Race.Corrected, corrects: s.Race, Folder: Folder{Dir: filepath.Join(s.Folder.Dir, correctedFolder)}}
	for _, file := range s.Folder.Files {
		if filepath.Dir(file) == correctedFolder {
			c.Folder.Files = append(c.Folder.Files, filepath.Base(file))
		}
	}
	return c
}

// correctedView returns the view of the corrected protocol. If that has passed, its story ends where the race
// would have been decided: with the request that the fault has hit.
func correctedView(r *races.Result) *view {
	v := probeView(r.Corrected)
	v.Title, v.Outcome = titleOf("the corrected protocol", v.Backend), "the same race"
	if v.Verdict != verdict.OK {
		return v
	}
	var decided time.Duration
	for _, q := range r.Corrected.Requests {
		if q.Fault != "" {
			decided = max(decided, q.Delivered, q.Answered)
		}
	}
	v.passed = finding.Finding{Advice: r.Correction.Explain, Symptom: verdict.Symptom{At: decided}}
	return v
}
