package explore

import (
	"context"
	"runtime"
	"slices"

	"github.com/lockproof/lockproof/internal/executor"
)

// A lane is a class of probes that need the same resource.
type lane int

// The lanes. Probes from longLane on are slow, and no finding waits for them.
const (
	mainLane    lane = iota
	processLane      // needs a process for its victim
	longLane         // lasts for many leases
	serverLane       // disturbs a server that only this lane uses
	aloneLane        // takes all CPU time, or disturbs the common server, so no other lane runs beside it
	lanes
)

// A host decides which jobs may run side by side on this machine. It is not safe for concurrent use.
type host struct {
	window  window
	running [lanes]int
}

func newHost() host { return host{window: newWindow(runtime.GOMAXPROCS(0), new(cpuMeter).load)} }

// admits reports whether a may run beside the running jobs, if its lane takes limit of them.
func (h *host) admits(a assignment, limit int) bool {
	all, confirms := h.window.open, a.Placement == executor.Fresh
	switch {
	case h.running[a.Lane] >= limit, confirms && h.window.overloaded():
		return false
	case a.Retries > 0 && all >= max(1, limit>>a.Retries):
		return false
	case a.Lane == aloneLane:
		return h.running[aloneLane] == all
	}
	return h.running[aloneLane] == 0
}

func (h *host) enter(l lane) {
	h.running[l]++
	h.window.enter()
}

// leave ends a job. r is nil if it has no result.
func (h *host) leave(l lane, r *executor.Result) {
	h.running[l]--
	h.window.leave(r)
}

// A completion has the results of a job.
type completion struct {
	*job
	report
}

// A queue runs jobs side by side, as many as the host can take. It is not safe for concurrent use.
type queue struct {
	host
	// remote, if set, takes the place of the host. Each of its workers has a host of its own.
	remote Remote
	// inOrder makes jobs complete in the order of their start, so that a simulation always has the same result.
	inOrder bool

	waiting []*job // sorted by order
	// completions has a channel for each running job. Unless inOrder is set, they are all the same.
	completions []chan completion
}

func (q *queue) push(j *job) {
	i, _ := slices.BinarySearchFunc(q.waiting, j, func(a, b *job) int { return slices.Compare(a.order, b.order) })
	q.waiting = slices.Insert(q.waiting, i, j)
}

// hurry moves j to the front of the queue, if it is waiting.
func (q *queue) hurry(j *job) {
	if i := slices.Index(q.waiting, j); i >= 0 {
		q.waiting, j.order = slices.Delete(q.waiting, i, i+1), nil
		q.push(j)
	}
}

// step starts the jobs that have room, and waits for one to complete.
func (q *queue) step(ctx context.Context) error {
	if q.remote != nil {
		q.window.size = float64(q.remote.Capacity())
	}
	for i := 0; i < len(q.waiting) && q.window.hasRoom() && ctx.Err() == nil; {
		j := q.waiting[i]
		if q.remote == nil && !q.admits(j.assignment, j.limit) {
			if j.Samples > 0 { // no other job may get ahead of a measurement
				break
			}
			i++
			continue
		}
		q.waiting = slices.Delete(q.waiting, i, i+1)
		if j.wanted == nil || j.wanted() {
			q.start(ctx, j)
		}
	}
	if len(q.completions) == 0 {
		return context.Cause(ctx)
	}
	c := <-q.completions[0]
	q.completions = q.completions[1:]
	defer q.leave(c.Lane, c.result)
	if c.overloaded {
		q.window.suspect = 1 // until it leaves
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return c.done(c.result, c.err)
}

func (q *queue) start(ctx context.Context, j *job) {
	var completed chan completion
	if q.inOrder || len(q.completions) == 0 {
		completed = make(chan completion)
	} else {
		completed = q.completions[0]
	}
	q.completions = append(q.completions, completed)
	q.enter(j.Lane)
	go func() { completed <- completion{j, j.play(ctx)} }()
}

// clear drops the waiting jobs, waits for the running ones, and ignores their results.
func (q *queue) clear() {
	for _, completed := range q.completions {
		<-completed
		q.window.leave(nil)
	}
	q.waiting, q.completions, q.running = nil, nil, [lanes]int{}
}
