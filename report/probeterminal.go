package report

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/probe"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// Limits that keep the output short unless it is verbose.
const (
	storyLimit = 12 // lines
	maxStories = 5
	maxIDs     = 2 // of one finding
	maxCalls   = 4 // steps whose requests are listed
	// A line of a story takes at most maxRows rows of the terminal, or one more for a fault or the symptom.
	maxRows = 2
)

// findingIndent aligns the lines of a finding with its title.
const findingIndent = "   "

// probes writes a section about probes: the answer, the violations with their stories, and then briefly
// everything else.
func (t *terminal) probes(v *view) {
	p := v.probes
	head, columns := t.status(v.verdict)+"  ", len(v.verdict.String())+2
	if text := humanize.Line(p.title() + ": " + p.counts()); humanize.Columns(text) <= t.Width-columns {
		t.line(head + t.bold(text))
	} else {
		t.title(v)
		t.wrapped(strings.Repeat(" ", columns), p.counts())
	}
	for _, c := range v.caveats {
		if c.name == "as-recorded" {
			t.wrapped(indent, v.headline.lead)
		}
	}
	for _, seen := range p.Seen {
		t.wrapped(indent, "seen: "+seen)
	}
	if p.reason != "" {
		t.wrapped(indent, redact.String(p.reason))
	}
	if p.single {
		t.probeRun(p)
	} else {
		t.findings(p)
		if covered := p.Coverage.String(); covered != "" {
			t.line("")
			t.wrapped("covered: ", covered)
		}
		t.profile(p)
		t.remarks(p)
	}
	if v.reportPath != "" || v.visualization != "" {
		t.line("")
	}
	if v.reportPath != "" {
		t.line("report: " + humanize.Line(v.reportPath))
	}
	if v.visualization != "" {
		t.line("porcupine: " + humanize.Line(v.visualization))
	}
}

// probeRun writes the findings of one probe, or its story if it has none.
func (t *terminal) probeRun(p *probeView) {
	r := p.Probes[0]
	for i := range p.findings {
		f := &p.findings[i]
		t.line("")
		t.findingTitle(f)
		t.findingStory(f, true)
		if f.calls != nil && !t.Verbose { // only here is there room for the requests too
			t.probeStory(r, &f.Symptom)
		}
		t.findingRemarks(f, symptomText(r, &f.Symptom), "")
	}
	if len(p.findings) == 0 {
		t.line("")
		t.probeStory(r, firstSymptom(r))
	}
	for _, s := range r.Verdict.Symptoms {
		if s.Undecided {
			t.wrapped(findingIndent, "undecided: "+symptomText(r, &s))
		}
	}
}

// findings tells the gravest findings, and lists the others.
func (t *terminal) findings(p *probeView) {
	gravest, told := p.gravest(), 0
	for i := range p.findings {
		if f := &p.findings[i]; f.label() == gravest || t.Verbose {
			told++
			t.line("")
			t.finding(f, told <= maxStories && !slices.Contains(t.Told, f.ID))
		}
	}
	for _, group := range []struct{ label, heading string }{
		{"accepted", "accepted in the baseline"},
		{probe.Warning.String(), "warnings, which fail the run only with --strict"},
		{probe.Limitation.String(), "limitations, which do not fail the run"},
	} {
		if group.label != gravest && !t.Verbose {
			t.briefFindings(p, group.heading, group.label)
		}
	}
}

func (t *terminal) findingTitle(f *findingView) {
	title := strconv.Itoa(f.number) + ". " + f.Title
	if !f.Fails() {
		title += " (" + f.label() + ")"
	}
	if f.calls != nil || f.name() == "" {
		t.line(t.bold(humanize.Line(title)))
	} else {
		t.spread(title, f.name(), t.bold)
	}
}

// findingRemarks writes what follows the story of a finding. symptom and evidence may be empty.
func (t *terminal) findingRemarks(f *findingView, symptom, evidence string) {
	remarks := []string{f.continuation(), f.unsent, symptom, f.accompanying(), f.grounds(), f.Advice, evidence}
	if f.Grade == probe.Warning {
		remarks = append(remarks, "a warning fails the run only with --strict")
	}
	for _, text := range remarks {
		if f.calls != nil {
			text = holderNames.Replace(text)
		}
		if text != "" {
			t.wrapped(findingIndent, text)
		}
	}
}

