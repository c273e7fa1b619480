package world

import (
	"slices"
	"sync"
	"time"

	"github.com/lockproof/lockproof/internal/faketime"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/live/stall"
)

// A pool has the processes that host many clients of a program each.
type pool struct {
	mu    sync.Mutex
	hosts []*sharedProcess // that take new clients
	// running counts the processes that are being ended.
	running sync.WaitGroup
}

// A lane says which clients may share a process. Rivals for one lock are in different lanes, because a
// library may keep state for a whole process.
type lane struct {
	client int
	// successor is set for the incarnation that follows a crash.
	successor bool
	// alone is set for a client whose process will be paused or have its clock set. It has the process to
	// itself, and then leaves it to the next.
	alone, fakeClock bool
	// probe is the name of what the client is for. It does not select a process.
	probe string
}

// sharedProcess is a process of a pool.
type sharedProcess struct {
	*stall.Process
	shared *live.Shared
	lane   lane
	wall   *faketime.Clock // nil unless the wall clock is set from outside
	stalls *stall.Monitor

	// Guarded by pool.mu:
	seats  int      // that are open
	served []string // the probe of each client so far
	runs   []*Live
}

// A process takes no more clients once it has served or grown this much, so that what a library leaks for
// each one does not pile up. Measuring memory is slow, so that is done for every memoryEvery clients.
const (
	maxServed        = 128
	maxProcessMemory = 400 << 20
	memoryEvery      = 16
)

// seat is one client of a sharedProcess, as a program.Transport.
type seat struct {
	*live.Channel
	host    *sharedProcess
	earlier []string
	leave   func()
}

// Stopped reports whether the process is paused or starved.
func (s *seat) Stopped() bool { return s.host.Stopped() }

// Close drops the client. It does nothing if s is nil or closed.
func (s *seat) Close() {
	if s != nil {
		s.Channel.Close()
		s.leave()
	}
}

// join adds a client of l to a process of its lane, which it starts if there is none.
func (p *pool) join(l *Live, want lane) (*seat, error) {
	probe := want.probe
	want.probe = ""
	p.mu.Lock()
	defer p.mu.Unlock()
	p.retire(func(h *sharedProcess) bool { return h.shared.Err() != nil })
	i := slices.IndexFunc(p.hosts, func(h *sharedProcess) bool { return h.lane == want && (!want.alone || h.seats == 0) })
	if i < 0 {
		h, err := p.start(l, want)
		if err != nil {
			return nil, err
		}
		i, p.hosts = len(p.hosts), append(p.hosts, h)
	}
	h := p.hosts[i]
	s := &seat{Channel: h.shared.Open(), host: h, earlier: slices.Clip(h.served)}
	h.seats, h.served = h.seats+1, append(h.served, probe)
	if !slices.Contains(h.runs, l) {
		l.hosted.Add(1)
		h.runs = append(h.runs, l)
	}
	if n := len(h.served); n >= maxServed || n%memoryEvery == 0 && h.Memory() > maxProcessMemory {
		p.hosts = slices.Delete(p.hosts, i, i+1)
	}
	exclude := l.stalls.Include(h.stalls)
	s.leave = sync.OnceFunc(func() {
		exclude()
		failed := l.Failed() // it may hang
		p.mu.Lock()
		defer p.mu.Unlock()
		h.seats--
		if !slices.Contains(p.hosts, h) {
			p.endIfUnused(h)
		} else if failed {
			p.retire(func(other *sharedProcess) bool { return other == h })
		}
	})
	return s, nil
}

func (p *pool) start(l *Live, lane lane) (_ *sharedProcess, err error) {
	h := &sharedProcess{lane: lane}
	program := l.Subject.ForClient(lane.client).Program
	var env []string
	if lane.fakeClock && !program.SetsWallClock() {
		if h.wall, err = faketime.New(); err != nil {
			return nil, err
		}
		env = h.wall.Env()
	}
	process, err := live.StartProcess(program.Command, env...)
	if err != nil {
		h.closeClock()
		return nil, err
	}
	h.stalls = stall.New(time.Now())
	h.Process, h.shared = h.stalls.Watch(process), live.Share(process)
	return h, nil
}

func (h *sharedProcess) closeClock() {
	if h.wall != nil {
		_ = h.wall.Close() // it only removes temporary files
	}
}

// retire gives the selected processes no more clients. p.mu must be held.
func (p *pool) retire(selected func(*sharedProcess) bool) {
	p.hosts = slices.DeleteFunc(p.hosts, func(h *sharedProcess) bool {
		if !selected(h) {
			return false
		}
		p.endIfUnused(h)
		return true
	})
}

// endIfUnused kills a retired process whose last client has gone. p.mu must be held.
func (p *pool) endIfUnused(h *sharedProcess) {
	if h.seats > 0 {
		return
	}
	p.running.Go(func() {
		h.Kill()
		h.stalls.Close()
		h.closeClock()
		for _, l := range h.runs {
			l.hosted.Done()
		}
	})
}

// close ends all processes. They must have no clients.
func (p *pool) close() {
	p.mu.Lock()
	p.retire(func(*sharedProcess) bool { return true })
	p.mu.Unlock()
	p.running.Wait()
}
