package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"
)

// A realBug is a bug of a library, with a version that has it and one that does not. Fixed is zero if there
// is none.
type realBug struct {
	ID            string
	Library       library
	Broken, Fixed version
	Summary       string
	Reports       []string // URLs; none if the bug has not been reported
	// Want has a pattern for the kind of each finding that is this bug. It is empty if the probes miss it.
	// The findings must be violations, or with Warning at least warnings.
	Want    []string
	Warning bool
	// Only has values of --only that show it, and TTL is as in lock.
	Only []string
	TTL  string
	// Others explains other findings, by kind, from the library's source.
	Others map[string]string
}

// A caseResult has the probes of both versions of a real bug. They are nil if err is not.
type caseResult struct {
	realBug
	inBroken, inFixed *probeResult
	err               error
}

// runCases probes the cases with the given IDs, and prints their page. It also writes it to out, unless
// that is empty. If quick is set, the broken versions too get only the probes that show their bugs.
func (w *workspace) runCases(ctx context.Context, ids []string, out string, quick bool) error {
	selected, err := choose(allCases(), ids, func(b realBug) string { return b.ID })
	if err != nil {
		return err
	}
	var results []caseResult
	var problems []error
	for _, b := range selected {
		r := w.runCase(ctx, b, quick)
		if ctx.Err() != nil {
			return errors.New("interrupted")
		}
		results = append(results, r)
		problems = append(problems, r.check())
	}
	page := casesPage(results, w.stamp(), quick)
	fmt.Print(page)
	if out != "" {
		problems = append(problems, os.WriteFile(out, []byte(page), 0o644))
	}
	return errors.Join(problems...)
}

// locks returns the broken version, and the fixed one if there is one.
func (b realBug) locks() []lock {
	versions := []lock{{ID: b.ID + "-broken", Library: b.Library, Version: b.Broken, TTL: b.TTL}}
	if b.Fixed.Number != "" {
		versions = append(versions, lock{ID: b.ID + "-fixed", Library: b.Library, Version: b.Fixed, TTL: b.TTL, Only: b.Only})
	}
	return versions
}

// runCase probes both versions. A run without a verdict is an error, since the absence of a finding
// would mean nothing.
func (w *workspace) runCase(ctx context.Context, b realBug, quick bool) caseResult {
	runs := [2]*probeResult{1: {}} // a version that does not exist has no findings
	for i, l := range b.locks() {
		if quick {
			l.Only = b.Only
		}
		p, err := w.probe(ctx, l)
		if err == nil {
			err = p.undecided()
		}
		if err != nil {
			return caseResult{realBug: b, err: fmt.Errorf("%s: %w", l.ID, err)}
		}
		runs[i] = p
	}
	return caseResult{realBug: b, inBroken: runs[0], inFixed: runs[1]}
}

// undecided returns an error if the run has no verdict.
func (p *probeResult) undecided() error {
	if p.Verdict == "ok" || p.Verdict == "violation" {
		return nil
	}
	return errors.New("no verdict: " + p.Message)
}

// counts reports whether a finding is grave enough to be the bug.
func (b realBug) counts(f finding) bool {
	return f.violates() || f.Warning && b.Warning
}

// check returns an error unless the broken version has every expected finding, and the fixed one none.
func (r caseResult) check() error {
	if r.err != nil {
		return r.err
	}
	var problems []error
	for _, id := range r.Want {
		shows := func(f finding) bool { return r.counts(f) && f.has(id) }
		if !slices.ContainsFunc(r.inBroken.Findings, shows) {
			problems = append(problems, fmt.Errorf("%s: %w: %s is not in the broken version", r.ID, errUnexpected, id))
		}
		if slices.ContainsFunc(r.inFixed.Findings, shows) {
			problems = append(problems, fmt.Errorf("%s: %w: %s is in the fixed version", r.ID, errUnexpected, id))
		}
	}
	return errors.Join(problems...)
}

const casesHeader = `# Reported bugs in real lock libraries

%s wrote this on %s at commit %s, on %d cores. Each version is installed from its registry and
probed once through an [adapter](../adapters/libraries) that declares no promises. %s
The probes were developed until they found these bugs, so this is a regression test, and does not predict what they find in another library.

| case | library | broken | fixed | seconds | result |
| --- | --- | --- | --- | --- | --- |
`

