package world

// This file lets the clients of many worlds share child processes, which saves starting a process
// for each client of each probe. It applies only to a program with protocol.CanHostMany.

import (
	"slices"
	"sync"
	"time"

	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/live/faketime"
	"github.com/lockproof/lockproof/internal/live/stall"
)

// A pool manages the shared processes of one Server. A process takes new clients until it is
// retired. A retired process is killed when its last client has left.
type pool struct {
	mu sync.Mutex
	// hosts has the processes that are not retired.
	hosts []*sharedProcess
	// killers counts the goroutines that are killing retired processes.
	killers sync.WaitGroup
}

// A lane is the key by which the pool chooses a process for a client. Only clients with equal lanes
// share a process.
//
// Clients that compete for one lock belong to one world. They differ in the field client, and so
// never share a process. That matters because a lock library may have global state. Two competitors
// in one process would share that state, which clients on separate hosts cannot do.
type lane struct {
	// client is the index of the client in its world.
	client int
	// successor alternates between false and true at each restart of the client. That changes the
	// lane, so the client moves to another process. The move is needed because the old process
	// survives the client's crash, and may still have state that a real crash would have destroyed.
	successor bool
	// alone is set if a fault will pause the process or set its wall clock. Such a fault would
	// affect every client in the process, so the process hosts only one client at a time.
	alone bool
	// fakeClock is set if the process needs a wall clock that can be set.
	fakeClock bool
	// probe is the name of the probe that the client will run. It is not part of the key: pool.join
	// adds the name to sharedProcess.servedProbes, and clears the field before it compares lanes.
	probe string
}

// A sharedProcess is a child process that hosts many clients.
type sharedProcess struct {
	*stall.Process
	// shared carries the messages of all the clients over the process's input and output.
	shared *live.Shared
	lane   lane
	// wall is the process's wall clock. It is nil if the process has the host's.
	wall *faketime.Clock
	// stalls measures the times in which the operating system did not run the process.
	stalls *stall.Monitor

	// pool.mu guards the following fields.

	// seats is the number of clients that the process hosts now.
	seats int
	// servedProbes has an element for each client that the process has hosted so far. The element is
	// the name of that client's probe.
	servedProbes []string
	// runs has every world that has had a client in the process.
	runs []*Live
}

// Even a healthy process is retired when it has served too many clients or has grown too large, so
// that whatever a library leaks for each client does not pile up.
const (
	// maxServed is the number of clients after which a process is retired.
	maxServed = 128
	// maxProcessMemory is the memory use, in bytes, above which a process is retired.
	maxProcessMemory = 400 << 20
	// memoryEvery is the number of new clients between two measurements of a process's memory.
	// Measuring is too slow to do for every client.
	memoryEvery = 16
)

// A seat is the place of one client in a shared process. It implements program.Transport, and so
// carries the client's messages to and from the process.
type seat struct {
	*live.Channel
	host *sharedProcess
	// earlierProbes names the probes that the process had served before this client joined. State that
	// they left in the process may explain a finding, so a report can list them.
	earlierProbes []string
	// leave gives the seat back to the pool. Only its first call has an effect.
	leave func()
}

// Stopped reports whether the process is paused or starved of CPU time, and so may be unable to
// respond.
func (s *seat) Stopped() bool { return s.host.Stopped() }

// Close removes the client from the process. It does nothing if s is nil or already closed.
func (s *seat) Close() {
	if s != nil {
		s.Channel.Close()
		s.leave()
	}
}

// join gives a client of the world l a seat in a process of the given lane. It starts a process if
// no suitable one is running.
func (p *pool) join(l *Live, want lane) (*seat, error) {
	probe := want.probe
	want.probe = ""
	p.mu.Lock()
	defer p.mu.Unlock()
	// Retire the processes that have failed, and find or start a process for the lane.
	p.retire(func(h *sharedProcess) bool { return h.shared.Err() != nil })
	i := slices.IndexFunc(p.hosts, func(h *sharedProcess) bool { return h.lane == want && (!want.alone || h.seats == 0) })
	if i < 0 {
		h, err := p.start(l, want)
		if err != nil {
			return nil, err
		}
		i = len(p.hosts)
		p.hosts = append(p.hosts, h)
	}
	h := p.hosts[i]
	s := &seat{Channel: h.shared.Open(), host: h, earlierProbes: slices.Clip(h.servedProbes)}
	h.seats++
	h.servedProbes = append(h.servedProbes, probe)
	// The process may go on connecting to the world's proxies after the client has left. So the world
	// must keep its proxies open for as long as the process lives; see Live.Close.
	if !slices.Contains(h.runs, l) {
		l.hosted.Add(1)
		h.runs = append(h.runs, l)
	}
	// Retire the process if it has reached a limit. A retired process still serves the clients that
	// it has.
	if n := len(h.servedProbes); n >= maxServed || n%memoryEvery == 0 && h.Memory() > maxProcessMemory {
		p.hosts = slices.Delete(p.hosts, i, i+1)
	}
	// A stall of the process delays this client, so count such stalls as stalls of the client's
	// world. Calling exclude() ends that, when the client leaves.
	exclude := l.stalls.Include(h.stalls)
	s.leave = sync.OnceFunc(func() {
		exclude()
		// If the run has failed, the process may be stuck, so give it no more clients.
		failed := l.Failed()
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

// start starts a process for the given lane. The caller adds the process to p.hosts.
func (p *pool) start(l *Live, lane lane) (_ *sharedProcess, err error) {
	h := &sharedProcess{lane: lane}
	program := l.Subject.ForClient(lane.client).Program
	if lane.fakeClock && !program.SetsWallClock() {
		if h.wall, err = faketime.New(); err != nil {
			return nil, err
		}
	}
	process, err := live.Launcher{Clock: h.wall, Env: l.server.kind.Environ()}.StartProcess(program.Command)
	if err != nil {
		return nil, err
	}
	h.stalls = stall.New(time.Now())
	h.Process = h.stalls.Watch(process)
	h.shared = live.Share(process)
	return h, nil
}

// retire removes from p.hosts each process for which the function selected returns true, so that
// the process gets no more clients. If the process has no clients now, retire also kills it. p.mu
// must be held.
func (p *pool) retire(selected func(*sharedProcess) bool) {
	p.hosts = slices.DeleteFunc(p.hosts, func(h *sharedProcess) bool {
		if !selected(h) {
			return false
		}
		p.endIfUnused(h)
		return true
	})
}

// endIfUnused kills the retired process h in the background, unless h still has clients. p.mu must
// be held.
func (p *pool) endIfUnused(h *sharedProcess) {
	if h.seats > 0 {
		return
	}
	p.killers.Go(func() {
		h.Kill()
		h.stalls.Close()
		for _, l := range h.runs {
			l.hosted.Done()
		}
	})
}

// close kills all processes and waits until they have ended. All seats must have been closed.
func (p *pool) close() {
	p.mu.Lock()
	p.retire(func(*sharedProcess) bool { return true })
	p.mu.Unlock()
	p.killers.Wait()
}
