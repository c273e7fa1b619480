package main

import (
	"fmt"
	"strings"
)

// markdown renders results/mutation.md.
func (r *report) markdown() string {
	var b strings.Builder
	b.WriteString("# Mutation testing\n\nMade by `make mutants` (`tools/mutate`). A mutant is the source with one small bug in it. It is caught if a\n" +
		"test of its package fails, or if a simulated sweep finds a violation, fails or hangs. A changed golden run or trace hash does not\n" +
		"count: it shows that something changed, not that it is wrong. Statements on a mutex are not mutated.\n\n" +
		"Percentages leave out the mutants listed as equivalent, and count the accepted ones as not caught. Tests are written with the\n" +
		"survivors of earlier runs in view, so a score describes these kinds of mutants, not unseen bugs.\n" +
		"[README.md](README.md) says how the sample was used.\n")
	r.writeKnownBugs(&b)
	for _, p := range r.Targets {
		p.markdown(&b)
	}
	return b.String()
}

func (r *report) writeKnownBugs(b *strings.Builder) {
	caught := 0
	for _, row := range r.KnownBugs {
		if row.After > 0 {
			caught++
		}
	}
	fmt.Fprintf(b, "\n## Locks that are broken on purpose\n\n%d of %d are caught by the property that they break.\n\n"+
		"| lock | what it does | breaks | caught after seeds |\n| --- | --- | --- | --- |\n", caught, len(r.KnownBugs))
	for _, row := range r.KnownBugs {
		after := fmt.Sprint(row.After)
		if row.After == 0 {
			after = "**not caught**"
		}
		fmt.Fprintf(b, "| %s | %s | %s | %s |\n", row.Name, strings.TrimPrefix(row.Summary, "mutant: "), row.Breaks, after)
	}
}

func (p *targetReport) markdown(b *strings.Builder) {
	fmt.Fprintf(b, "\n## %s\n\n%d mutants of commit %s compile; %d were run", p.Name, p.Made, p.Commit, p.Run)
	if p.Run < p.Made {
		fmt.Fprintf(b, " (one in %d, chosen by a hash of its name)", p.OneIn)
	}
	b.WriteString(".\n")
	if p.SweepOnly {
		fmt.Fprintf(b, "No test was run. Each was swept with %d seeds.\n", p.Seeds)
	} else if p.Seeds > 0 {
		fmt.Fprintf(b, "Those that no test caught were swept with %d seeds.\n", p.Seeds)
	}
	if t := p.Total; t.Sampled > 0 {
		fmt.Fprintf(b, "\nThe simulator alone: of a sample of %d, **%d (%s) violated a property**, and %d more made the sweep fail or end without a verdict (%d hung, %d panicked).\n",
			t.Sampled, t.Violated, percent(t.Violated, t.Sampled), t.Aborted, t.Hung, t.Panicked)
	}
	b.WriteString("\n| file | run | equivalent | caught | accepted | unexplained |\n| --- | --: | --: | --: | --: | --: |\n")
	for _, s := range append(p.Files, p.Total) {
		fmt.Fprintf(b, "| %s | %d | %d | %d (%s) | %d | %d |\n", s.File, s.Run, s.Equivalent,
			s.Caught, percent(s.Caught, s.nonEquivalent()), s.Accepted, s.nonEquivalent()-s.Caught-s.Accepted)
	}
	p.survivors(b)
}

func (p *targetReport) survivors(b *strings.Builder) {
	for _, class := range []struct{ name, title string }{
		{"", "Survived, not explained"}, {accepted, "Survived, and why that is accepted"}, {equivalent, "Equivalent, and why"},
	} {
		first := true
		for _, o := range p.Mutants {
			if o.caught() || o.Class != class.name {
				continue
			}
			if first {
				fmt.Fprintf(b, "\n### %s\n\n", class.title)
				first = false
			}
			fmt.Fprintf(b, "- %s:%d %s: `%s` becomes `%s`%s", o.File, o.Line, o.Func, o.Was, orDeleted(o.Now), p.sweepNote(o))
			if o.Reason != "" {
				fmt.Fprintf(b, ". %s", o.Reason)
			}
			b.WriteString("\n")
		}
	}
}
