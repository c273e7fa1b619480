package report

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/explore/search"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/report/story"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// TerminalOptions configures Terminal.
type TerminalOptions struct {
	// Color enables ANSI colors. Leave it off if the output is not a terminal.
	Color bool
	// Width is the number of columns; 0 means 80, and the minimum is 72. IDs, commands and
	// paths are never broken, however long they are.
	Width int
	// Verbose prints every finding with a longer story, and the details of every property.
	Verbose bool
	// Keep, if set, follows the race file of a violation. It is the code that plays that file in a test.
	Keep string
}

const (
	defaultWidth, minWidth, maxWidth = 80, 72, 120
	indent                           = "   "
	// A story has this many lines besides the events that the checker cites.
	shortStory, longStory = 14, 200
)

// Terminal writes the sections as text.
func Terminal(w io.Writer, o TerminalOptions, sections ...Section) error {
	t := newTerminal(o)
	for _, s := range sections {
		t.section(s)
	}
	if len(sections) > 1 {
		t.line(t.status(Worst(sections...)) + "  overall")
	}
	return writeText(w, t.String()+"\n")
}

// Tell writes one finding with its story, as soon as it is known.
func Tell(w io.Writer, o TerminalOptions, f finding.Finding) error {
	t := newTerminal(o)
	learnSecrets(f.Run.Scenario)
	t.finding(&entry{Finding: f}, true, false) // the summary has the race file
	return writeText(w, t.String()+"\n\n")
}

// BeforeShrinking returns the lines to show before the failures of s are shrunk: each failure without
// its story, the command that repeats the first, and for how long shrinking may go on.
func BeforeShrinking(o TerminalOptions, s Section) string {
	t, v := newTerminal(o), s.view()
	for _, e := range v.Findings {
		if e.Fails() {
			t.hanging("", len(indent), e.Run.Scenario.Label()+" failed, "+e.Title, "")
		}
	}
	t.unwrapped("saved: ", s.Folder.path(ReportFile))
	t.unwrapped("replay: ", v.Replay)
	t.line("shrinking for at most " + humanize.Duration(search.ShrinkLimit))
	return t.String()
}

func writeText(w io.Writer, text string) error {
	if _, err := io.WriteString(w, text); err != nil {
		return fmt.Errorf("report: write: %w", err)
	}
	return nil
}

type terminal struct {
	TerminalOptions
	lines []string
}

func newTerminal(o TerminalOptions) *terminal {
	o.Width = min(max(cmp.Or(o.Width, defaultWidth), minWidth), maxWidth)
	return &terminal{TerminalOptions: o}
}

func (t *terminal) String() string { return strings.TrimRight(strings.Join(t.lines, "\n"), "\n") }

func (t *terminal) headline(v *view) {
	head, columns := t.status(v.Verdict)+"  ", len(v.Verdict.String())+2
	if both := v.Title + when(v.Outcome != "", ": "+v.Outcome); humanize.Columns(both) <= t.Width-columns {
		t.hanging(head, columns, both, "bold")
	} else {
		t.hanging(head, columns, v.Title, "bold")
		t.wrapped(strings.Repeat(" ", columns), v.Outcome)
	}
	t.wrapped(indent, v.Warnings...)
	t.blank()
}

func (t *terminal) section(s Section) {
	v := s.view()
	t.view(v)
	if c := s.corrected(); c != nil {
		t.view(c.view())
	}
	t.unwrapped("report: ", s.Folder.path(ReportFile))
	t.unwrapped("repeat: ", v.Repeat)
	t.blank()
}

func (t *terminal) view(v *view) {
	t.headline(v)
	for i := range v.Findings {
		e := &v.Findings[i]
		withStory := t.Verbose || v.features(e)
		// Whoever replays a race file has it already.
		t.finding(e, withStory, withStory && playedRace(e.Run) == "")
	}
	if len(v.Findings) == 0 && v.probing != nil && v.Sample != nil {
		t.story(v.passed)
		t.wrapped(indent, v.passed.Advice)
		t.blank()
	}
	for _, table := range v.tables(t.Verbose) {
		t.table(table)
	}
}

