package report

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/lockproof/lockproof/internal/humanize"
	lin "github.com/lockproof/lockproof/linearizability"
)

// summary writes a part so that it fits on a screen: what was run, what held, what
// did not and why, whether enough happened for that to mean something, and where
// to look next.
func (t *terminal) summary(v *view) {
	t.title(v)
	if v.verdict != lin.OK && v.headline.lead != "" {
		t.wrapped(indent, v.headline.lead)
	}
	t.remarks(v)
	if len(v.properties) > 0 {
		t.line("")
		t.verdicts(summaryRows(v))
		t.notJudged(v.properties)
	}
	t.mechanisms(v.mechanisms)
	t.steps(v.kept)
	if v.coverage != nil && v.coverage.Acquires > 0 {
		t.line("")
		t.list("covered", covered(v))
		t.latency(slices.DeleteFunc(latencyRows(&v.latencies, v.ttl), func(r quantileRow) bool {
			return !slices.Contains([]string{rowAcquire, rowHandOff, rowFailover}, r.Name)
		}))
	}
	t.next(v)
}

// summaryRow is a line about one class: the properties that held, or one that did
// not with the reason.
type summaryRow struct {
	class  string // "" below another row of the same class
	status lin.Status
	text   string
}

func summaryRows(v *view) []summaryRow {
	var rows []summaryRow
	for _, g := range byClass(v.properties) {
		class := string(g.class)
		add := func(status lin.Status, text string) {
			rows = append(rows, summaryRow{class, status, text})
			class = ""
		}
		var held []string
		for _, p := range g.properties {
			switch {
			case p.Informational:
			case p.Verdict == lin.OK:
				held = append(held, p.Name)
			case p.Verdict != lin.NotApplicable:
				add(p.Verdict, p.Name+": "+v.reason(p))
			}
		}
		if len(held) > 0 {
			add(lin.OK, strings.Join(held, ", "))
		}
	}
	return rows
}

// reason is why a property did not hold, as the run says it whose page and replay
// line stand below, if it did not hold there.
func (v *view) reason(p lin.Property) string {
	if v.seeds > 0 && v.kept != nil {
		if same, ok := v.kept.Verdict.Property(p.Name); ok && same.Verdict == p.Verdict {
			return v.kept.Scenario.Label() + ": " + same.Detail
		}
	}
	if v.seeds == 0 && v.kept != nil && p.Name == lin.MutualExclusion {
		return p.Detail + because(v.kept)
	}
	return p.Detail
}

func (t *terminal) verdicts(rows []summaryRow) {
	class, status := 0, 0
	for _, r := range rows {
		class, status = max(class, len(r.class)), max(status, len(r.status.String()))
	}
	left := len(indent) + class + 2 + status + 2
	for _, r := range rows {
		// Colours have no width, so the padding is computed without them.
		padding := strings.Repeat(" ", status-len(r.status.String()))
		head := fmt.Sprintf("%s%-*s  %s%s  ", indent, class, humanize.Line(r.class), t.colored(r.status, r.status.String()), padding)
		t.hanging(head, left, r.text)
	}
}

// notJudged names the properties that say nothing about this lock or this run.
func (t *terminal) notJudged(properties []lin.Property) {
	var unpromised, unseen []string
	for _, p := range properties {
		switch {
		case p.Verdict != lin.NotApplicable || p.Informational:
		case !p.Promised():
			unpromised = append(unpromised, p.Name)
		default:
			unseen = append(unseen, p.Name)
		}
	}
	if len(unpromised) > 0 {
		t.list("not promised", unpromised)
	}
	if len(unseen) > 0 {
		t.list("not checked", unseen)
	}
}

// list writes items after a label, and breaks lines between items alone.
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

// sawAnswers reports whether it is known how many requests had no answer. A recorded history does not say, and
// clients that are programs speak to the server by themselves.
func (v *view) sawAnswers() bool {
	return v.counters.StoreOps > 0 && !v.processes && !strings.HasPrefix(v.backend, "sim:")
}

// covered are the counts without which an ok would mean little.
func covered(v *view) []string {
	c := v.coverage
	words := []string{
		humanize.Counted(int64(c.Grants), "grant"), humanize.Counted(int64(c.Contended), "contended acquire"),
		humanize.Counted(int64(c.Takeovers), "takeover"), humanize.Counted(int64(c.Expired), "expired lease"),
		humanize.Counted(int64(c.Lost), "lost lease"),
	}
	if v.sawAnswers() {
		words = append(words, humanize.Counted(v.counters.Indefinite, "unanswered request"))
	}
	return words
}

// next says where to look, and how to run a failure again.
func (t *terminal) next(v *view) {
	t.line("")
	if len(v.failures) > 1 && len(v.mechanisms) == 0 {
		first, all, word := v.failures[0], v.failed, "also failed"
		if first.Verdict == lin.Unknown {
			all, word = v.undecided, "also unknown"
		}
		var seeds []string
		for _, f := range v.failures[1:] {
			if f.Verdict == first.Verdict {
				seeds = append(seeds, strconv.FormatUint(f.Seed, 10))
			}
		}
		if more := all - 1 - len(seeds); more > 0 {
			seeds = append(seeds, humanize.Count(int64(more))+" more")
		}
		if len(seeds) > 0 {
			t.list(word, seeds)
		}
	}
	if v.page != "" {
		t.pasted("report", v.page)
	}
	if len(v.failures) > 0 && v.failures[0].Replay != "" {
		t.pasted("replay", v.failures[0].Replay)
	}
}
