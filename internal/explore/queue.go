package explore

// This file runs jobs side by side. It starts them in the order of the queue, whenever the limiter has
// room for one.

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/lockproof/lockproof/internal/explore/limiter"
)

// A completion is a job that has ended, with its results.
type completion struct {
	*job
	report
}

// A queue runs jobs side by side, as many as the host can take. It is not safe for concurrent use.
type queue struct {
	// share admits the jobs that are played on this host. It is nil if width is set.
	share *limiter.Share
	// width, if set, returns how many jobs may run side by side, and nothing else limits them. It is for
	// simulations, and for a Remote, each of whose workers has a limiter of its own.
	width func() int
	// inOrder makes jobs complete in the order of their start, so that a simulation always has the same result.
	inOrder bool

	// waiting has the jobs that have not started, sorted by their order.
	waiting []*job
	// completions has a channel for each running job, on which that job reports its end. Unless
	// inOrder is set, all are the same channel, so that the first job to end is received first.
	completions []chan completion
	// overloaded is set while done or doneLate is called for a job during which the host
	// was overloaded.
	overloaded bool
}

// push adds j to the waiting jobs.
func (q *queue) push(j *job) {
	i, _ := slices.BinarySearchFunc(q.waiting, j, func(a, b *job) int { return slices.Compare(a.order, b.order) })
	q.waiting = slices.Insert(q.waiting, i, j)
}

// remove takes j out of the queue, and reports whether j was waiting there.
func (q *queue) remove(j *job) bool {
	i := slices.Index(q.waiting, j)
	if i >= 0 {
		q.waiting = slices.Delete(q.waiting, i, i+1)
	}
	return i >= 0
}

// hurry moves j to the front of the queue, if it is waiting. Only the measurements stay ahead of it.
func (q *queue) hurry(j *job) {
	if q.remove(j) {
		j.order = []int{confirmations} // sorts before any longer order
		q.push(j)
	}
}

// busy reports whether a job is running or waiting.
func (q *queue) busy() bool { return len(q.completions) > 0 || len(q.waiting) > 0 }

// step starts the waiting jobs as room for them appears, until one job ends. It then calls that job's
// done. It returns the error of done, or the cause of ctx if that has ended. It does not wait if no job
// is running or waiting.
func (q *queue) step(ctx context.Context) error {
	c, ok := q.next(ctx)
	if !ok {
		return context.Cause(ctx)
	}
	q.overloaded = c.overloaded
	defer func() { q.overloaded = false }()
	if ctx.Err() != nil {
		q.endLate(c)
		return context.Cause(ctx)
	}
	return c.done(c.report)
}

// next starts jobs until one ends, and returns its completion. ok is false if no job is running, and
// none is left to start.
func (q *queue) next(ctx context.Context) (c completion, ok bool) {
	// Room may appear at any time, and not only when one of our jobs ends.
	var poll <-chan time.Time
	if q.share != nil {
		defer q.share.Withdraw()
		poll = time.Tick(limiter.Poll)
	}
	for {
		q.startJobs(ctx)
		var completed chan completion
		if len(q.completions) > 0 {
			completed = q.completions[0]
		} else if len(q.waiting) == 0 || ctx.Err() != nil {
			return completion{}, false
		}
		select {
		case c = <-completed:
			q.completions = q.completions[1:]
			return c, true
		case <-poll:
			q.share.Observe()
		}
	}
}

// startJobs starts the waiting jobs for which there is room now, from the front of the queue. It passes
// over a job only if that job cannot run beside those in progress. It never passes over a sample, which
// might otherwise wait for the whole plan.
func (q *queue) startJobs(ctx context.Context) {
	for i := 0; i < len(q.waiting) && ctx.Err() == nil; {
		j := q.waiting[i]
		place, err := q.admit(j)
		if errors.Is(err, limiter.ErrExcluded) && !j.Sample {
			i++
			continue
		}
		if err != nil {
			return
		}
		q.waiting = slices.Delete(q.waiting, i, i+1)
		if j.wanted == nil || j.wanted() {
			q.start(ctx, j, place)
		} else if place != nil {
			place.Cancel()
		}
	}
}

// admit is like limiter.Share.Admit. The place is nil if q has no share.
func (q *queue) admit(j *job) (*limiter.Place, error) {
	if q.share != nil {
		return q.share.Admit(j.request)
	}
	if len(q.completions) >= q.width() {
		return nil, limiter.ErrNoRoom
	}
	return nil, nil
}

// widest returns how many jobs can run side by side, as far as that is known.
func (q *queue) widest() int {
	if q.share != nil {
		return q.share.Width()
	}
	return q.width()
}

// endLate passes the results of c to the doneLate function of its job, if it has one. In a simulation
// (inOrder) it drops them instead. Which simulated runs had finished when the exploration ended is
// a matter of chance, and the summary must not depend on chance.
func (q *queue) endLate(c completion) {
	if c.doneLate != nil && !q.inOrder {
		c.doneLate(c.report)
	}
}

// start plays j on a new goroutine, which ends once step or clear has received its completion. That
// goroutine gives up the place, if there is one, so that other engines need not wait for this one.
func (q *queue) start(ctx context.Context, j *job, place *limiter.Place) {
	var completed chan completion
	if q.inOrder || len(q.completions) == 0 {
		completed = make(chan completion)
	} else {
		completed = q.completions[0]
	}
	q.completions = append(q.completions, completed)
	go func() {
		r := j.play(ctx)
		if place != nil {
			r.overloaded = place.Leave(outcomeOf(r.result))
		}
		completed <- completion{j, r}
	}()
}

// clear drops the waiting jobs, and waits for the running ones. Their results go to endLate, and
// not to their done function.
func (q *queue) clear() {
	for _, completed := range q.completions {
		c := <-completed
		q.overloaded = c.overloaded
		q.endLate(c)
	}
	q.overloaded = false
	q.waiting = nil
	q.completions = nil
}
