package stall

import (
	"context"
	"os"
	"runtime"
	"sync"
	"time"

	"github.com/lockproof/lockproof/internal/live/faketime"
)

// WatchHost measures the stalls of this process.
func (w *Monitor) WatchHost() {
	if faketime.Skipping() {
		w.addSource(w.copyObserved)
		return
	}
	leave := host.join(w)
	remove := w.addSource(host.catchUp)
	w.tasks.Go(func() {
		<-w.closed
		remove()
		leave()
	})
}

// stallWatchers is the maximum number of goroutines that check timers. A busy host may delay only some
// threads of a process.
const stallWatchers = 4

// host is shared by all live runs, because the stalls of this process are the same for all, and dozens
// of runs that each measured them would cause them.
var host hostWatch

// hostWatch measures the stalls of this process while any Monitor has joined it.
type hostWatch struct {
	joining sync.Mutex // held while the goroutines start or stop
	stop    func()     // ends the goroutines and waits for them

	sampling sync.Mutex
	threads  *threads

	mu      sync.Mutex
	origins map[*Monitor]time.Time // of the members' true time
	asleep  []time.Time            // since when each watcher has waited for its tick
}

// join makes w receive the measurements, until leave is called.
func (h *hostWatch) join(w *Monitor) (leave func()) {
	h.joining.Lock()
	defer h.joining.Unlock()
	if len(h.origins) == 0 {
		h.start()
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.origins[w] = w.origin
	return func() {
		h.joining.Lock()
		defer h.joining.Unlock()
		h.mu.Lock()
		delete(h.origins, w)
		h.mu.Unlock()
		if len(h.origins) == 0 {
			h.stop()
		}
	}
}

func (h *hostWatch) start() {
	ctx, cancel := context.WithCancel(context.Background())
	var watchers sync.WaitGroup
	h.threads, h.origins = threadsOf(os.Getpid()), map[*Monitor]time.Time{}
	h.asleep = make([]time.Time, min(runtime.GOMAXPROCS(0), stallWatchers))
	for i := range h.asleep {
		h.asleep[i] = time.Now()
		watchers.Go(func() { h.watchTimer(ctx, i) })
	}
	watchers.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			time.Sleep(stallTick)
			h.sampleThreads(n%int(processTick/stallTick) == 0)
		}
	})
	h.stop = func() {
		cancel()
		watchers.Wait()
		h.threads.close()
	}
}

// watchTimer measures one tick after another, with no time between them in which a stall could hide.
func (h *hostWatch) watchTimer(ctx context.Context, i int) {
	for ctx.Err() == nil {
		time.Sleep(stallTick)
		h.mu.Lock()
		now := time.Now()
		h.recordTick(h.asleep[i], now)
		h.asleep[i] = now
		h.mu.Unlock()
	}
}

// recordTick passes a tick to the members. h.mu must be held.
func (h *hostWatch) recordTick(from, to time.Time) {
	for w, origin := range h.origins {
		w.recordTick(max(0, from.Sub(origin)), to.Sub(origin))
	}
}

func (h *hostWatch) sampleThreads(all bool) {
	h.sampling.Lock()
	defer h.sampling.Unlock()
	h.threads.sample(all, func(after time.Time, wait time.Duration) {
		h.mu.Lock()
		defer h.mu.Unlock()
		now := time.Now()
		for w, origin := range h.origins {
			w.recordThreadWait(after.Sub(origin), now.Sub(origin), wait)
		}
	})
}

// catchUp records what the watchers have not noticed yet, because the caller was the first to run
// after a stall. Only a member may call it.
func (h *hostWatch) catchUp() {
	h.sampleThreads(true)
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, from := range h.asleep {
		h.recordTick(from, time.Now())
	}
}
