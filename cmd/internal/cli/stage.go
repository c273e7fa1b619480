package cli

import (
	"fmt"
	"sync"
	"time"

	"github.com/lockproof/lockproof/internal/humanize"
)

// Progress says what a [Stage] is doing, and what is known about its end. If nothing is, no time is promised.
type Progress struct {
	// What describes the work, as in "120 of 300 seeds".
	What string
	// Done of Total parts are finished. The time left follows from their pace.
	Done, Total int
	// More is set if further work follows those parts.
	More bool
	// End is when work of a known length will end.
	End time.Time
	// Deadline is when the work will be cut short.
	Deadline time.Time
}

// A Stage is a part of a command, which its Status shows with the time that it has taken and the time
// that is left. It is safe for concurrent use.
type Stage struct {
	name  string
	began time.Time
	end   func()

	mu       sync.Mutex
	progress Progress
	// The pace is that from the first count to the latest. The first need not be 0, as work may be resumed.
	first, latest count
}

// A count says how many parts were finished at some time.
type count struct {
	done int
	at   time.Time
}

// Begin shows a stage until its End is called. The name is one word, such as "simulating".
func (s *Status) Begin(name string, p Progress) *Stage {
	stage := &Stage{name: name, began: time.Now()}
	stage.Update(p)
	stage.end = s.Follow(stage.read)
	return stage
}

// End ends the stage.
func (s *Stage) End() { s.end() }

// Update replaces the progress. Another total, or a count that starts over, begins a new pace.
func (s *Stage) Update(p Progress) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := count{p.Done, time.Now()}
	switch {
	case p.Total != s.progress.Total || p.Done == 0 && s.latest.done > 0:
		s.first, s.latest = now, now
	case p.Done > s.latest.done: // the counts of several goroutines may come out of order
		s.latest = now
	}
	s.progress = p
}

func (s *Stage) read() Reading {
	s.mu.Lock()
	defer s.mu.Unlock()
	p, elapsed := s.progress, time.Since(s.began)
	times := fmt.Sprintf(" (%s)%s", elapsed.Truncate(time.Second), s.timeLeft())
	what := humanize.Shorten(Line(p.What), Width-1-humanize.Columns(s.name+": "+times))
	r := Reading{Stage: s.name, Detail: what + times, Done: p.Done, Total: p.Total}
	if !p.End.IsZero() {
		r.Done, r.Total = int(elapsed/time.Second), int(p.End.Sub(s.began)/time.Second)
	}
	return r
}

// timeLeft returns the end of the line, such as ", about 40s left". It is "" if the time is unknown, or has passed.
func (s *Stage) timeLeft() string {
	left, limit := time.Until(s.expectedEnd()), time.Until(s.progress.Deadline)
	switch {
	case limit > 0 && (left <= 0 || left > limit):
		return ", at most " + humanize.TimeLeft(limit) + " left"
	case left > 0 && s.progress.More:
		return ", at least " + humanize.TimeLeft(left) + " left"
	case left > 0:
		return ", about " + humanize.TimeLeft(left) + " left"
	}
	return ""
}

// expectedEnd returns the zero time if there is neither a known length nor a pace.
func (s *Stage) expectedEnd() time.Time {
	done := s.latest.done - s.first.done
	if done == 0 || !s.progress.End.IsZero() {
		return s.progress.End
	}
	pace := float64(s.latest.at.Sub(s.first.at)) / float64(done)
	return s.latest.at.Add(time.Duration(pace * float64(s.progress.Total-s.latest.done)))
}
