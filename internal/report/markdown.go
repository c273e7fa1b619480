package report

// This file writes the findings of one run as Markdown, which can be pasted into an issue on GitHub.

import (
	"cmp"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/internal/report/story"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// An issue on GitHub may have 65,536 characters. These limits keep the file within that.
const (
	sentStory, sentRows = 40, 4
	maxSentFile         = 30_000
)

// sampleFindings returns the first few findings of the run that the section's folder records, beginning
// with those that fail it.
func (v *view) sampleFindings() []*entry {
	var failing, others []*entry
	for i := range v.Findings {
		switch e := &v.Findings[i]; {
		case e.Run != v.Sample:
		case e.Fails():
			failing = append(failing, e)
		default:
			others = append(others, e)
		}
	}
	const maxSent = 5
	all := slices.Concat(failing, others)
	return all[:min(len(all), maxSent)]
}

// writeMarkdown writes the findings of a section's sample, which must have one.
func writeMarkdown(w io.Writer, s Section) error {
	v, m := s.view(), &markdown{}
	findings := v.sampleFindings()
	first := findings[0]
	label := first.Label()
	if first.Fails() && v.Verdict != verdict.Violation {
		label = v.Verdict.String()
	}
	m.add("# " + prose(first.Title))
	m.add("**" + strings.ToUpper(label) + "**: " + prose(v.Title) + ", tested with [Lockproof](https://" + module + ").")
	m.paragraphs(v.Warnings...)
	m.add("## What happened")
	m.add("Each line has the time, the client, and an event or a request with its reply.")
	for _, e := range findings {
		if e != first {
			m.add("### Also: " + prose(e.Title+" ("+e.Label()+")"))
		}
		m.story(e)
	}
	if r := s.recipe(first); r != nil {
		m.add("## How to repeat it")
		m.paragraphs(first.WhyNoRace())
		m.recipe(r)
	}
	m.add("## What was tested")
	var facts []string
	for _, row := range v.facts().Rows {
		name, value := row[0], prose(row[1])
		if strings.HasSuffix(name, "subject") || name == "program" { // a command reads better in one piece
			value = code(withoutLocalPaths(row[1]))
		}
		facts = append(facts, "- "+name+": "+value)
	}
	m.add(strings.Join(facts, "\n"))
	return writeText(w, strings.Join(m.blocks, "\n\n")+"\n")
}

// markdown collects the blocks of a file. A text of a run may enter it only through prose or fenced.
type markdown struct{ blocks []string }

func (m *markdown) add(block string) { m.blocks = append(m.blocks, block) }

// paragraphs adds each text that is not empty.
func (m *markdown) paragraphs(texts ...string) {
	for _, text := range texts {
		if text != "" {
			m.add(prose(text))
		}
	}
}

func (m *markdown) story(e *entry) {
	s := story.Of(e.Finding, sentStory)
	for _, l := range s.Lines { // a path could not be recognized once it is cut or wrapped
		l.Text, l.Reply = withoutLocalPaths(l.Text), withoutLocalPaths(l.Reply)
		for i, note := range l.Notes {
			l.Notes[i] = withoutLocalPaths(note)
		}
	}
	t := newTerminal(TerminalOptions{})
	t.storyLines(s, sentRows)
	if len(t.lines) > 0 {
		m.add(fenced("text", t.String()))
	}
	m.paragraphs(slices.Concat(s.Remarks, e.remarks(), []string{e.Advice, e.Evidence()})...)
}

func (m *markdown) recipe(r *recipe) {
	switch {
	case r.File == "":
	case len(r.Text) > maxSentFile:
		m.add("This needs " + code(r.File) + " from the run's folder, which is too long for an issue.")
	case r.File == ScenarioFile:
		m.add("<details><summary>Save this as <code>" + r.File + "</code></summary>")
		m.add(fenced("json", r.Text))
		m.add("</details>")
	default:
		m.add("Save this as " + code(r.File) + ":")
		m.add(fenced("text", r.Text))
	}
	m.add(fenced("sh", r.Commands))
	m.paragraphs(strings.Join(r.Notes, " "))
}

var (
	// plainWord matches a word that means nothing to Markdown or to GitHub, with its punctuation.
	plainWord = regexp.MustCompile(`^[("']*[\pL\pN]+(?:[-.,/'][\pL\pN]+)*[)"',.;:?!%]*$`)
	// link matches those of the plain words that GitHub turns into a link all the same.
	link = regexp.MustCompile(`(?i)\bwww\.|\bGH-\d`)
	// listMarker matches a word that makes a list if it begins a paragraph.
	listMarker = regexp.MustCompile(`^\d+[.)]$`)
	backticks  = regexp.MustCompile("`+")
)

// prose returns a text as one line of Markdown, without secrets and local paths. All words that are not plain
// become code. A backslash would not do: GitHub would still take \@name for a mention, and \#1 for an issue.
func prose(text string) string {
	var parts, pending []string
	flush := func() {
		if len(pending) > 0 {
			words := strings.Join(pending, " ")
			bare := cmp.Or(strings.TrimRight(words, ",.;:"), words)
			parts, pending = append(parts, code(bare)+words[len(bare):]), nil
		}
	}
	for i, word := range strings.Fields(withoutLocalPaths(clean(text))) {
		if !plainWord.MatchString(word) || link.MatchString(word) || i == 0 && listMarker.MatchString(word) {
			pending = append(pending, word)
			continue
		}
		flush()
		parts = append(parts, word)
	}
	flush()
	return strings.Join(parts, " ")
}

// code returns a line of text as a code span.
func code(text string) string {
	marks, padding := longerBackticks(text, 1), when(strings.Contains(text, "`"), " ")
	return marks + padding + text + padding + marks
}

// fenced returns a text that has no secrets as a block of code, without local paths.
func fenced(language, text string) string {
	text = strings.TrimRight(withoutLocalPaths(text), "\n")
	fence := longerBackticks(text, 3)
	return fence + language + "\n" + text + "\n" + fence
}

// longerBackticks returns at least n backticks, and more than text has in a row.
func longerBackticks(text string, n int) string {
	for _, row := range backticks.FindAllString(text, -1) {
		n = max(n, len(row)+1)
	}
	return strings.Repeat("`", n)
}
