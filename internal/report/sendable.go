package report

// This file has what a reader on another machine needs besides the story: what was tested with which versions,
// and how to repeat it without the run folder. The page of a run and its Markdown file both show that.

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/version"
)

// module is the path by which the go command installs Lockproof.
const module = "github.com/lockproof/lockproof"

// origin returns the version of Lockproof and today's date. Tests replace it.
var origin = func() (lockproof, date string) { return version.Current(), time.Now().UTC().Format(time.DateOnly) }

// installable matches a version that the go command can download. That of a changed clone ends in a checksum.
var installable = regexp.MustCompile(`^v\d+\.\d+\.\d+[\w.-]*$`)

// versionOf returns the version of Lockproof that played r, which may be nil.
func versionOf(r *executor.Result) string {
	current, _ := origin()
	if r == nil {
		return current
	}
	return cmp.Or(r.RecordedBy, current)
}

// facts returns the table of what was tested, and with what.
func (v *view) facts() table {
	t := table{Title: "what was tested"}
	add := func(name, value string) {
		if value != "" {
			t.add(name, clean(value))
		}
	}
	add("library", when(!strings.HasSuffix(v.Subject, v.library), v.library))
	add("subject", v.Subject)
	add("other subject", v.Other)
	if r := v.Sample; r != nil {
		if a := r.Scenario.Application; a != nil {
			var words []string
			for _, word := range a.Command {
				words = append(words, humanize.ShellQuote(word))
			}
			add("program", strings.Join(words, " "))
		}
		add("declares", declaration(&r.Params))
	}
	add("ttl", when(v.TTL > 0, humanize.Duration(v.TTL)))
	add("backend", v.Backend)
	add("server", cmp.Or(when(scenario.Simulated(v.Backend), "simulated"), v.Server))
	add("Lockproof", versionOf(v.Sample))
	_, date := origin()
	add("date", date)
	return t
}

// declaration says what the author or the user has declared about a lock or about tasks.
func declaration(p *history.Params) string {
	c := p.Declared()
	if p.Kind != history.KindTasks {
		return c.String()
	}
	return clauses(cmp.Or(string(c.Delivery), "no guarantee of delivery"), when(c.Exclusive, "exclusive"))
}

// A recipe says how to repeat a run on a machine that lacks its folder.
type recipe struct {
	// File is the name under which Text must be saved. Both are empty if the commands need no file.
	File, Text string
	Commands   string
	Notes      []string
}

// recipe returns the recipe for a finding, or nil if only its history is known.
func (s Section) recipe(e *entry) *recipe {
	run := sendableScenario(e.Run.Scenario)
	if run.Subject == "" {
		return nil
	}
	r, command := &recipe{}, ""
	if race := e.shownRace(); race != "" {
		r.File, r.Text = RaceFile, race
		r.Notes = append(r.Notes, when(e.Race != "", "The file's clients A, B and C are c0, c1 and c2 in the story."))
	}
	switch {
	case s.Rerun != nil:
		command = clean(s.Rerun(e.Run))
		r.Notes = append(r.Notes, when(r.File != "", "A Go test can play the file with locktest.Replay."))
	case r.File != "":
		command = replayRaceLine(RaceFile, run)
	case e.Run.Seeded:
		command = ReplayLine(run)
	default:
		r.File, r.Text, command = ScenarioFile, scenarioText(run), replayFolderLine(ScenarioFile, run)
	}
	install, played := "go install "+module+"/cmd/locksim@", versionOf(e.Run)
	if s.Rerun != nil {
		install = "go get " + module + "@"
	}
	if !installable.MatchString(played) {
		played = "latest"
		r.Notes = append(r.Notes, "The build of Lockproof that found this cannot be installed by its version, and the latest may behave differently.")
	}
	r.Commands = install + played + "\n" + humanize.Line(command)
	r.Notes = append(r.Notes, when(run.StartsCommand(), "The command starts the program under test, which is not a part of this report."))
	r.Notes = slices.DeleteFunc(r.Notes, func(note string) bool { return note == "" })
	return r
}

// sendableScenario returns s without secrets. They are masked before s is quoted or encoded, because a mask
// could otherwise swallow a closing quote. An application has none in a scenario.
func sendableScenario(s scenario.Scenario) scenario.Scenario {
	s.Subject, s.OtherSubject, s.Backend = redact.String(s.Subject), redact.String(s.OtherSubject), redact.String(s.Backend)
	if s.Probe != nil {
		s.Probe = new(*s.Probe)
		s.Probe.Race = redact.String(s.Probe.Race)
	}
	return s
}

// scenarioText returns the file of a scenario. Unlike Scenario.Encode, it leaves characters such as & as they
// are, so that a path which has one is still recognized.
func scenarioText(s scenario.Scenario) string {
	var b strings.Builder
	_ = writeIndented(&b, s) // a scenario that was played can be encoded
	return b.String()
}

// learnSecrets makes the secrets in the commands of a run's subjects known, so that they are masked wherever
// a report would show them.
func learnSecrets(s scenario.Scenario) {
	for _, subject := range s.Subjects() {
		if command, ok := strings.CutPrefix(subject, scenario.CommandPrefix); ok {
			redact.FromProcess().AddCommand(command)
		}
	}
}