func (t *terminal) finding(f *findingView, withStory bool) {
	t.findingTitle(f)
	t.findingStory(f, withStory)
	symptom := ""
	if t.Verbose || f.Symptom.Kind != verdict.TwoHolders { // which the title and the story say better
		symptom = symptomText(f.Probes[0], &f.Symptom)
	}
	t.findingRemarks(f, symptom, f.evidence())
	for i, id := range f.IDs() {
		if i == maxIDs && len(f.Also) > maxIDs && !t.Verbose { // a single one takes no more room
			t.line(findingIndent + "and " + humanize.Counted(len(f.Also)+1-i, "more id"))
			break
		}
		t.wrapped(findingIndent+"id ", id)
	}
	if t.Verbose && len(f.Probes) > 1 {
		var names []string
		for _, r := range f.Probes[1:] {
			names = append(names, probeName(r))
		}
		t.wrapped(findingIndent, "also: "+strings.Join(names, ", "))
	}
	if f.visualization != "" {
		t.line(findingIndent + "porcupine: " + humanize.Line(f.visualization))
	}
	if f.replay != "" {
		t.line(findingIndent + "replay: " + humanize.Line(f.replay))
	}
}

// findingStory writes the calls of a generated script. It writes the requests of any other probe if withStory
// is set, and of all if the output is verbose.
func (t *terminal) findingStory(f *findingView, withStory bool) {
	for i, c := range f.calls {
		if i == len(f.calls)-1 {
			c.Note = t.colored(verdict.Violation, humanize.Line(c.Note))
		}
		t.line(fmt.Sprintf("%s  %-2s %-28s %s", findingIndent, c.Who, c.What, c.Note))
	}
	if withStory && f.calls == nil || t.Verbose {
		t.probeStory(f.Probes[0], &f.Symptom)
	}
}

// spread writes left and right at the two ends of a line, or on two lines if they do not fit.
func (t *terminal) spread(left, right string, style func(string) string) {
	left, right = humanize.Line(left), humanize.Line(right)
	room := t.Width - humanize.Columns(right)
	if gap := room - humanize.Columns(left); gap >= len(indent) {
		t.line(style(left) + strings.Repeat(" ", gap) + right)
		return
	}
	t.line(style(left))
	t.line(strings.Repeat(" ", max(0, room)) + right)
}

// briefFindings lists findings without their stories. Advice follows the last finding that it applies to.
func (t *terminal) briefFindings(p *probeView, heading, label string) {
	findings := slices.DeleteFunc(slices.Clone(p.findings), func(f findingView) bool { return f.label() != label })
	if len(findings) == 0 {
		return
	}
	t.line("")
	t.line(t.bold(heading))
	for i, f := range findings {
		t.spread(strconv.Itoa(f.number)+". "+f.Title, humanize.Counted(len(f.Probes), "probe"), func(s string) string { return s })
		if grounds := f.grounds(); grounds != "" {
			t.wrapped(findingIndent, grounds)
		}
		if f.Advice != "" && (i == len(findings)-1 || findings[i+1].Advice != f.Advice) {
			t.wrapped(findingIndent, f.Advice)
		}
	}
	if i := slices.IndexFunc(findings, func(f findingView) bool { return f.visualization != "" }); i >= 0 {
		t.line(fmt.Sprintf("%sporcupine %d: %s", findingIndent, findings[i].number, humanize.Line(findings[i].visualization)))
	}
	if f := findings[0]; f.replay != "" {
		t.line(fmt.Sprintf("%sreplay %d: %s", findingIndent, f.number, humanize.Line(f.replay)))
	}
}

func (t *terminal) profile(p *probeView) {
	facts, calls := p.profileFacts(), p.callFacts(t.Verbose)
	if !t.Verbose {
		calls = calls[:min(len(calls), maxCalls)]
	}
	facts = append(facts, calls...)
	if len(facts) == 0 {
		return
	}
	t.line("")
	t.line(t.bold("measured without faults"))
	width := 0
	for _, f := range facts {
		width = max(width, len(f.Name))
	}
	for _, f := range facts {
		t.wrapped(fmt.Sprintf("%s%-*s  ", findingIndent, width, humanize.Line(f.Name)), f.Value)
	}
}

