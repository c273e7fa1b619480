package probe

import (
	"context"
	"slices"

	"github.com/lockproof/lockproof/harness"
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

// A job is one run of a probe.
type job struct {
	// order is its place in the queue, for slices.Compare.
	order []int
	// At most limit jobs of its lane run side by side.
	lane  lane
	limit int
	// retries counts the earlier runs that decided nothing. Each halves the number of jobs that it may run beside.
	retries int
	// blocks keeps the jobs behind it from starting first.
	blocks bool
	// avoidsOverload keeps it from starting during an overload.
	avoidsOverload bool
	// wanted, if set, is asked just before the job starts, and may drop it.
	wanted func() bool
	// play runs on a goroutine of its own. done gets its results on the queue's goroutine.
	play func(context.Context) (*harness.Result, error)
	done func(*harness.Result, error) error
}

// A completion has the results of a job.
type completion struct {
	*job
	result *harness.Result
	err    error
}

// A queue runs jobs side by side, as many as the host can take. It is not safe for concurrent use.
type queue struct {
	window window
	// inOrder makes jobs complete in the order of their start, so that a simulation always has the same result.
	inOrder bool

	waiting []*job // sorted by order
	running [lanes]int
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
	for i := 0; i < len(q.waiting) && q.window.hasRoom() && ctx.Err() == nil; {
		j := q.waiting[i]
		if !q.admits(j) {
			if j.blocks {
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
	q.running[c.lane]--
	defer q.window.leave(c.result)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return c.done(c.result, c.err)
}

// admits reports whether j may run beside the running jobs.
func (q *queue) admits(j *job) bool {
	all := len(q.completions)
	switch {
	case q.running[j.lane] >= j.limit, j.avoidsOverload && q.window.overloaded():
		return false
	case j.retries > 0 && all >= max(1, j.limit>>j.retries):
		return false
	case j.lane == aloneLane:
		return q.running[aloneLane] == all
	}
	return q.running[aloneLane] == 0
}

func (q *queue) start(ctx context.Context, j *job) {
	var completed chan completion
	if q.inOrder || len(q.completions) == 0 {
		completed = make(chan completion)
	} else {
		completed = q.completions[0]
	}
	q.completions = append(q.completions, completed)
	q.running[j.lane]++
	q.window.enter()
	go func() {
		r, err := j.play(ctx)
		completed <- completion{j, r, err}
	}()
}

// clear drops the waiting jobs, waits for the running ones, and ignores their results.
func (q *queue) clear() {
	for _, completed := range q.completions {
		<-completed
		q.window.leave(nil)
	}
	q.waiting, q.completions, q.running = nil, nil, [lanes]int{}
}