// features reports whether a summary tells the story of a finding: one of the sample, or else any that calls
// for attention.
func (v *view) features(e *entry) bool {
	if v.Sample != nil {
		return e.Run == v.Sample
	}
	return e.Grade != verdict.GradeLimitation && !e.Accepted
}

func (t *terminal) finding(e *entry, withStory, withRace bool) {
	number := cmp.Or(when(e.Number > 0, fmt.Sprintf("%d. ", e.Number)), "Found: ")
	t.hanging(number, len(number), e.Title+when(!e.Fails(), " ("+e.Label()+")"), "bold")
	if withStory {
		t.wrapped(indent, t.story(e.Finding).Remarks...)
	}
	t.wrapped(indent, append(e.remarks(), e.Advice, e.Evidence())...)
	if withStory || e.Fails() {
		t.unwrapped(indent+"id ", e.ID)
		t.unwrapped(indent+"porcupine: ", e.Visualization)
	}
	t.unwrapped(indent+"to send: ", e.Markdown)
	if withRace {
		t.race(e)
	}
	t.wrapped(indent, e.WhyNoRace())
	t.unwrapped(indent+e.ReplayLabel()+": ", e.Replay)
	t.blank()
}

// story writes the lines of a finding's story, and returns that.
func (t *terminal) story(f finding.Finding) story.Story {
	limit, rows := shortStory, 3
	if t.Verbose {
		limit, rows = longStory, 6
	}
	s := story.Of(f, limit)
	t.storyLines(s, rows)
	return s
}

// storyLines writes each line of a story in about the given number of rows.
func (t *terminal) storyLines(s story.Story, rows int) {
	names := 0
	for _, l := range s.Lines {
		names = max(names, len(l.Who()))
	}
	for _, l := range s.Lines {
		t.storyLine(fmt.Sprintf("%10s  %-*s  ", story.Time(l.At), names, l.Who()), l, rows)
	}
	if s.Omitted > 0 {
		t.line(indent + "(" + humanize.Counted(s.Omitted, "line") + " omitted; see the report)")
	}
}

// storyLine writes a line in about the given number of rows, with its notes at the right.
func (t *terminal) storyLine(head string, l *story.Line, rows int) {
	width := t.Width - len(head)
	room := width*rows - width/2 // wrapping wastes some
	reply := shorten(l.Reply, max(room/2, room-len(l.Text)))
	text := shortenAround(l.Text, l.Highlights, room-len([]rune(reply))) + when(reply != "", " -> "+reply)
	style := cmp.Or(when(l.Kind == story.Symptom, "violation"), when(l.Faulted, "unknown"), when(len(l.Cited) > 0, "bold"))
	t.hanging(head, len(head), text, style)
	if len(l.Notes) == 0 {
		return
	}
	note, wrapped := "["+l.Note()+"]", humanize.Wrap(text, width)
	used := humanize.Columns(wrapped[strings.LastIndexByte(wrapped, '\n')+1:])
	if gap := width - used - humanize.Columns(note); gap > 0 && text != "" {
		t.lines[len(t.lines)-1] += strings.Repeat(" ", gap) + t.styled(style, note)
		return
	}
	left := max(len(head), t.Width-humanize.Columns(note))
	t.hanging(strings.Repeat(" ", left), left, note, style)
}

// shortenAround is like shorten, but gives up to half of the room to highlights that would be cut out.
func shortenAround(text string, highlights []string, n int) string {
	short := shorten(text, n)
	ends, kept, room := shorten(text, n/2), map[int]string{}, n-n/2
	for _, h := range highlights {
		at := strings.Index(text, h)
		overlaps := slices.ContainsFunc(slices.Collect(maps.Keys(kept)), func(o int) bool { return o < at+len(h) && at < o+len(kept[o]) })
		if cost := len(h) + len(ellipsis); at >= 0 && cost <= room && !overlaps && !strings.Contains(ends, h) {
			kept[at], room = h, room-cost
		}
	}
	if !slices.ContainsFunc(slices.Collect(maps.Values(kept)), func(h string) bool { return !strings.Contains(short, h) }) {
		return short
	}
	head, tail := cutMiddle(text, n/2+room)
	var parts []string
	for _, at := range slices.Sorted(maps.Keys(kept)) {
		if end := at + len(kept[at]); end > len(head) && at < len(text)-len(tail) {
			parts = append(parts, strings.TrimSpace(text[max(at, len(head)):min(end, len(text)-len(tail))]))
		}
	}
	return strings.Join(slices.Concat([]string{head}, parts, []string{tail}), ellipsis)
}

