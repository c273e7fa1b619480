package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// A report is the content of results/mutation.json.
type report struct {
	Schema    string          `json:"schema"`
	Commit    string          `json:"commit"` // of the latest run
	KnownBugs []knownBugRow   `json:"hand_made"`
	Targets   []*targetReport `json:"parts"`
	// Unexplained counts survivors without an explanation. Stale lists entries of
	// explained.txt that match no mutant, or one that was caught.
	Unexplained int      `json:"unexplained"`
	Stale       []string `json:"stale,omitempty"`
}

type targetReport struct {
	Name   string `json:"name"`
	Commit string `json:"commit"`
	Seeds  int    `json:"seeds"`
	// SweepOnly means that no test was run.
	SweepOnly bool       `json:"sweep_only,omitempty"`
	Made      int        `json:"made"`
	Dropped   int        `json:"do_not_compile"`
	Run       int        `json:"run"`
	OneIn     int        `json:"one_in"`
	Total     score      `json:"total"`
	Files     []score    `json:"files"`
	Mutants   []*outcome `json:"mutants"`

	names []string // keys of all mutants, sampled or not
}

// score counts the mutants of a file, or of all.
type score struct {
	File       string `json:"file"`
	Run        int    `json:"run"`
	Equivalent int    `json:"equivalent"`
	// Reached counts the non-equivalent mutants that affected a sweep.
	Reached int `json:"reached"`
	// Sampled counts those swept regardless of the tests' result. Of these, Violated
	// violated a property, and Aborted made the sweep fail, hang or end without a verdict.
	// Hung and Panicked are parts of Aborted.
	Sampled  int `json:"sampled"`
	Violated int `json:"violated"`
	Aborted  int `json:"aborted"`
	Hung     int `json:"hung"`
	Panicked int `json:"panicked"`
	Caught   int `json:"caught"`
	Accepted int `json:"accepted"`
}

func (s *score) nonEquivalent() int { return s.Run - s.Equivalent }

func (r *report) add(p target, f *targetResult) {
	r.Schema = "lockproof.mutation/v2"
	r.Targets = append(r.Targets, &targetReport{
		Name: p.name, Commit: r.Commit, Seeds: p.seeds, SweepOnly: p.sweepOnly, Made: f.made, Dropped: f.dropped, Run: len(f.outcomes), OneIn: p.oneIn,
		Mutants: f.outcomes, names: f.names,
	})
}

// explain attaches explanations to survivors and computes the scores.
func (r *report) explain(all []*explanation) {
	files := map[string]bool{}
	for _, p := range r.Targets {
		for _, o := range p.Mutants {
			files[o.File] = files[o.File] || !p.SweepOnly
			for _, e := range all {
				if !matches(e.pattern, o.Key) {
					continue
				}
				e.used++
				o.Class, o.Reason = e.class, e.reason
				if o.caught() && !strings.Contains(e.pattern, "[...]") {
					r.Stale = append(r.Stale, fmt.Sprintf("line %d: %s: is caught (%s%s)", e.line, e.pattern, o.Simulator, o.Test))
				}
				break
			}
			if o.caught() {
				o.Class, o.Reason = "", ""
			} else if o.Class == "" && !p.SweepOnly {
				r.Unexplained++
			}
		}
		p.count()
	}
	for _, e := range all {
		if e.used == 0 && r.obsolete(e, files) {
			r.Stale = append(r.Stale, fmt.Sprintf("line %d: %s: there is no such mutant", e.line, e.pattern))
		}
	}
}

// obsolete reports whether e matches no mutant although its file was mutated.
func (r *report) obsolete(e *explanation, files map[string]bool) bool {
	file, _, _ := strings.Cut(e.pattern, " ")
	return files[file] && !slices.ContainsFunc(r.Targets, func(p *targetReport) bool {
		return slices.ContainsFunc(p.names, func(name string) bool { return matches(e.pattern, name) })
	})
}