// casesPage returns the results as Markdown.
func casesPage(results []caseResult, s stamp, quick bool) string {
	var table, sections strings.Builder
	command, scope := "`go run ./tools/scorecard -real-bugs`", "The broken version gets all probes, and the fixed one those that show the bug."
	if quick {
		command, scope = "`go run ./tools/scorecard -real-bugs -quick`", "Both get only those of the default probes that show the bug."
	}
	fmt.Fprintf(&table, casesHeader, command, s.Date, s.Commit, runtime.NumCPU(), scope)
	for _, r := range results {
		fmt.Fprintf(&table, "| %s | %s | %s | %s | ", r.ID, r.Library.Adapter, r.Broken, cmp.Or(r.Fixed.String(), "none"))
		if r.err != nil {
			table.WriteString("| **not run** |\n")
			continue
		}
		verdict := "found in the broken version alone"
		switch {
		case len(r.Want) == 0:
			verdict = "**missed**"
		case r.check() != nil:
			verdict = "**not as expected**"
		case r.Fixed.Number == "":
			verdict = "found"
		}
		fmt.Fprintf(&table, "%.0f | %s |\n", r.inBroken.Seconds, verdict)
		r.writeSection(&sections)
	}
	return table.String() + sections.String()
}

// writeSection describes a case, with all findings of both versions and what was not tested.
func (r caseResult) writeSection(b *strings.Builder) {
	fmt.Fprintf(b, "\n## %s: %s (%s), backend %s\n\n", r.ID, r.Library.Name, r.Library.Registry.name, r.Library.Backend)
	fmt.Fprintln(b, r.Summary)
	if len(r.Reports) > 0 {
		fmt.Fprintf(b, "\nReported in <%s>.\n", strings.Join(r.Reports, "> and <"))
	}
	flags := "--only " + strings.Join(r.Only, " --only ")
	if r.TTL != "" {
		flags += " --ttl " + r.TTL
	}
	fmt.Fprintf(b, "\nShown by `%s`.\n", flags)
	fmt.Fprintf(b, "\n| finding | probe in %s | probe in %s | cause |\n| --- | --- | --- | --- |\n", r.Broken, cmp.Or(r.Fixed.String(), "no fixed version"))
	var listed []string
	for _, f := range slices.Concat(r.inBroken.Findings, r.inFixed.Findings) {
		for i, kind := range f.kinds() {
			if slices.Contains(listed, kind) {
				continue
			}
			listed = append(listed, kind)
			cause, title := cmp.Or(r.Others[kind], "not examined"), f.Title
			if r.counts(f) && slices.ContainsFunc(r.Want, func(pattern string) bool { return matches(pattern, kind) }) {
				cause = "**the bug of this case**"
			} else if f.Limitation && r.Others[kind] == "" {
				cause = "[by design](../docs/guides/probe.md#results)"
			}
			if i > 0 {
				title = "part of the finding above"
			}
			inFixed := "-"
			if r.Fixed.Number != "" {
				inFixed = r.inFixed.foundBy(kind)
			}
			fmt.Fprintf(b, "| `%s`: %s | %s | %s | %s |\n", kind, title, r.inBroken.foundBy(kind), inFixed, cause)
		}
	}
	var untested []string
	for _, n := range slices.Concat(r.inBroken.NotTested, r.inFixed.NotTested) {
		untested = append(untested, n.What)
	}
	slices.Sort(untested)
	if len(untested) > 0 {
		fmt.Fprintf(b, "\nNot tested: %s.\n", strings.Join(slices.Compact(untested), "; "))
	}
}

// foundBy names the probe that showed a finding, for a table.
func (p *probeResult) foundBy(kind string) string {
	i := slices.IndexFunc(p.Findings, func(f finding) bool { return slices.Contains(f.kinds(), kind) })
	if i < 0 {
		return "not found"
	}
	f := p.Findings[i]
	switch {
	case f.Unconfirmed:
		return "`" + f.Probe + "` (unconfirmed)"
	case f.Warning:
		return "`" + f.Probe + "` (warning)"
	case f.Limitation:
		return "`" + f.Probe + "` (limitation)"
	}
	return "`" + f.Probe + "`"
}

// has reports whether a pattern matches one of the kinds of f.
func (f finding) has(pattern string) bool {
	return slices.ContainsFunc(f.kinds(), func(kind string) bool { return matches(pattern, kind) })
}

// matches reports whether a regular expression matches all of a kind. Findings are named after their shortest
// script, so a pattern should name only the calls that a bug needs.
func matches(pattern, kind string) bool {
	return regexp.MustCompile("^(?:" + pattern + ")$").MatchString(kind)
}
