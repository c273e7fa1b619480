package report

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// summary writes a section that fits on one screen: what ran, which properties held, which
// did not and why, the coverage, and where to look next.
func (t *terminal) summary(v *view) {
	t.title(v)
	if v.verdict != verdict.OK && v.headline.lead != "" {
		t.wrapped(indent, v.headline.lead)
	}
	t.notes(v)
	if len(v.properties) > 0 {
		t.line("")
		t.verdicts(summaryRows(v))
		t.unchecked(v.properties)
	}
	t.mechanisms(v.mechanisms)
	if r := v.sample; r != nil && r.Scenario.Subject != "" && r.Violated() != nil {
		t.line("")
		t.line(indent + "what happened with " + r.Scenario.Label())
		t.story(runStory(r, r.Violated(), storyLimit))
	}
	if v.coverage != nil && v.coverage.Acquires > 0 {
		t.line("")
		t.list("covered", covered(v))
		t.latency(slices.DeleteFunc(latencyRows(&v.latencies, v.ttl), func(r quantileRow) bool {
			return !slices.Contains([]string{rowAcquire, rowHandOff, rowFailover}, r.Name)
		}))
	}
	t.footer(v)
}

// summaryRow lists the properties of a class that held, or one that did not with its reason.
type summaryRow struct {
	class  string // "" if the previous row has the same class
	status verdict.Status
	text   string
	// limitation reports that the property was violated in a way that does not fail the run.
	limitation bool
}

func (r summaryRow) label() string {
	if r.limitation {
		return "limitation"
	}
	return r.status.String()
}

// isLimitation reports whether p did not hold, in a way that does not fail the run. Each exemption from mutual
// exclusion is an overlap. What happens to a resource that ignores the lock's tokens is not the lock's doing.
func isLimitation(p verdict.Property) bool {
	if p.Name == verdict.MutualExclusion && p.Verdict == verdict.OK {
		return len(p.Exempted) > 0
	}
	return p.Informational && p.Verdict == verdict.Violation && p.Name != verdict.ProtectedEffectUnfenced
}

func summaryRows(v *view) []summaryRow {
	var rows []summaryRow
	for _, g := range byClass(v.properties) {
		class := string(g.class)
		add := func(status verdict.Status, text string) {
			rows = append(rows, summaryRow{class: class, status: status, text: text})
			class = ""
		}
		var held []string
		for _, p := range g.properties {
			switch {
			case isLimitation(p):
				add(verdict.Unknown, p.Name+": "+p.Detail) // for its color
				rows[len(rows)-1].limitation = true
			case p.Informational:
			case p.Verdict == verdict.OK:
				held = append(held, p.Name)
			case p.Verdict != verdict.NotApplicable:
				add(p.Verdict, p.Name+": "+v.reason(p))
			}
		}
		if len(held) > 0 {
			add(verdict.OK, strings.Join(held, ", "))
		}
	}
	return rows
}

// reason explains why a property did not hold. It prefers the detail from the run whose
// report and replay line are printed.
func (v *view) reason(p verdict.Property) string {
	if v.seeds > 0 && v.sample != nil {
		if same, ok := v.sample.Verdict.Property(p.Name); ok && same.Verdict == p.Verdict {
			return v.sample.Scenario.Label() + ": " + same.Detail
		}
	}
	if v.seeds == 0 && v.sample != nil && p.Name == verdict.MutualExclusion {
		return p.Detail + because(v.sample)
	}
	return p.Detail
}

func (t *terminal) verdicts(rows []summaryRow) {
	class, status := 0, 0
	for _, r := range rows {
		class, status = max(class, len(r.class)), max(status, len(r.label()))
	}
	left := len(indent) + class + 2 + status + 2
	for _, r := range rows {
		// Pad manually: escape sequences have no width.
		padding := strings.Repeat(" ", status-len(r.label()))
		head := fmt.Sprintf("%s%-*s  %s%s  ", indent, class, humanize.Line(r.class), t.colored(r.status, r.label()), padding)
		t.hanging(head, left, r.text)
	}
}

// unchecked lists the properties that were not promised or not exercised.
func (t *terminal) unchecked(properties []verdict.Property) {
	var unpromised, unexercised []string
	for _, p := range properties {
		switch {
		case p.Verdict != verdict.NotApplicable || p.Informational:
		case !p.Promised():
			unpromised = append(unpromised, p.Name)
		default:
			unexercised = append(unexercised, p.Name)
		}
	}
	if len(unpromised) > 0 {
		t.list("not promised", unpromised)
	}
	if len(unexercised) > 0 {
		t.list("not checked", unexercised)
	}
}

// list writes a label and items, wrapping only between items.
func (t *terminal) list(label string, items []string) {
	line := indent + label + ":"
	for i, item := range items {
		if i < len(items)-1 {
			item += ","
		}
		if humanize.Columns(line)+1+humanize.Columns(item) > t.Width {
			t.line(line)
			line = indent[1:]
		}
		line += " " + item
	}
	t.line(line)
}

// countsUnanswered reports whether the number of unanswered requests is known. It is not
// for a bare history, or for clients that talk to the server directly.
func (v *view) countsUnanswered() bool {
	return v.counters.StoreOps > 0 && !v.processes
}

// covered returns the coverage counts that give an ok its meaning.
func covered(v *view) []string {
	c := v.coverage
	words := []string{
		humanize.Counted(c.Grants, "grant"), humanize.Counted(c.Contended, "contended acquire"),
		humanize.Counted(c.Takeovers, "takeover"), humanize.Counted(c.Expired, "expired lease"),
		humanize.Counted(c.Lost, "lost lease"),
	}
	if v.countsUnanswered() {
		words = append(words, humanize.Counted(v.counters.Indefinite, "unanswered request"))
	}
	return words
}

// footer writes the other failed seeds, the report path and the replay command.
func (t *terminal) footer(v *view) {
	t.line("")
	if len(v.failures) > 1 && len(v.mechanisms) == 0 {
		first, all, word := v.failures[0], v.failed, "also failed"
		if first.Verdict == verdict.Unknown {
			all, word = v.undecided, "also unknown"
		}
		var seeds []string
		for _, f := range v.failuresWith(first.Verdict)[1:] {
			seeds = append(seeds, strconv.FormatUint(f.Seed, 10))
		}
		if more := all - 1 - len(seeds); more > 0 {
			seeds = append(seeds, humanize.Count(more)+" more")
		}
		if len(seeds) > 0 {
			t.list(word, seeds)
		}
	}
	if v.reportPath != "" {
		t.unwrapped("report", v.reportPath)
	}
	if v.visualization != "" {
		t.unwrapped("porcupine", v.visualization)
	}
	if v.repeat != "" {
		t.unwrapped("repeat", v.repeat)
	}
	if len(v.failures) > 0 && v.failures[0].Replay != "" {
		t.unwrapped("replay", v.failures[0].Replay)
	}
}

// mechanisms writes each failure mechanism with its number of seeds.
func (t *terminal) mechanisms(all []mechanism) {
	if len(all) == 0 {
		return
	}
	t.line("")
	t.line(indent + "how they failed")
	width := 0
	for _, m := range all {
		width = max(width, len(strconv.Itoa(m.Seeds)))
	}
	for _, m := range all {
		t.wrapped(fmt.Sprintf("%s%*d x  ", indent, width, m.Seeds), m.String())
	}
}