func (p *targetReport) count() {
	byFile := map[string]*score{}
	p.Total = score{File: "all"}
	for _, o := range p.Mutants {
		s := byFile[o.File]
		if s == nil {
			s = &score{File: o.File}
			byFile[o.File] = s
		}
		for _, s := range []*score{s, &p.Total} {
			s.count(o)
		}
	}
	for _, s := range byFile {
		p.Files = append(p.Files, *s)
	}
	slices.SortFunc(p.Files, func(a, b score) int { return cmp.Compare(a.File, b.File) })
}

func (s *score) count(o *outcome) {
	s.Run++
	if o.Class == equivalent {
		s.Equivalent++
		return
	}
	if o.Reached > 0 {
		s.Reached++
	}
	if o.Sampled {
		s.Sampled++
		if strings.HasPrefix(o.Simulator, "violation:") {
			s.Violated++
		} else if o.Simulator != "" {
			s.Aborted++
		}
		if strings.HasPrefix(o.Simulator, "hang:") {
			s.Hung++
		} else if strings.HasPrefix(o.Simulator, "panic:") {
			s.Panicked++
		}
	}
	switch {
	case o.caught():
		s.Caught++
	case o.Class == accepted:
		s.Accepted++
	}
}

func percent(n, of int) string {
	if of == 0 {
		return "-"
	}
	return fmt.Sprintf("%d %%", n*100/of)
}

// print writes a summary.
func (r *report) print(w io.Writer) {
	for _, p := range r.Targets {
		t := p.Total
		fmt.Fprintf(w, "%s: %d of %d mutants run, %d equivalent; caught %s", p.Name, p.Run, p.Made, t.Equivalent, percent(t.Caught, t.nonEquivalent()))
		if t.Sampled > 0 {
			fmt.Fprintf(w, "; %d of %d swept (%s) violate a property, %d hang, %d panic",
				t.Violated, t.Sampled, percent(t.Violated, t.Sampled), t.Hung, t.Panicked)
		}
		fmt.Fprintln(w)
		for _, o := range p.Mutants {
			if !o.caught() && o.Class == "" {
				fmt.Fprintf(w, "  survived: %s:%d %s: %s => %s%s\n", o.File, o.Line, o.Func, o.Was, orDeleted(o.Now), p.sweepNote(o))
			}
		}
	}
	for _, s := range r.Stale {
		fmt.Fprintf(w, "explained.txt %s\n", s)
	}
}

func orDeleted(now string) string {
	if now == "" {
		return "(deleted)"
	}
	return now
}

// sweepNote describes a survivor's effect on the sweep.
func (p *targetReport) sweepNote(o *outcome) string {
	switch {
	case p.Seeds == 0:
		return ""
	case o.Reached == 0:
		return " [never reached]"
	case o.Differs:
		return fmt.Sprintf(" [reached in %d seeds, other traces]", o.Reached)
	}
	return fmt.Sprintf(" [reached in %d seeds, same traces]", o.Reached)
}

// mergePrevious adds the targets that were not run from the previous report in dir.
func (r *report) mergePrevious(dir string) error {
	text, err := os.ReadFile(filepath.Join(dir, resultFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var last report
	if err := json.Unmarshal(text, &last); err != nil {
		return fmt.Errorf("%s of an earlier run: %w", resultFile, err)
	}
	if last.Schema != r.Schema {
		return nil // its scores mean something else
	}
	for _, p := range last.Targets {
		if !slices.ContainsFunc(r.Targets, func(now *targetReport) bool { return now.Name == p.Name }) {
			r.Targets = append(r.Targets, p)
		}
	}
	slices.SortFunc(r.Targets, func(a, b *targetReport) int {
		return cmp.Compare(slices.Index(targetNames(), a.Name), slices.Index(targetNames(), b.Name))
	})
	return nil
}

const resultFile = "mutation.json"

func (r *report) write(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := r.mergePrevious(dir); err != nil {
		return err
	}
	text, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(dir, resultFile), append(text, '\n'), 0o644); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "mutation.md"), []byte(r.markdown()), 0o644)
}
