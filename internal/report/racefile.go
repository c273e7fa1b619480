package report

// This file shows the race file that reproduces a finding.

import (
	"strconv"
	"strings"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/racefile"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/redact"
)

// playedRace returns the text of the race file that r has played, or "" if r is no such run.
func playedRace(r *executor.Result) string {
	if p := r.Scenario.Probe; p != nil {
		return p.Race
	}
	return ""
}

// raceText returns the race file of a finding, or "" if it has none.
func (e *entry) raceText() string {
	if e.Race != "" {
		return e.Race
	}
	return playedRace(e.Run)
}

// shownRace returns the race file of a finding without secrets and control characters.
func (e *entry) shownRace() string {
	var b strings.Builder
	for line := range strings.Lines(strings.TrimSpace(strings.TrimPrefix(redact.String(e.raceText()), "\ufeff"))) {
		b.WriteString(strings.TrimRight(humanize.Line(line), " ") + "\n")
	}
	return b.String()
}

// WhyNoRace returns the line that says why a finding has no race file, or "".
func (e *entry) WhyNoRace() string {
	return when(e.NoRace != "" && e.raceText() == "", "no race file: "+clean(e.NoRace))
}

// replayRaceLine returns the command that plays a race file as s was played. A finding's own file has
// the ttl, but one that the user has played may have another, or none.
func replayRaceLine(file string, s scenario.Scenario) string {
	line := "locksim replay " + humanize.ShellQuote(file)
	for _, subject := range s.Subjects() {
		line += " --subject " + humanize.ShellQuote(subject)
	}
	if s.Probe != nil && s.Probe.Race != "" {
		race, err := racefile.Parse([]byte(s.Probe.Race))
		line += when(err != nil || race.TTL != s.TTL.D(), " --ttl "+s.TTL.String())
	}
	return line + " --backend " + humanize.ShellQuote(s.Backend) +
		when(s.Probe != nil && s.Probe.Strict, " --strict") +
		when(s.Seed != 0, " --seed "+strconv.FormatUint(s.Seed, 10))
}

// race writes the race file of a finding, if it has one. What is written can be copied and played, so only
// comments are wrapped.
func (t *terminal) race(e *entry) {
	const comment = "# "
	text := e.shownRace()
	if text == "" {
		return
	}
	t.line(indent + RaceFile + ":")
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(line, "\n")
		words, isComment := strings.CutPrefix(line, comment)
		if !isComment {
			t.line(strings.TrimRight(indent+indent+line, " "))
			continue
		}
		for part := range strings.SplitSeq(humanize.Wrap(words, t.Width-len(indent+indent+comment)), "\n") {
			t.line(indent + indent + comment + part)
		}
	}
	t.unwrapped(indent+"keep: ", when(e.Fails(), t.Keep))
}
