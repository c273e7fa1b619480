package harness

import (
	"cmp"
	"context"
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
)

// stallMonitor measures when the process was stalled, and how late timers fired, because the process
// was stopped or the host was suspended or overloaded. Such delays do not count against the lock.
type stallMonitor struct {
	now func() time.Duration

	measuring sync.Mutex
	sources   []*func() // each brings a measurement up to date

	mu       sync.Mutex
	stalls   []history.Stall // in no particular order
	lateness time.Duration   // the longest delay that was not a stall
}

// watch measures the stalls of this process until ctx ends. start must run its function in a new
// goroutine.
func (w *stallMonitor) watch(ctx context.Context, start func(func())) {
	leave := host.join(w)
	remove := w.addSource(host.catchUp)
	start(func() {
		<-ctx.Done()
		remove()
		leave()
	})
}

// addSource makes result call catchUp first. remove calls it for the last time.
func (w *stallMonitor) addSource(catchUp func()) (remove func()) {
	w.measuring.Lock()
	defer w.measuring.Unlock()
	w.sources = append(w.sources, &catchUp)
	return func() {
		w.measuring.Lock()
		defer w.measuring.Unlock()
		catchUp()
		w.sources = slices.DeleteFunc(w.sources, func(f *func()) bool { return f == &catchUp })
	}
}

// include adds the stalls that another monitor measures from now on, until remove is called.
func (w *stallMonitor) include(other *stallMonitor) (remove func()) {
	since, shift := other.now(), other.origin().Sub(w.origin())
	return w.addSource(func() {
		stalls, lateness := other.result()
		first, _ := slices.BinarySearchFunc(stalls, since, func(s history.Stall, at time.Duration) int { return cmp.Compare(s.To, at+1) })
		w.mu.Lock()
		defer w.mu.Unlock()
		w.lateness = max(w.lateness, lateness)
		for _, s := range stalls[first:] {
			w.stalls = append(w.stalls, history.Stall{From: max(0, s.From+shift), To: s.To + shift})
		}
	})
}

// origin returns the instant at which the true time was 0. A delay between the two readings of the
// clock makes an estimate too early, so it takes the latest of several.
func (w *stallMonitor) origin() (origin time.Time) {
	for range 3 {
		if estimate := time.Now().Add(-w.now()); estimate.After(origin) {
			origin = estimate
		}
	}
	return origin
}

// processTick is the interval at which another process's threads are sampled. It affects only the
// measured length of a stall.
const processTick = 4 * stallTick

// threadsPerTick bounds the cost of sampling: a process with more threads is sampled that much less often,
// but at least every maxProcessTick.
const (
	threadsPerTick = 16
	maxProcessTick = 10 * processTick
)

// watchedProcess is a client's process as a program.Transport.
type watchedProcess struct {
	*live.Process
	monitor *stallMonitor
	origin  time.Time
	spoke   atomic.Bool  // it has written a line
	starved atomic.Int64 // until this true time

	mu      sync.Mutex
	members map[int]*threads // of its process group
}

// starvedFor is how long a process counts as starved after it waited for a CPU. A wait is visible only
// once it ends, so this must span the next one.
const starvedFor = 500 * time.Millisecond

// Stopped reports whether the process is paused or starved, and so may be unable to respond.
func (p *watchedProcess) Stopped() bool {
	return p.Process.Stopped() || p.monitor.now() < time.Duration(p.starved.Load())
}

// Receive implements program.Transport.
func (p *watchedProcess) Receive() ([]byte, error) {
	line, err := p.Process.Receive()
	p.spoke.Store(true)
	return line, err
}

// watchProcess measures how long a client's processes waited for a CPU, until the first one ends.
func (w *stallMonitor) watchProcess(ctx context.Context, start func(func()), p *live.Process) *watchedProcess {
	watched := &watchedProcess{Process: p, monitor: w, origin: w.origin(), members: map[int]*threads{}}
	start(func() { watched.watch(ctx) })
	return watched
}

