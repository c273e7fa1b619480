package replica

// This file tells the user early if a pattern matches nothing. The first run would otherwise wait for a
// minute, without a word, before it ends with a set-up error.

import (
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/internal/subjects"
)

const (
	// matchWithin is how long a pattern may match nothing before the user is told.
	matchWithin = 5 * time.Second
	// recentLines is how many of the last lines of output the user is shown.
	recentLines = 5
)

// A pattern is a regular expression of the user's, or stands for the URL that tasks call instead.
type pattern struct {
	flag, text string
	// matched reports whether the pattern has matched for a replica with the given state.
	matched func(State) bool
}

// patterns returns the application's patterns, in the order in which they can first match.
func (g *Group) patterns() []pattern {
	begun := func(s State) bool { return s.Units > 0 }
	ended := func(s State) bool { return s.Done > 0 }
	if g.app.Timed {
		return []pattern{{flag: subjects.WorkVariable, matched: begun}}
	}
	all := []pattern{{"--work", g.app.Work, begun}, {"--task", g.app.Task, begun}, {"--done", g.app.Done, ended}}
	return slices.DeleteFunc(all, func(p pattern) bool { return p.text == "" })
}

// watchPatterns calls the application's Unmatched for each pattern that is slow to match, until stop is
// called. It does so only in the first run, because later ones know that the patterns match.
func (g *Group) watchPatterns() (stop func()) {
	if !g.Measures() || g.app.Unmatched == nil {
		return func() {}
	}
	var stopped atomic.Bool
	join := g.d.Go(func() {
		for _, p := range g.patterns() {
			over := func() bool {
				matched := slices.ContainsFunc(g.replicas, func(r *Replica) bool { return p.matched(r.Status()) })
				return matched || stopped.Load() || g.d.Err() != nil
			}
			if !g.d.Await(matchWithin, over) {
				g.app.Unmatched(p.flag, g.recentOutput())
			}
			// No task can end before one has begun, so the time of the next pattern counts from this match.
			for !g.d.Until(FirstStartLimit, over) {
			}
		}
	})
	return func() {
		stopped.Store(true)
		g.d.Notify()
		join()
	}
}

// remember keeps a line of output for recentOutput. The output of the latest process would not do, because
// a job may just have started again.
func (j *journal) remember(line string) {
	if strings.TrimSpace(line) == "" {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.recent = append(j.recent[max(0, len(j.recent)+1-recentLines):], line)
}

// recentOutput returns the last lines that the replicas have printed, without secrets.
func (j *journal) recentOutput() (lines []string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, line := range j.recent {
		lines = append(lines, j.secrets.String(line))
	}
	return lines
}
