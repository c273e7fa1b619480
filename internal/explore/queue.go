package explore

// This file runs jobs side by side. Two things limit how many: the window (window.go), which follows
// the load of the host, and the lanes (workload.Lane), each of which has a limit of its own.

import (
	"context"
	"runtime"
	"slices"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/workload"
)

// A host decides which jobs may run side by side on this machine. It is not safe for concurrent use.
type host struct {
	window window
	// running counts the jobs in progress in each lane.
	running [workload.Lanes]int
}

func newHost() host { return host{window: newWindow(runtime.GOMAXPROCS(0), new(cpuMeter).load)} }

// admits reports whether a job with the assignment a may start beside the running jobs, if its lane
// takes limit jobs. It does not ask whether the window has room.
func (h *host) admits(a workload.Assignment, limit int) bool {
	all := h.window.open
	// A job in new processes is there to confirm a failure, which it cannot do during an overload.
	confirms := a.Placement == executor.Fresh
	switch {
	case h.running[a.Lane] >= limit, confirms && h.window.overloaded():
		return false
	case a.Retries > 0 && all >= max(1, limit>>a.Retries):
		return false
	case a.Lane == workload.AloneLane:
		return h.running[workload.AloneLane] == all
	}
	return h.running[workload.AloneLane] == 0
}

// enter counts a job of the lane l as running.
func (h *host) enter(l workload.Lane) {
	h.running[l]++
	h.window.enter()
}

// leave counts a job of the lane l as ended. r is the job's result, or nil if it has none.
func (h *host) leave(l workload.Lane, r *executor.Result) {
	h.running[l]--
	h.window.leave(r)
}

// A completion is a job that has ended, with its results.
type completion struct {
	*job
	report
}

// A queue runs jobs side by side, as many as the host can take. It is not safe for concurrent use.
type queue struct {
	host
	// remote, if set, plays the jobs. Only its capacity then limits them here, because each of its
	// workers applies the limits of its own host.
	remote Remote
	// inOrder makes jobs complete in the order of their start, so that a simulation always has the same result.
	inOrder bool

	// waiting has the jobs that have not started, sorted by their order.
	waiting []*job
	// completions has a channel for each running job, on which that job reports its end. Unless
	// inOrder is set, all are the same channel, so that the first job to end is received first.
	completions []chan completion
}

// push adds j to the waiting jobs.
func (q *queue) push(j *job) {
	i, _ := slices.BinarySearchFunc(q.waiting, j, func(a, b *job) int { return slices.Compare(a.order, b.order) })
	q.waiting = slices.Insert(q.waiting, i, j)
}

// hurry moves j to the front of the queue, if it is waiting.
func (q *queue) hurry(j *job) {
	if i := slices.Index(q.waiting, j); i >= 0 {
		q.waiting = slices.Delete(q.waiting, i, i+1)
		j.order = nil // sorts before any other order
		q.push(j)
	}
}

// step starts the waiting jobs for which there is room, waits for one job to end, and calls that
// job's done. It returns the error of done, or the cause of ctx if that has ended. It does not wait
// if no job is running.
func (q *queue) step(ctx context.Context) error {
	if q.remote != nil {
		q.window.size = float64(q.remote.Capacity())
	}
	for i := 0; i < len(q.waiting) && q.window.hasRoom() && ctx.Err() == nil; {
		j := q.waiting[i]
		if q.remote == nil && !q.admits(j.Assignment, j.limit) {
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
		// Let done see the overload of the worker's host. The deferred leave ends it.
		q.window.suspect = 1
	}
	if ctx.Err() != nil {
		q.endLate(c)
		return context.Cause(ctx)
	}
	return c.done(c.result, c.err)
}

// endLate passes the results of c to the function "late" of its job, if it has one. In a simulation
// (inOrder) it drops them instead. Which simulated runs had finished when the exploration ended is
// a matter of chance, and the summary must not depend on chance.
func (q *queue) endLate(c completion) {
	if c.late != nil && !q.inOrder {
		c.late(c.report)
	}
}

// start plays j on a new goroutine, which ends once step or clear has received its completion.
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

// clear drops the waiting jobs, and waits for the running ones. Their results go to endLate, and
// not to their function "done".
func (q *queue) clear() {
	for _, completed := range q.completions {
		q.endLate(<-completed)
		q.window.leave(nil)
	}
	q.waiting = nil
	q.completions = nil
	q.running = [workload.Lanes]int{}
}
