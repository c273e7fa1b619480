package live

import (
	"cmp"
	"sync"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/wire"
)

// Targets are the components that faults are injected into. A fault that needs a nil field is refused.
type Targets struct {
	Clients []Client // in the order of their indices
	Server  *Server
	// Classify returns the class of an application's request, such as fault.LockRequests. It must not block.
	Classify func(wire.Request) fault.Class
	// CutConnections makes a partition that begins at a time act on the proxies of a client whose Store logs its
	// calls. That tests the store's SDK too, but the log then shows calls as delivered that were not.
	CutConnections bool
}

// Client holds the fault targets of one client.
type Client struct {
	Clock ClockFaults
	// Proxies has one proxy for each server. A network fault affects all of them.
	Proxies []*Proxy
	Store   *StoreFaults
	Files   *Files
	// Stop and Continue pause and resume the client's process. They are nil for in-process clients.
	Stop, Continue func()
	// Crash kills the client, Terminate sends it SIGTERM, and KillMain kills it but not its children. Restart
	// ends each of the three: it starts the client again with no state.
	Crash, Terminate, KillMain, Restart func()
}

func (c Client) storeLogs() bool { return c.Store != nil && c.Store.log != nil }

// taps returns where the client's requests are logged: at its store, at its files, or at each of its proxies.
func (c Client) taps() (taps []*tap) {
	if c.storeLogs() {
		return []*tap{&c.Store.tap}
	}
	if c.Files != nil {
		return []*tap{&c.Files.tap}
	}
	for _, p := range c.Proxies {
		if p.tap.log != nil {
			taps = append(taps, &p.tap)
		}
	}
	return taps
}

// ClockFaults is a clock that can be skewed. Clock implements it.
type ClockFaults interface {
	AddRate(ppm int64)
	AddOffset(d time.Duration)
}

// Server is the target of the store's faults. Its functions are those of backend.Faults. They are called one at a
// time and may be slow. Faults that overlap must use the same Server.
type Server struct {
	Stop, Start                   func() error
	Failover, Replace, LoseWrites func() (end func() error, err error)
	Clock, Lag                    func(time.Duration) error

	mu   sync.Mutex
	sums map[fault.Effect]int64 // the number of active faults, or the sum of their amounts
	ends map[fault.Effect]func() error
}

// sum adds n to the sum of an effect, and returns that. s.mu must be held.
func (s *Server) sum(e fault.Effect, n int64) int64 {
	if s.sums == nil {
		s.sums, s.ends = map[fault.Effect]int64{}, map[fault.Effect]func() error{}
	}
	s.sums[e] += n
	return s.sums[e]
}

// share calls begin when the first of overlapping faults begins, and its result when the last one ends.
func (s *Server) share(e fault.Effect, sign int64, begin func() (end func() error, err error)) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch active := s.sum(e, sign); {
	case active == 1 && sign > 0:
		s.ends[e], err = begin()
	case active == 0 && s.ends[e] != nil:
		err = s.ends[e]()
	}
	return err
}

// add calls set with the sum of the amounts of overlapping faults.
func (s *Server) add(f fault.Fault, sign int64, set func(time.Duration) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return set(time.Duration(s.sum(f.Effect, sign*f.Amount)))
}

// Part is something that a fault may need and a run may lack, in words for the user.
type Part string

// The parts.
const (
	OwnClock        Part = "a client with a clock of its own, which a library in this process lacks"
	OwnProcess      Part = "a client with a process of its own that can be stopped"
	Restarts        Part = "a client that can be killed and restarted"
	Signals         Part = "an application to send signals to"
	Tasks           Part = "an application with tasks"
	Proxies         Part = "a proxy between the client and the store"
	Link            Part = "a proxy, or a store that logs its calls"
	Gate            Part = "a proxy, or a program whose file calls are traced"
	RequestLog      Part = "a proxy or store that logs the client's requests"
	WireProtocol    Part = "a client that speaks the server's protocol itself"
	Duplicates      Part = "a lock.Store, or a server whose protocol is " + Part(HTTP1) + " or " + Part(NATS)
	Denials         Part = "a lock.Store, or a server whose protocol is " + Part(HTTP1)
	Outages         Part = "a proxy for every client, or a server that can be stopped"
	ServerRestarts  Part = "a server that can be stopped and started"
	ServerClock     Part = "a server whose clock can be set"
	Failovers       Part = "a server with a replica to fail over to"
	Replacements    Part = "a cluster whose servers can be replaced"
	DetachedReplica Part = "a server with a replica that can be detached"
	LaggingReplica  Part = "a server with a replica that can lag"
)

// Lacks says which parts a run lacks.
type Lacks map[Part]bool

// lacks returns what is missing for faults that involve c.
func (t Targets) lacks(c Client) Lacks {
	s, direct := cmp.Or(t.Server, &Server{}), len(c.Proxies) == 0
	unstoppable := s.Stop == nil || s.Start == nil
	var protocol Protocol
	if !direct {
		protocol = c.Proxies[0].config.Protocol
	}
	return Lacks{
		OwnClock:        c.Clock == nil,
		OwnProcess:      c.Stop == nil || c.Continue == nil,
		Restarts:        c.Crash == nil || c.Restart == nil,
		Signals:         c.Terminate == nil || c.KillMain == nil || c.Restart == nil,
		Tasks:           c.Terminate == nil, // only an application has that
		Proxies:         direct,
		Link:            direct && !c.storeLogs(),
		Gate:            direct && c.Files == nil,
		RequestLog:      len(c.taps()) == 0,
		WireProtocol:    c.storeLogs() || c.Files != nil,
		Duplicates:      !c.storeLogs() && !protocol.Repeats(),
		Denials:         !c.storeLogs() && protocol != HTTP1,
		Outages:         direct && unstoppable,
		ServerRestarts:  unstoppable,
		ServerClock:     s.Clock == nil,
		Failovers:       s.Failover == nil,
		Replacements:    s.Replace == nil,
		DetachedReplica: s.LoseWrites == nil,
		LaggingReplica:  s.Lag == nil,
	}
}
