package report

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/harness/finding"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// TerminalOptions configures Terminal.
type TerminalOptions struct {
	// Color enables ANSI colors. Leave it off if the output is not a terminal.
	Color bool
	// Width is the number of columns; 0 means 80, and the minimum is 72. Commands and
	// paths are never broken, however long they are.
	Width int
	// Verbose prints the details of every property, all counts and latencies, and
	// more failures, instead of a summary that fits on a screen.
	Verbose bool
	// Told lists the IDs of the findings that [Tell] has written. They are listed without their stories.
	Told []string
}

const (
	defaultWidth = 80
	minWidth     = 72
	maxWidth     = 120
	indent       = "  "
)

// Terminal writes the sections as text.
func Terminal(w io.Writer, o TerminalOptions, sections ...Section) error {
	if o.Width == 0 {
		o.Width = defaultWidth
	}
	o.Width = min(max(o.Width, minWidth), maxWidth)
	t := &terminal{TerminalOptions: o}
	for i, p := range sections {
		if i > 0 {
			t.line("")
		}
		switch v := p.view(); {
		case v.probes != nil:
			t.probes(&v)
		case o.Verbose:
			t.verbose(&v)
		default:
			t.summary(&v)
		}
	}
	if len(sections) > 1 {
		t.line("")
		worst := Worst(sections...)
		t.line(t.status(worst) + "  overall")
	}
	if _, err := io.WriteString(w, t.b.String()); err != nil {
		return fmt.Errorf("report: write: %w", err)
	}
	return nil
}

// Tell writes one finding with its story, as soon as it is known.
func Tell(w io.Writer, o TerminalOptions, f finding.Finding) error {
	o.Width = max(o.Width, defaultWidth)
	t := &terminal{TerminalOptions: o}
	t.finding(&findingView{Finding: f, number: len(o.Told) + 1}, true)
	if _, err := io.WriteString(w, t.b.String()+"\n"); err != nil {
		return fmt.Errorf("report: write: %w", err)
	}
	return nil
}

type terminal struct {
	TerminalOptions
	b strings.Builder
}

func (t *terminal) verbose(v *view) {
	t.title(v)
	t.wrapped(indent, v.headline.String())
	t.notes(v)
	if text := v.promise(); text != "" {
		t.wrapped(indent, text)
	}
	t.properties(v.properties)
	if v.coverage != nil {
		t.heading("coverage")
		facts := coverageFacts(v.coverage)
		if v.countsUnanswered() {
			facts = append(facts, fact{"unanswered requests", humanize.Count(v.counters.Indefinite)})
		}
		t.grid(facts)
		if n := v.faults(); n != nil {
			t.heading("faults")
			t.grid(faultFacts(n))
		}
		t.latency(latencyRows(&v.latencies, v.ttl))
	}
	t.throughput(v)
	t.mechanisms(v.mechanisms)
	t.failures(v)
	if v.reportPath != "" {
		t.line("")
		t.unwrapped("report", v.reportPath)
	}
	if v.visualization != "" {
		t.unwrapped("porcupine", v.visualization)
	}
	if v.repeat != "" {
		t.unwrapped("repeat", v.repeat)
	}
}

// title writes the verdict and what was run.
func (t *terminal) title(v *view) {
	head, columns := t.status(v.verdict)+"  ", len(v.verdict.String())+2
	for line := range strings.SplitSeq(humanize.Wrap(humanize.Line(v.title()), t.Width-columns), "\n") {
		t.line(head + t.bold(line))
		head = strings.Repeat(" ", columns)
	}
}

// notes writes warnings and notes.
func (t *terminal) notes(v *view) {
	for _, text := range slices.Concat(v.warnings, v.notes) {
		t.wrapped(indent, text)
	}
}

// unwrapped writes a path or command on one line, so that it can be copied.
func (t *terminal) unwrapped(name, text string) {
	t.line(indent + name + ": " + humanize.Line(text))
}

func (t *terminal) line(s string) { t.b.WriteString(strings.TrimRight(s, " ") + "\n") }

func (t *terminal) heading(s string) {
	t.line("")
	t.line(indent + t.bold(s))
}

// wrapped writes head, which has no escape sequences, followed by text with a hanging indent.
func (t *terminal) wrapped(head, text string) { t.hanging(head, len(head), text) }

// hanging writes head, which is columns wide, followed by text with a hanging indent.
func (t *terminal) hanging(head string, columns int, text string) {
	for line := range strings.SplitSeq(humanize.Wrap(humanize.Line(text), t.Width-columns), "\n") {
		t.line(head + line)
		head = strings.Repeat(" ", columns)
	}
}

func (t *terminal) status(s verdict.Status) string { return t.colored(s, strings.ToUpper(s.String())) }

