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

// report is results/mutation.json; mutation.md says the same for people.
type report struct {
	Schema   string        `json:"schema"`
	Commit   string        `json:"commit"` // of what was run last
	HandMade []handMadeRow `json:"hand_made"`
	Parts    []*partReport `json:"parts"`
	// Unexplained survivors; Stale are entries of explained.txt that match no
	// mutant any more, or one that is caught though it is called equivalent.
	Unexplained int      `json:"unexplained"`
	Stale       []string `json:"stale,omitempty"`
}

type partReport struct {
	Name    string     `json:"name"`
	Commit  string     `json:"commit"`
	Seeds   int        `json:"seeds"`
	Made    int        `json:"made"`
	Dropped int        `json:"do_not_compile"`
	Run     int        `json:"run"`
	OneIn   int        `json:"one_in"`
	Total   score      `json:"total"`
	Files   []score    `json:"files"`
	Mutants []*outcome `json:"mutants"`

	names []string // of all mutants, also of those that were not run
}

// score counts the mutants of a file, or of all.
type score struct {
	File       string `json:"file"`
	Run        int    `json:"run"`
	Equivalent int    `json:"equivalent"`
	// Reached are those of the others that made a difference to some value in a
	// sweep; only they can be caught by it.
	Reached int `json:"reached"`
	// Sampled are those that were swept whatever else had caught them. Of these, Violated
	// violated a property, and Aborted made the sweep fail, hang or end without a verdict.
	Sampled  int `json:"sampled"`
	Violated int `json:"violated"`
	Aborted  int `json:"aborted"`
	Caught   int `json:"caught"`
	Accepted int `json:"accepted"`
}

func (s *score) real() int { return s.Run - s.Equivalent }

func (r *report) add(p part, f *found) {
	r.Schema = "lockproof.mutation/v2"
	r.Parts = append(r.Parts, &partReport{
		Name: p.name, Commit: r.Commit, Seeds: p.seeds, Made: f.made, Dropped: f.dropped, Run: len(f.outcomes), OneIn: p.oneIn,
		Mutants: f.outcomes, names: f.names,
	})
}

// explain gives each mutant its reason and counts.
func (r *report) explain(all []*explanation) {
	files := map[string]bool{}
	for _, p := range r.Parts {
		for _, o := range p.Mutants {
			files[o.File] = true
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
			} else if o.Class == "" {
				r.Unexplained++
			}
		}
		p.count()
	}
	for _, e := range all {
		if e.used == 0 && r.gone(e, files) {
			r.Stale = append(r.Stale, fmt.Sprintf("line %d: %s: there is no such mutant", e.line, e.pattern))
		}
	}
}

// gone reports whether the mutant that e explains does not exist any more, though others of its
// file were run.
func (r *report) gone(e *explanation, files map[string]bool) bool {
	file, _, _ := strings.Cut(e.pattern, " ")
	return files[file] && !slices.ContainsFunc(r.Parts, func(p *partReport) bool {
		return slices.ContainsFunc(p.names, func(name string) bool { return matches(e.pattern, name) })
	})
}

func (p *partReport) count() {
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

// print says in a few lines how it went.
func (r *report) print(w io.Writer) {
	for _, p := range r.Parts {
		t := p.Total
		fmt.Fprintf(w, "%s: %d of %d mutants run, %d equivalent; caught %s", p.Name, p.Run, p.Made, t.Equivalent, percent(t.Caught, t.real()))
		if t.Sampled > 0 {
			fmt.Fprintf(w, "; %d of %d swept violate a property", t.Violated, t.Sampled)
		}
		fmt.Fprintln(w)
		for _, o := range p.Mutants {
			if !o.caught() && o.Class == "" {
				fmt.Fprintf(w, "  survived: %s:%d %s: %s => %s%s\n", o.File, o.Line, o.Func, o.Was, orDeleted(o.Now), p.course(o))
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

// course says how far a survivor came in the sweep.
func (p *partReport) course(o *outcome) string {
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

// keep adds the parts that were not run now from the last result in dir, in the order of all parts.
func (r *report) keep(dir string) error {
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
	for _, p := range last.Parts {
		if !slices.ContainsFunc(r.Parts, func(now *partReport) bool { return now.Name == p.Name }) {
			r.Parts = append(r.Parts, p)
		}
	}
	slices.SortFunc(r.Parts, func(a, b *partReport) int {
		return cmp.Compare(slices.Index(names(), a.Name), slices.Index(names(), b.Name))
	})
	return nil
}

const resultFile = "mutation.json"

func (r *report) write(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := r.keep(dir); err != nil {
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