// remarks writes what was not tested, and the notes.
func (t *terminal) remarks(p *probeView) {
	untested := p.untested(1, harness.ProbeUnknown)
	if t.Verbose {
		untested = p.untested(len(p.Probes), harness.ProbeUnknown, harness.ProbeNotReached)
	}
	for _, list := range []struct {
		heading string
		items   []string
	}{{"not tested", untested}, {"notes", p.Notes}} {
		if len(list.items) > 0 {
			t.line("")
			t.line(t.bold(list.heading))
		}
		for _, item := range list.items {
			t.wrapped(" - ", redact.String(item))
		}
	}
}

// noteColumn is where the notes of a story begin, counted from the start of its texts.
const noteColumn = 34

// probeStory writes the story of a probe, in full if the output is verbose.
func (t *terminal) probeStory(r *harness.Result, symptom *verdict.Symptom) {
	limit := storyLimit
	if t.Verbose {
		limit = 0
	}
	t.story(probeStory(r, symptom, limit))
}

// story writes a story, with a note that it is abridged if it is.
func (t *terminal) story(s story) {
	for i := range s.lines {
		l := &s.lines[i]
		t.storyLine(fmt.Sprintf("%s%7ss  %-*s  ", findingIndent, formatTime(l.at), s.nameWidth, s.name(l.client)), l)
	}
	if s.omitted > 0 {
		t.line(fmt.Sprintf("%s(%s omitted; see the report)", findingIndent, humanize.Counted(s.omitted, "line")))
	}
}

func (t *terminal) storyLine(head string, l *storyLine) {
	width := t.Width - len(head)
	rows := maxRows
	if l.faulted || l.symptom || t.Verbose {
		rows++
	}
	texts := strings.Split(humanize.Wrap(humanize.Line(l.fitted(width, rows)), width), "\n")
	style := func(s string) string { return s }
	switch {
	case l.symptom:
		style = func(s string) string { return t.colored(verdict.Violation, s) }
	case l.faulted:
		style = func(s string) string { return t.colored(verdict.Unknown, s) }
	}
	for note := range strings.SplitSeq(humanize.Wrap(humanize.Line(l.note()), width-len(indent)), "\n") {
		if note == "" {
			texts[0] = style(texts[0])
			break
		}
		used, needed := humanize.Columns(texts[len(texts)-1]), humanize.Columns(note)
		if used+len(indent)+needed > width {
			texts, used = append(texts, ""), 0
		}
		texts[len(texts)-1] += strings.Repeat(" ", max(min(noteColumn, width-needed)-used, len(indent))) + style(note)
	}
	for _, text := range texts {
		t.line(head + text)
		head = strings.Repeat(" ", len(head))
	}
}

// fitted returns the request and its reply, cut so that they wrap to at most the given number of rows.
func (l *storyLine) fitted(width, rows int) string {
	for room := width * rows; ; room -= len(ellipsis) {
		text := shorten(l.text, room)
		if l.reply != "" {
			const arrow = " -> "
			reply := shorten(l.reply, max(room/2, room-len(arrow)-len(l.text)))
			text = shorten(l.text, room-len(arrow)-len(reply)) + arrow + reply
		}
		if room <= width || strings.Count(humanize.Wrap(text, width), "\n") < rows {
			return text
		}
	}
}

const ellipsis = "..."

// shorten cuts text to n characters. It keeps both ends: a request begins with its operation, and ends
// with its condition or arguments. A record of a store loses its end instead, since the holder comes first.
func shorten(text string, n int) string {
	runes := []rune(text)
	if len(runes) <= n {
		return text
	}
	keep := max(n-len(ellipsis), 2)
	if strings.Contains(text, ": {") && strings.HasSuffix(text, "}") {
		head, _, _ := strings.Cut(humanize.Wrap(text, keep-1), "\n")
		return head + " " + ellipsis
	}
	head, tail := string(runes[:keep-keep/2]), string(runes[len(runes)-keep/2:])
	// Drop the remains of a word, unless that takes most of its side.
	if i := strings.LastIndexByte(head, ' '); i > len(head)/2 {
		head = head[:i+1]
	}
	if i := strings.IndexByte(tail, ' '); 0 <= i && i < len(tail)/2 {
		tail = tail[i:]
	}
	return head + ellipsis + tail
}
