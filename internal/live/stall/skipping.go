package stall

// This file measures stalls for probes whose idle time is skipped; see package faketime. The process that plays such a
// probe cannot watch itself, because its ticks would keep the clock from skipping. So its parent watches it in real
// time, with WatchAll, and passes on what Delays returns.

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/live/faketime"
)

// WatchAll measures how long some processes wait for a CPU. The function returns their present IDs.
func (w *Monitor) WatchAll(processes func() []int) {
	all := &Process{monitor: w, members: map[int]*threads{}}
	all.setMembers(processes())
	remove := w.addSource(all.sample)
	w.tasks.Go(func() {
		defer all.closeMembers()
		defer remove()
		for {
			select {
			case <-time.After(processTick):
				all.sample()
				all.setMembers(processes())
			case <-w.closed:
				return
			}
		}
	})
}

// setMembers begins to measure the processes with the given IDs, and stops measuring all others.
func (p *Process) setMembers(ids []int) {
	p.addMembers(ids)
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, t := range p.members {
		if !slices.Contains(ids, id) {
			t.close()
			delete(p.members, id)
		}
	}
}

// Delays is like Result, with times of the wall clock.
func (w *Monitor) Delays() faketime.Delays {
	stalls, lateness := w.Result()
	d := faketime.Delays{Lateness: lateness}
	for _, s := range stalls {
		d.Stalls = append(d.Stalls, faketime.Span{From: w.origin.Add(s.From), To: w.origin.Add(s.To)})
	}
	return d
}

// copyObserved records the delays that the parent of this process has measured.
func (w *Monitor) copyObserved() {
	d := faketime.ObservedDelays()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lateness = max(w.lateness, d.Lateness)
	for _, s := range d.Stalls {
		if s.To.After(w.origin) {
			w.stalls = append(w.stalls, history.Stall{From: max(0, s.From.Sub(w.origin)), To: s.To.Sub(w.origin)})
		}
	}
}

// observedStarving reports whether the parent of this process has lately measured a stall.
func observedStarving() bool {
	stalls := faketime.ObservedDelays().Stalls
	return len(stalls) > 0 && time.Since(stalls[len(stalls)-1].To) < starvedFor
}