// watch samples the process group, because the program may be the child of a wrapper. Listing the
// group is slow, so it does that at growing intervals, and when the program has first spoken.
func (p *watchedProcess) watch(ctx context.Context) {
	defer p.closeMembers()
	defer p.monitor.addSource(p.catchUp)()
	timer := time.NewTimer(processTick)
	defer timer.Stop()
	spoke := false
	for n, due := 0, 0; ; n++ {
		if n == due || !spoke && p.spoke.Load() {
			spoke, due = p.spoke.Load(), 4*n+4
			p.findMembers()
		}
		// All processes are sampled at the same instants, which wakes this one less often.
		timer.Reset(p.extraDelay() + processTick - time.Duration(time.Now().UnixNano())%processTick)
		select {
		case <-timer.C:
			p.sample()
		case <-p.Done():
			return
		case <-ctx.Done():
			return
		}
	}
}

func (p *watchedProcess) findMembers() {
	group := p.Group()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, id := range group {
		if p.members[id] == nil {
			p.members[id] = threadsOf(id)
		}
	}
}

// extraDelay returns by how much the process's threads make its samples rarer.
func (p *watchedProcess) extraDelay() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := 0
	for _, t := range p.members {
		n += t.count()
	}
	return min(time.Duration(n/threadsPerTick)*processTick, maxProcessTick)
}

// catchUp samples the process. One with many threads has many clients, which would all ask for that; they get
// its last sample.
func (p *watchedProcess) catchUp() {
	if p.extraDelay() <= processTick {
		p.sample()
	}
}

func (p *watchedProcess) closeMembers() {
	for _, t := range p.members {
		t.close()
	}
}

func (p *watchedProcess) sample() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range p.members {
		t.sample(true, func(after time.Time, wait time.Duration) {
			now := p.monitor.now()
			// Between rare samples, only the length of a wait is known. It is taken to have just ended.
			p.monitor.recordThreadWait(max(after.Sub(p.origin), now-2*processTick), now, wait)
			if wait >= stallThreshold {
				p.starved.Store(int64(now + starvedFor))
			}
		})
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
	w.measuring.Lock()
	for _, catchUp := range w.sources {
		(*catchUp)()
	}
	w.measuring.Unlock()
	w.mu.Lock()
	defer w.mu.Unlock()
	slices.SortFunc(w.stalls, func(a, b history.Stall) int { return cmp.Compare(a.From, b.From) })
	for _, s := range w.stalls {
		if last := len(stalls) - 1; last >= 0 && s.From <= stalls[last].To+stallTick {
			stalls[last].To = max(stalls[last].To, s.To)
			continue
		}
		stalls = append(stalls, s)
	}
	w.stalls = append(w.stalls[:0], stalls...)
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

// A StallWatch measures the stalls of this process and of its children, for a world other than a Lab.
type StallWatch struct {
	monitor stallMonitor
	ctx     context.Context
	cancel  context.CancelFunc
	tasks   sync.WaitGroup
}

// WatchStalls starts a StallWatch, which reads the true time from now. The caller must call Close.
func WatchStalls(now func() time.Duration) *StallWatch {
	w := &StallWatch{monitor: stallMonitor{now: now}}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	w.monitor.watch(w.ctx, w.tasks.Go)
	return w
}

// Add includes a process, until that ends.
func (w *StallWatch) Add(p *live.Process) { w.monitor.watchProcess(w.ctx, w.tasks.Go, p) }

// Since returns how long the stalls since a true time have lasted.
func (w *StallWatch) Since(from time.Duration) time.Duration { return w.monitor.stalledSince(from) }

// Close ends the measurement, and returns the stalls in order.
func (w *StallWatch) Close() []history.Stall {
	w.cancel()
	w.tasks.Wait()
	stalls, _ := w.monitor.result()
	return stalls
}
