package report

import (
	"fmt"
	"strings"

	"github.com/lockproof/lockproof/internal/humanize"
	lin "github.com/lockproof/lockproof/linearizability"
)

// Markdown returns the matrix as a document.
func (m *Matrix) Markdown() string {
	var b strings.Builder
	fmt.Fprintf(&b, "# Safety matrix\n\nMade by `locksim matrix`: each lock in the simulator under each choice of faults (`locksim list`), with %d seeds "+
		"from %d on. A lock is\njudged by what it promises. The published protocols are models, made from descriptions or from the source; they are not the libraries themselves.\n\n"+
		matrixWorkload+"\n\n"+
		"- **violation** (3): so many seeds broke a promise, or only a known race (`locksim repro`); the link is the smallest scenario that still does, "+
		"and the command that runs it is [below](#what-was-broken)\n"+
		"- ok (900; 70): no seed did, in so many chances to fail and so many takeovers; a rarer failure may exist\n"+
		"- masked: "+maskedMeans+"\n"+
		"- unknown: a checker gave up, or what matters did not happen\n- not promised, not checked: the lock does not claim it, or it had no chance to fail\n", m.Seeds, m.FirstSeed)
	for _, p := range m.parts() {
		fmt.Fprintf(&b, "\n## %s\n\n%s\n\n", p.title, p.about)
		m.table(&b, p)
	}
	m.broken(&b)
	return b.String()
}

// table writes a table, and below it the locks that promise nothing of it.
func (m *Matrix) table(b *strings.Builder, p matrixPart) {
	columns := m.columns(p)
	b.WriteString("| lock |")
	for _, i := range columns {
		b.WriteString(" " + m.Faults[i].title() + " |")
	}
	b.WriteString("\n| --- |" + strings.Repeat(" --- |", len(columns)) + "\n")
	var silent []string
	for _, l := range m.Locks {
		if !l.promises(p, columns) {
			silent = append(silent, l.Name)
			continue
		}
		b.WriteString("| " + l.Name + " |")
		for _, i := range columns {
			b.WriteString(" " + m.markdownCell(&l.Cells[i], p) + " |")
		}
		b.WriteString("\n")
	}
	if len(silent) > 0 {
		fmt.Fprintf(b, "\nNot promised, or nothing to check: %s.\n", strings.Join(silent, ", "))
	}
}

func (m *Matrix) markdownCell(c *MatrixCell, part matrixPart) string {
	p := c.of(part)
	switch {
	case p.Masked:
	case p.Verdict == lin.Violation && p.Small != nil:
		return fmt.Sprintf("[**%s**](%s) (%s)", p.Verdict, p.Small.File, p.failures())
	case p.Verdict == lin.Violation:
		return fmt.Sprintf("**%s** (%s)", p.Verdict, p.failures())
	case p.Verdict == lin.OK && c.Coverage != nil:
		return fmt.Sprintf("%s (%s; %s)", p.Verdict, humanize.Count(int64(p.Checked)), humanize.Count(int64(c.Coverage.Takeovers)))
	}
	return p.word()
}

// broken lists the violations, with the command that repeats each.
func (m *Matrix) broken(b *strings.Builder) {
	b.WriteString("\n## What was broken\n")
	for _, l := range m.Locks {
		rows := ""
		for i, c := range l.Cells {
			for _, p := range c.Properties {
				if p.Verdict != lin.Violation || p.Masked {
					continue
				}
				small, command := "", p.Replay
				if p.Small != nil {
					small, command = fmt.Sprintf("[%s](%s)", p.Small.words(), p.Small.File), p.Small.Replay
				}
				rows += fmt.Sprintf("| %s | %s | %s | %s | %#q |\n", m.Faults[i].title(), p.Name, p.failures(), small, command)
			}
		}
		if rows != "" {
			fmt.Fprintf(b, "\n### %s\n\n%s. Source: %s.\n\n| faults | property | seeds | smallest scenario | run again |\n| --- | --- | --: | --- | --- |\n%s",
				l.Name, l.Summary, l.origin(), rows)
		}
	}
}
