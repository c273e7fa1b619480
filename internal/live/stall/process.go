package stall

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/live/faketime"
)

// processTick is the interval at which another process's threads are sampled. It affects only the
// measured length of a stall.
const processTick = 4 * stallTick

// threadsPerTick bounds the cost of sampling: a process with more threads is sampled that much less often,
// but at least every maxProcessTick.
const (
	threadsPerTick = 16
	maxProcessTick = 10 * processTick
)

// Process is a client's process as a program.Transport.
type Process struct {
	*live.Process
	monitor *Monitor
	spoke   atomic.Bool  // it has written a line
	starved atomic.Int64 // until this true time

	mu      sync.Mutex
	members map[int]*threads // of its process group
}

// starvedFor is how long a process counts as starved after it waited for a CPU. A wait is visible only
// once it ends, so this must span the next one.
const starvedFor = 500 * time.Millisecond

// Stopped reports whether the process is paused or starved, and so may be unable to respond.
func (p *Process) Stopped() bool {
	if faketime.Skipping() {
		return p.Process.Stopped() || observedStarving()
	}
	return p.Process.Stopped() || p.monitor.Now() < time.Duration(p.starved.Load())
}

// Receive implements program.Transport.
func (p *Process) Receive() ([]byte, error) {
	line, err := p.Process.Receive()
	p.spoke.Store(true)
	return line, err
}

// Watch measures how long the processes of a client wait for a CPU, until the first one ends.
func (w *Monitor) Watch(p *live.Process) *Process {
	watched := &Process{Process: p, monitor: w, members: map[int]*threads{}}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.isOpen() && !faketime.Skipping() {
		w.tasks.Go(watched.watch)
	}
	return watched
}

// watch samples the process group, because the program may be the child of a wrapper. Listing the
// group is slow, so it does that at growing intervals, and when the program has first spoken.
func (p *Process) watch() {
	defer p.closeMembers()
	defer p.monitor.addSource(p.catchUp)()
	timer := time.NewTimer(processTick)
	defer timer.Stop()
	spoke := false
	for n, due := 0, 0; ; n++ {
		if n == due || !spoke && p.spoke.Load() {
			spoke, due = p.spoke.Load(), 4*n+4
			p.addMembers(p.Group())
		}
		// All processes are sampled at the same instants, which wakes this one less often.
		timer.Reset(p.extraDelay() + processTick - time.Duration(time.Now().UnixNano())%processTick)
		select {
		case <-timer.C:
			p.sample()
		case <-p.Done():
			return
		case <-p.monitor.closed:
			return
		}
	}
}

func (p *Process) addMembers(ids []int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, id := range ids {
		if p.members[id] == nil {
			p.members[id] = threadsOf(id)
		}
	}
}

// extraDelay returns by how much the process's threads make its samples rarer.
func (p *Process) extraDelay() time.Duration {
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
func (p *Process) catchUp() {
	if p.extraDelay() <= processTick {
		p.sample()
	}
}

func (p *Process) closeMembers() {
	for _, t := range p.members {
		t.close()
	}
}

func (p *Process) sample() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range p.members {
		t.sample(true, func(after time.Time, wait time.Duration) {
			now := p.monitor.Now()
			// Between rare samples, only the length of a wait is known. It is taken to have just ended.
			p.monitor.recordThreadWait(max(after.Sub(p.monitor.origin), now-2*processTick), now, wait)
			if wait >= stallThreshold {
				p.starved.Store(int64(now + starvedFor))
			}
		})
	}
}