func (t *terminal) colored(s verdict.Status, words string) string {
	if !t.Color {
		return words
	}
	color := map[verdict.Status]string{verdict.OK: "32", verdict.Violation: "31", verdict.Unknown: "33", verdict.NotApplicable: "2"}[s]
	return "\x1b[1;" + color + "m" + words + "\x1b[0m"
}

func (t *terminal) bold(s string) string {
	if !t.Color {
		return s
	}
	return "\x1b[1m" + s + "\x1b[0m"
}

func (t *terminal) properties(properties []verdict.Property) {
	name := 0
	for _, p := range properties {
		name = max(name, len(p.Name))
	}
	for _, g := range byClass(properties) {
		head := "properties"
		if g.class != "" {
			head += ": " + humanize.Line(string(g.class))
		}
		t.heading(head)
		for _, p := range g.properties {
			t.property(p, name)
		}
	}
}

func (t *terminal) property(p verdict.Property, name int) {
	status := len("violation")
	left := len(indent) + name + 2 + status + 2
	words, shown := p.Detail, p.Verdict
	if p.Informational {
		words, shown = "(informational) "+words, verdict.NotApplicable // never colored as an error
	}
	// Pad manually: escape sequences have no width.
	padding := strings.Repeat(" ", max(0, status-len(p.Verdict.String())))
	head := fmt.Sprintf("%s%-*s  %s%s  ", indent, name, p.Name, t.colored(shown, p.Verdict.String()), padding)
	t.hanging(head, left, words)
	if p.Promised() {
		t.wrapped(strings.Repeat(" ", left), p.Counts())
	}
}

// grid writes facts in as many columns as fit.
func (t *terminal) grid(facts []fact) {
	const number, gap = 12, 3
	label := 0
	for _, f := range facts {
		label = max(label, len(f.Name))
	}
	across := max(1, (t.Width-len(indent)+gap)/(label+number+gap))
	rows := (len(facts) + across - 1) / across
	for row := range rows {
		line := indent
		for column := range across {
			if i := column*rows + row; i < len(facts) {
				line += fmt.Sprintf("%-*s%*s%*s", label, facts[i].Name, number, facts[i].Value, gap, "")
			}
		}
		t.line(line)
	}
}

func (t *terminal) latency(rows []quantileRow) {
	if len(rows) == 0 {
		return
	}
	t.line("")
	const title = "latency incl. faults"
	name := len(title)
	for _, r := range rows {
		name = max(name, len(r.Name))
	}
	row := func(label string, values []string) {
		line := fmt.Sprintf("%s%-*s", indent, name, label)
		for _, value := range values {
			line += strings.Repeat(" ", max(1, 10-humanize.Columns(value))) + value
		}
		t.line(line)
	}
	row(title, []string{"count", "p50", "p90", "p99", "max"})
	for _, r := range rows {
		row(r.Name, r.Values)
	}
}

func (t *terminal) throughput(v *view) {
	c := v.counters
	if c.Wall <= 0 {
		return
	}
	t.heading("throughput")
	took, per, on := "in "+humanize.Duration(c.Wall), c.Wall, ""
	if c.CPUTime > 0 {
		took += " (" + humanize.Duration(c.CPUTime) + " of CPU time)"
		per, on = c.CPUTime, " on one core"
	}
	words := fmt.Sprintf("%s store operations %s: %s/s", humanize.Count(c.StoreOps), took, humanize.Count(int64(perSecond(c.StoreOps, per)+0.5)))
	if scenario.Simulated(v.backend) {
		words += fmt.Sprintf(" and %s x real time%s", humanize.Count(int64(perSecond(int64(c.Virtual), per)/float64(time.Second)+0.5)), on)
	}
	if c.StoreOps == 0 && !scenario.Simulated(v.backend) {
		words = "no store operations were counted " + took // the proxy could not parse them
	}
	t.wrapped(indent, words)
	if v.traceHash != 0 {
		t.line(indent + "trace hash " + hexHash(v.traceHash))
	}
}

func (t *terminal) failures(v *view) {
	for _, group := range []struct {
		verdict   verdict.Status
		one, many string
		all       int
	}{{verdict.Violation, "failure", "failures", v.failed}, {verdict.Unknown, "unknown", "unknown", v.undecided}} {
		shown := v.failuresWith(group.verdict)
		head := group.one
		if group.all > len(shown) {
			head = fmt.Sprintf("%s: the first %d of %s", group.many, len(shown), humanize.Count(group.all))
		} else if group.all > 1 {
			head = group.many
		}
		if len(shown) > 0 {
			t.heading(head)
			t.failureList(shown, v.bareHistory)
		}
	}
}

func (t *terminal) failureList(failures []Failure, recorded bool) {
	for i, f := range failures {
		if i > 0 {
			t.line("")
		}
		name := f.Property
		if !recorded {
			name = f.label + ": " + f.Property
		}
		t.wrapped(indent, name)
		t.wrapped(indent+indent, f.Message)
		if f.Replay != "" {
			t.unwrapped(indent+"replay", f.Replay)
		}
	}
}
