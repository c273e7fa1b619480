package world

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/live/stall"
	"github.com/lockproof/lockproof/internal/subjects/protocol"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/sim"
)

// Live is the world of a real server. It can be run many times, with the same clients.
type Live struct {
	Config
	server    *Server
	slots     []*slot
	log       *wire.Log
	targets   live.Targets
	directory string // is shared by the clients in place of a server, or empty
	choices   *live.SyncChooser
	started   time.Time
	stalls    *stall.Monitor
	// background has the restarts in progress.
	background taskGroup
	// hosted counts the shared processes that know the address of a proxy.
	hosted sync.WaitGroup

	ctx  context.Context // ends with the run
	stop context.CancelCauseFunc
}

// NewLive returns a world on the server. If shared is set, its clients share processes with those of other such worlds;
// the subject must then be a program with protocol.CanHostMany. NewLive fails if a fault of the plan cannot be injected.
func (s *Server) NewLive(ctx context.Context, c Config, shared bool) (_ *Live, err error) {
	for i := range c.Scenario.Clients {
		if p := c.Subject.ForClient(i).Program; p != nil && p.DescribeErr != nil && p.DescribeErr() != nil {
			return nil, p.DescribeErr()
		}
	}
	l := &Live{Config: c, server: s, choices: live.NewSyncChooser(sim.NewRandom(c.Scenario.Seed))}
	// Worlds run side by side, and a client that is held up may have locked its whole directory.
	if parent := backend.Directory(s.instance); parent != "" && External(c.Subject) {
		if l.directory, err = os.MkdirTemp(parent, ""); err != nil {
			return nil, err
		}
	}
	l.started = time.Now()
	uptime, _ := protocol.Monotonic()
	l.ctx, l.stop = context.WithCancelCause(context.WithoutCancel(ctx))
	l.stalls = stall.New(l.started)
	l.stalls.WatchHost()
	if s.instance.Address(0) != "" || !External(c.Subject) || l.tracesFiles() {
		l.log = wire.NewLog(l.Now, c.OnRequest)
	}
	l.targets = live.Targets{Server: s.instance.Faults().Server(), Classify: c.Classify, CutConnections: len(c.Scenario.Plan) > 0}
	for i := 0; i < c.Scenario.Clients && err == nil; i++ {
		err = l.addClient(ctx, uptime, shared)
	}
	if err == nil {
		err = l.checkPlan()
	}
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// checkPlan returns an error for each effect of the plan that cannot be injected.
func (l *Live) checkPlan() (err error) {
	refused := map[fault.Effect]bool{}
	for _, f := range l.Scenario.Plan {
		if why := l.targets.Check(f); why != nil && !refused[f.Effect] {
			refused[f.Effect] = true
			err = errors.Join(err, fmt.Errorf("%s cannot be injected: %w", f.Effect, why))
		}
	}
	return err
}

// addClient creates a client's clock, faults and proxies. uptime is the host's monotonic clock at the start, or 0.
func (l *Live) addClient(ctx context.Context, uptime time.Duration, shared bool) error {
	i := len(l.slots)
	s := &slot{run: l, index: i, faults: live.NewStoreFaults(OwnerName(i), l.choices), parked: true, down: 1}
	l.slots = append(l.slots, s)
	if err := l.addProxies(s); err != nil {
		return err
	}
	clock := live.ClockConfig{Now: time.Duration(l.choices.Choose("boot", uint64(time.Hour))), Wall: sim.Epoch}
	if l.Subject.Program != nil {
		// All programs use the host's monotonic clock, so that the times that they report are comparable.
		clock = live.ClockConfig{Now: cmp.Or(uptime, clock.Now), Wall: time.Duration(l.started.UnixNano())}
		s.program.described, s.program.lane.client = l.Subject.ForClient(i).Program, i
		s.program.fakeClock = slices.Contains(l.Skewed, i) || skewsWall(l.Scenario.Plan, i)
	}
	if l.Subject.Program != nil || l.Subject.Application != nil {
		if err := s.fetchCredentials(ctx); err != nil {
			return err
		}
	}
	if shared {
		s.pool = &l.server.pool
	}
	s.clock = live.NewClock(l.Now, clock)
	l.targets.Clients = append(l.targets.Clients, s.target())
	return nil
}

func (l *Live) addProxies(s *slot) error {
	addresses := backend.Addresses(l.server.instance, s.index)
	config := live.ProxyConfig{Name: OwnerName(s.index), Chooser: l.choices, Client: s.index}
	repeats := l.replicaFault().Repeats() && l.server.kind.Protocol.Repeats()
	if repeats || l.Subject.RealServer && slices.ContainsFunc(l.Scenario.Plan, fault.Fault.Repeats) {
		config.Protocol = l.server.kind.Protocol
	}
	if External(l.Subject) || l.Log == LogTraffic && len(addresses) > 0 {
		config.Log = l.log
	} else {
		s.faults.LogTo(l.log, s.index)
	}
	if l.tracesFiles() {
		s.files = live.NewFiles(l.directory, config)
	}
	for server, address := range addresses {
		config.Server = server
		if server > 0 {
			config.Name = fmt.Sprintf("%s/%d", OwnerName(s.index), server)
		}
		p, err := live.NewProxy(address, config)
		if err != nil {
			return err
		}
		s.proxies = append(s.proxies, p)
	}
	return nil
}

// skewsWall reports whether the plan offsets the client's wall clock.
func skewsWall(plan fault.Plan, client int) bool {
	return slices.ContainsFunc(plan, func(f fault.Fault) bool {
		return f.Target == client && (f.Effect == fault.ClockOffset || f.Effect == fault.ClockJump)
	})
}

// fetchCredentials gets the credentials with which the client's program connects to the server.
func (s *slot) fetchCredentials(ctx context.Context) error {
	connection, err := s.run.server.instance.Connect(ctx, s.index, "")
	if err != nil {
		return fmt.Errorf("client c%d: %w", s.index, err)
	}
	s.access = connection.Access
	// These may come from a file, such as a kubeconfig. Throwaway servers use one word for user and password.
	s.run.server.secrets.Add(s.access.Token)
	if s.access.Password != s.access.User {
		s.run.server.secrets.Add(s.access.Password)
	}
	connection.Close()
	return nil
}

// target returns the parts of the client that faults act on.
func (s *slot) target() live.Client {
	c := live.Client{Proxies: s.proxies, Store: s.faults, Files: s.files, Crash: func() { s.crash(nil) }}
	c.Restart = func() { s.run.background.Go(s.restart) } // connecting is slow, and other faults must not wait for it
	switch subject := s.run.Subject; {
	case subject.Application != nil:
		return s.replicaTarget()
	case subject.Program != nil:
		c.Clock = &s.program
		if live.CanStop {
			c.Stop, c.Continue = s.program.stop, s.program.resume
		}
	case !subject.RealServer: // a library reads the clock of this process
		c.Clock = s.clock
	}
	return c
}

// Run implements World.
func (l *Live) Run(ctx context.Context, main func(context.Context, lock.Runtime)) error {
	defer context.AfterFunc(ctx, func() { l.Fail(context.Cause(ctx)) })()
	for _, s := range l.slots {
		if s.parked {
			s.parked = false
			s.restart()
		}
	}
	main(l.ctx, live.NewRuntime(live.NewClock(l.Now, live.ClockConfig{})))
	return nil
}

// ParkVictim ends the process of client 0. The next Run starts a new one.
func (l *Live) ParkVictim() {
	if s := l.slots[0]; !s.parked {
		s.parked = true
		s.crash(nil)
	}
}

// PlaceVictim decides in what process client 0 runs a probe with the fault f, which may be zero. It fails if f cannot be
// injected. A client that is not parked stays where it is.
func (l *Live) PlaceVictim(probe string, f fault.Fault) error {
	s := l.slots[0]
	p := &s.program
	p.mu.Lock()
	if s.parked {
		p.fakeClock = skewsWall(fault.Plan{f}, 0)
		p.lane = lane{alone: p.fakeClock || f.Effect == fault.Pause, fakeClock: p.fakeClock}
	} else {
		p.earlier = append(p.earlier, p.lane.probe)
	}
	p.lane.probe = probe
	p.mu.Unlock()
	if f.Effect == "" {
		return nil
	}
	return l.check(f)
}

// check returns an error if f cannot be injected.
func (l *Live) check(f fault.Fault) error {
	if l.Subject.Program != nil && skewsWall(fault.Plan{f}, f.Target) {
		return l.slots[f.Target].program.clockError()
	}
	if l.Subject.Application != nil && f.Target != fault.Store {
		return cmp.Or(l.slots[f.Target].program.checkReplica(f), l.targets.Check(f))
	}
	return l.targets.Check(f)
}

// Inject implements World.
func (l *Live) Inject(f fault.Fault, fired func()) (end func() error, err error) {
	if err := l.check(f); err != nil {
		return nil, err
	}
	return l.targets.Inject(f, fired)
}

var errOver = errors.New("the run is over")

// Now implements World with the host's monotonic clock.
func (l *Live) Now() time.Duration { return time.Since(l.started) }

// Fail implements World.
func (l *Live) Fail(err error) { l.stop(err) }

// Failed reports whether the run has ended early.
func (l *Live) Failed() bool {
	return l.ctx.Err() != nil && !errors.Is(context.Cause(l.ctx), errOver)
}

// Stalled implements World.
func (l *Live) Stalled(since time.Duration) time.Duration { return l.stalls.Since(since) }

// Server implements World.
func (l *Live) Server() string { return l.Mask(l.server.instance.Describe()) }

// Mask implements World.
func (l *Live) Mask(text string) string { return l.server.secrets.String(text) }

// replicaFault returns the fault of an application's probe, or the zero Fault.
func (l *Live) replicaFault() fault.Fault {
	if l.Subject.Application == nil {
		return fault.Fault{}
	}
	return l.Scenario.Probe.Fault
}

// Requests implements World.
func (l *Live) Requests() *wire.Log { return l.log }

// TracesFiles reports whether the requests are the clients' system calls on their shared directory.
func (l *Live) TracesFiles() bool { return l.slots[0].files != nil }

// Facts implements World.
func (l *Live) Facts() (f Facts) {
	f.Stalls, f.Lateness = l.stalls.Result()
	for _, s := range l.slots {
		counts, sent := s.faults.Counts(), uint64(0)
		f.StoreOps, f.Indefinite = f.StoreOps+int64(counts.Operations), f.Indefinite+int64(counts.Indefinite)
		for _, p := range s.proxies {
			sent += p.Counts().Sent
		}
		if len(s.proxies) > 0 {
			f.BytesSent = append(f.BytesSent, sent)
		}
		if process := s.program.ownProcess(); process != nil {
			f.Stray = cmp.Or(f.Stray, l.Mask(process.Stray()))
		}
	}
	victim := &l.slots[0].program
	victim.mu.Lock()
	defer victim.mu.Unlock()
	f.Earlier = victim.earlier
	return f
}

// Memory returns how many bytes the process of client 0 uses, or 0 if it has none.
func (l *Live) Memory() uint64 {
	if process := l.slots[0].program.ownProcess(); process != nil {
		return process.Memory()
	}
	return 0
}

// Connect opens one more connection to the store, through the proxy of client 0.
func (l *Live) Connect() (*backend.Connection, error) {
	return l.server.instance.Connect(l.ctx, 0, l.slots[0].proxyAddress())
}

// shutdownTimeout is how long the tasks of a live run may take to exit after the run. Taking longer is
// an error; for example, a request may be ignoring its context.
const shutdownTimeout = 10 * time.Second

// Close implements World. A shared process may go on connecting to the proxies, so they keep their ports until it has ended.
func (l *Live) Close() error {
	l.stop(errOver)
	l.background.wait()
	l.stalls.Close()
	for _, s := range l.slots { // on a busy host, this alone may take longer than the timeout
		if process := s.program.ownProcess(); process != nil && l.Subject.Application != nil {
			process.Kill()
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	var hangs, err error
	for _, s := range l.slots {
		hangs = errors.Join(hangs, s.shutdown(ctx))
		for _, p := range s.proxies { // faults at requests miss a connection that does not follow the protocol
			err = cmp.Or(err, p.ProtocolError())
		}
		if s.pool == nil { // or the clock is that of a shared process
			err = errors.Join(err, s.program.closeClock())
		}
	}
	l.server.closing.Go(func() {
		l.hosted.Wait()
		for _, s := range l.slots {
			for _, p := range s.proxies {
				_ = p.Close() // it cannot fail
			}
		}
	})
	return cmp.Or(err, hangs)
}