const ellipsis = " ... "

// shorten cuts text to n characters. It keeps both ends: a request begins with its operation, and ends
// with its condition or arguments.
func shorten(text string, n int) string {
	if utf8.RuneCountInString(text) <= n {
		return text
	}
	head, tail := cutMiddle(text, n)
	return head + ellipsis + tail
}

// cutMiddle returns the ends of a text that has more than n characters. They leave room for an ellipsis.
func cutMiddle(text string, n int) (beginning, end string) {
	runes := []rune(text)
	keep := max(n-len(ellipsis), 2)
	head, tail := keep-keep/2, len(runes)-keep/2
	// A part of a number or an id would pass for the whole, so leave out all of it.
	if from, to := valueAt(runes, head); from < head && head < to {
		head = from
	}
	if from, to := valueAt(runes, tail); from < tail && tail < to {
		tail = to
	}
	return string(runes[:head]), string(runes[tail:])
}

// valueAt returns the bounds of the word around a position. They are empty unless the word has a digit.
func valueAt(text []rune, at int) (from, to int) {
	inWord := func(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) || strings.ContainsRune("#.+-", r) }
	for from = at; from > 0 && inWord(text[from-1]); {
		from--
	}
	for to = at; to < len(text) && inWord(text[to]); {
		to++
	}
	if !slices.ContainsFunc(text[from:to], unicode.IsDigit) {
		return at, at
	}
	return from, to
}

func (t *terminal) table(table table) {
	t.hanging("", 0, table.Title, "bold")
	rows := table.Rows
	if table.Header != nil {
		rows = append([][]string{table.Header}, rows...)
	}
	widths := make([]int, len(rows[0]))
	for _, row := range rows {
		for i, cell := range row {
			widths[i] = max(widths[i], humanize.Columns(cell))
		}
	}
	for _, row := range rows {
		head, columns, last := indent, len(indent), len(row)-1
		for i, cell := range row {
			padding := strings.Repeat(" ", widths[i]-humanize.Columns(cell))
			if table.Header != nil && i > 0 {
				head += padding
				padding = ""
			}
			if i < last {
				head, columns = head+t.styled(cell, humanize.Line(cell))+padding+"  ", columns+widths[i]+2
			}
		}
		t.hanging(head, columns, row[last], "")
	}
	t.blank()
}

func (t *terminal) line(s string) { t.lines = append(t.lines, s) }

// blank ends a paragraph.
func (t *terminal) blank() {
	if len(t.lines) > 0 && t.lines[len(t.lines)-1] != "" {
		t.line("")
	}
}

// unwrapped writes an ID, a path or a command, if there is one, on one line, so that it can be copied.
func (t *terminal) unwrapped(head, text string) {
	if text != "" {
		t.line(head + humanize.Line(text))
	}
}

// wrapped writes each text after head, which has no escape sequences.
func (t *terminal) wrapped(head string, texts ...string) {
	for _, text := range texts {
		t.hanging(head, len(head), text, "")
	}
}

// hanging writes head, which is columns wide, followed by text with a hanging indent. It ignores an empty text.
func (t *terminal) hanging(head string, columns int, text, style string) {
	for line := range strings.Lines(humanize.Wrap(humanize.Line(text), t.Width-columns)) {
		t.line(head + t.styled(style, strings.TrimSuffix(line, "\n")))
		head = strings.Repeat(" ", columns)
	}
}

func (t *terminal) status(s verdict.Status) string {
	return t.styled(s.String(), strings.ToUpper(s.String()))
}

// styles has the ANSI codes of the styles, most of which are named after a result.
var styles = map[string]string{"bold": "1", "ok": "1;32", "violation": "1;31", "unknown": "1;33", "limitation": "1;33"}

func (t *terminal) styled(style, text string) string {
	if !t.Color || styles[style] == "" {
		return text
	}
	return "\x1b[" + styles[style] + "m" + text + "\x1b[0m"
}
