package harness

import (
	"cmp"
	"context"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/live"
)

const (
	// stallTick is the interval at which a run checks whether its process is running.
	stallTick = 5 * time.Millisecond
	// stallThreshold is how late a tick must be to count as a stall. Less is ordinary lateness of
	// timers.
	stallThreshold = 20 * time.Millisecond
	// stallWatchers is the maximum number of goroutines that check. A busy host may delay only some
	// threads of a process.
	stallWatchers = 4
)

// stallMonitor measures when the process was stalled, and how late timers fired, because the process
// was stopped or the host was suspended or overloaded. Such delays do not count against the lock.
type stallMonitor struct {
	now func() time.Duration

	mu       sync.Mutex
	stalls   []history.Stall // in the order in which they were noticed
	lateness time.Duration   // the longest delay that was not a stall
}

// watch starts the goroutines that measure; they end with ctx.
func (w *stallMonitor) watch(ctx context.Context, start func(func())) {
	for range min(runtime.GOMAXPROCS(0), stallWatchers) {
		start(func() { w.watchTimers(ctx) })
	}
	start(func() { w.watchThreads(ctx, 0, stallTick, new(atomic.Bool)) })
}

// processTick is the interval at which another process's threads are sampled. It affects only the
// measured length of a stall.
const processTick = 4 * stallTick

// watchedProcess is a client's process as a program.Transport.
type watchedProcess struct {
	*live.Process
	starved atomic.Bool // it waited for a CPU within the last starvedFor
}

// starvedFor is how long a process counts as starved after it waited for a CPU. A wait is visible only
// once it ends, so this must span the next one.
const starvedFor = 500 * time.Millisecond

// Stopped reports whether the process is paused or starved, and so may be unable to respond.
func (p *watchedProcess) Stopped() bool { return p.Process.Stopped() || p.starved.Load() }

// watchProcess measures how long a client's process waited for a CPU, until it ends.
func (w *stallMonitor) watchProcess(ctx context.Context, start func(func()), p *live.Process) *watchedProcess {
	ctx, cancel := context.WithCancel(ctx)
	start(func() {
		select {
		case <-p.Done():
		case <-ctx.Done():
		}
		cancel()
	})
	watched := &watchedProcess{Process: p}
	start(func() { w.watchThreads(ctx, p.PID(), processTick, &watched.starved) })
	return watched
}

func (w *stallMonitor) watchTimers(ctx context.Context) {
	for ctx.Err() == nil {
		from := w.now()
		sleep(ctx, stallTick)
		w.recordTick(from, w.now())
	}
}

// watchThreads records when threads of a process waited for a CPU, and keeps starved up to date.
func (w *stallMonitor) watchThreads(ctx context.Context, process int, every time.Duration, starved *atomic.Bool) {
	t := threadsOf(process)
	defer t.close()
	t.waited()
	var starvedUntil time.Duration
	for from := w.now(); ; {
		sleep(ctx, every)
		over := ctx.Err() != nil
		longest, to := t.waited(), w.now()
		w.recordThreadWait(from, to, longest)
		if longest >= stallThreshold {
			starvedUntil = to + starvedFor
		}
		starved.Store(to < starvedUntil)
		if over {
			return
		}
		from = to
	}
}

// recordThreadWait records the longest wait of any thread that ended between two samples. It may have
// begun before the first:
//
//	 first               second
//	   |                    |
//	[ wait ................]|     which ended anywhere in between
func (w *stallMonitor) recordThreadWait(first, second, longest time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case longest >= stallThreshold:
		w.stalls = append(w.stalls, history.Stall{From: max(0, first-longest), To: second})
	case longest > w.lateness:
		w.lateness = longest
	}
}

// recordTick records that waiting for one tick took from one time to another. If that was too long, the
// whole time counts as a stall, because it is unknown when exactly the process was stalled.
func (w *stallMonitor) recordTick(from, to time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	late := to - from - stallTick
	switch {
	case late >= stallThreshold:
		w.stalls = append(w.stalls, history.Stall{From: from, To: to})
	case late > w.lateness:
		w.lateness = late
	}
}

// result returns the stalls, sorted and merged, and the longest delay outside of them.
func (w *stallMonitor) result() (stalls []history.Stall, lateness time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := slices.Clone(w.stalls)
	slices.SortFunc(all, func(a, b history.Stall) int { return cmp.Compare(a.From, b.From) })
	for _, s := range all {
		if last := len(stalls) - 1; last >= 0 && s.From <= stalls[last].To+stallTick {
			stalls[last].To = max(stalls[last].To, s.To)
			continue
		}
		stalls = append(stalls, s)
	}
	return stalls, w.lateness
}

// stalledSince returns for how long the process was stalled since from.
func (w *stallMonitor) stalledSince(from time.Duration) time.Duration {
	stalls, _ := w.result()
	sum := time.Duration(0)
	for _, s := range stalls {
		sum += max(0, s.To-max(s.From, from))
	}
	return sum
}
