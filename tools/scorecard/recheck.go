package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// recheckRows runs, for each row with one of the given IDs, only the probes that have shown its confirmed
// bugs. It prints what they show now, and saves nothing.
func (w *workspace) recheckRows(ctx context.Context, ids []string) error {
	selected, err := choose(allLocks(), ids, func(l lock) string { return l.ID })
	if err != nil {
		return err
	}
	card, err := load(w.root, allLocks())
	if err != nil {
		return err
	}
	var problems []error
	for _, l := range selected {
		saved := card.row(l.ID)
		l.Only = saved.probesOfBugs()
		if len(l.Only) == 0 {
			continue
		}
		p, err := w.probe(ctx, l)
		if ctx.Err() != nil {
			return errors.New("interrupted")
		}
		if err != nil {
			problems = append(problems, fmt.Errorf("%s: %w", l.ID, err))
			continue
		}
		fmt.Printf("%s: %s\n", l.ID, p.Message)
		problems = append(problems, saved.stillShows(p))
	}
	return errors.Join(problems...)
}

// probesOfBugs returns the names of the probes that have shown the confirmed bugs of r.
func (r *row) probesOfBugs() (names []string) {
	for _, b := range r.Confirmed() {
		for _, f := range r.Violations(b) {
			names = append(names, f.Probe)
			for _, id := range f.Also { // the bug may be that of a failure which was grouped with f
				if b.shows(kindOf(id)) && probeIn(id) != "" {
					names = append(names, probeIn(id))
				}
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// stillShows returns an error for each confirmed bug of r that is not among the violations of p.
func (r *row) stillShows(p *probeResult) error {
	now := row{Probe: p}
	var problems []error
	for _, b := range r.Confirmed() {
		if len(now.Violations(b)) == 0 {
			problems = append(problems, fmt.Errorf("%s: %w: the probes no longer show %s", r.ID, errUnexpected, b.Report))
		}
	}
	return errors.Join(problems...)
}
