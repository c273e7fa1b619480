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

// Live is the world that runs in real time, usually on a real server. Run may be called many times,
// and the clients keep running between the calls, so that a series of probes need not start the
// clients again.
type Live struct {
	Config
	server *Server
	// slots has the state of each client, by the client's index.
	slots []*slot
	// log is the log of requests. It is nil if the clients' requests cannot be observed.
	log *wire.Log
	// race is shared by the proxies if the run plays a race file, and is nil otherwise.
	race *live.Race
	// targets has everything into which faults can be injected: the server, and each client's
	// proxies, clock, process and so on.
	targets live.Targets
	// directory is the directory that the clients share if the subject is external and the backend
	// has no server. Otherwise it is empty.
	directory string
	// choices is the source of random choices. It is seeded from the scenario.
	choices *live.SyncChooser
	// started is the origin of true time.
	started time.Time
	// stalls measures when the host fails to run the executor or a client's process.
	stalls *stall.Monitor
	// background has the goroutines that crash and restart clients. Close waits for them.
	background taskGroup
	// hosted counts the shared processes (see pool.go) that have run a client of this world and are
	// still alive. Such a process may still connect to this world's proxies, so the proxies stay open
	// until the count is 0; see Close.
	hosted sync.WaitGroup

	// ctx is the context of the world, and stop cancels it. Fail and Close call stop.
	ctx  context.Context
	stop context.CancelCauseFunc
}

// NewLive returns a world on the server. The clients do not start until Run is called. NewLive
// fails if a fault of the scenario's plan cannot be injected.
//
// If the argument shared is true, the clients run in processes that they share with the clients of
// other worlds on this server. The subject must then be a program with protocol.CanHostMany.
func (s *Server) NewLive(ctx context.Context, c Config, shared bool) (_ *Live, err error) {
	// Refuse a program that failed to report its promises. It would seem to make no promises, so
	// the run would check none, and could pass for that reason.
	for i := range c.Scenario.Clients {
		if p := c.Subject.ForClient(i).Program; p != nil && p.DescribeErr != nil && p.DescribeErr() != nil {
			return nil, p.DescribeErr()
		}
	}
	l := &Live{Config: c, server: s, choices: live.NewSyncChooser(sim.NewRandom(c.Scenario.Seed))}
	// Give each world a directory of its own, because worlds run side by side. Some libraries lock
	// the whole directory while they work on one of its files. If a fault paused a client at that
	// moment, the client would block all others that use the directory, even in other worlds.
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
	// Keep a log if the requests can be seen somewhere: at a proxy, as calls of a lock.Store, or by
	// tracing the clients' system calls on files.
	if s.instance.Address(0) != "" || !External(c.Subject) || l.tracesFiles() {
		l.log = wire.NewLog(l.Now, c.OnRequest)
	}
	if c.Scenario.Probe != nil && c.Scenario.Probe.Race != "" {
		l.race = new(live.Race)
	}
	l.targets = live.Targets{
		Server:         s.instance.Faults().Server(),
		Classify:       c.Classify,
		CutConnections: len(c.Scenario.Plan) > 0,
	}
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

// checkPlan returns an error if the scenario's plan has a fault that cannot be injected. The error
// names each such kind of fault once.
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

// addClient adds the slot of the next client, with its clock and its proxies. uptime is the reading
// of the host's monotonic clock at the creation of the world, or 0 if that clock cannot be read.
func (l *Live) addClient(ctx context.Context, uptime time.Duration, shared bool) error {
	i := len(l.slots)
	// The new client begins as if it had crashed once (down is 1). It is also "parked", which means
	// that the next call of Run restarts it. So a first start needs no code of its own.
	s := &slot{run: l, index: i, faults: live.NewStoreFaults(OwnerName(i), l.choices), parked: true, down: 1}
	l.slots = append(l.slots, s)
	if err := l.addProxies(s); err != nil {
		return err
	}
	// Each clock starts at a random reading, as the monotonic clocks of separate hosts do. If all
	// clocks started at 0, a lock that wrongly compares c0's reading with c1's would seem to work.
	clock := live.ClockConfig{Now: time.Duration(l.choices.Choose("boot", uint64(time.Hour))), Wall: sim.Epoch}
	if l.Subject.Program != nil {
		// A program reads the host's clocks, and reports timestamps from them. Those timestamps are
		// converted to true time with s.clock, so s.clock must show the same readings as the host's
		// clocks.
		clock = live.ClockConfig{Now: cmp.Or(uptime, clock.Now), Wall: time.Duration(l.started.UnixNano())}
		s.program.description = l.Subject.ForClient(i).Program
		s.program.lane.client = i
		s.program.fakeClock = slices.Contains(l.Skewed, i) || skewsWall(l.Scenario.Plan, i)
	}
	if l.Subject.Program != nil || l.Subject.Application != nil || l.decryptsStore() {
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

// addProxies creates the client's proxies, one for each server of the backend, and decides where
// the client's requests are logged.
func (l *Live) addProxies(s *slot) error {
	addresses := backend.Addresses(l.server.instance, s.index)
	config := live.ProxyConfig{Name: OwnerName(s.index), Chooser: l.choices, Client: s.index}
	// Some faults, such as a duplicated request, can be injected only if the proxy is told the
	// server's protocol. But a proxy that has been told also reports an error for a connection that
	// does not follow the protocol. So tell the proxies only in the two cases below.
	//
	// In the first case, the subject is an application, and its probe has a fault that can fire at
	// more than one request (Fault.Repeats). The protocol must also be one in which a proxy can
	// deliver a request twice. That is what Protocol.Repeats reports; it is unrelated to
	// Fault.Repeats.
	repeats := l.replicaFault().Repeats() && l.server.kind.Protocol.Repeats()
	// In the second case, the subject opens its own connections, and the plan has a fault that can
	// fire at more than one request.
	if repeats || l.Subject.RealServer && slices.ContainsFunc(l.Scenario.Plan, fault.Fault.Repeats) {
		config.Protocol = l.server.kind.Protocol
	}
	// Log the requests either at the proxies or as calls of the lock.Store, but not at both.
	if External(l.Subject) || l.decryptsStore() || l.Log == LogTraffic && len(addresses) > 0 && l.server.kind.Protocol != backend.TLS {
		config.Log, config.Race = l.log, l.race
	} else {
		s.faults.LogTo(l.log, s.index)
	}
	// A race may have any fault, and its proxies report no such errors. Nor do those for MySQL, which must know
	// that they may decrypt.
	if config.Race != nil || l.server.kind.Protocol == backend.MySQL {
		config.Protocol = l.server.kind.Protocol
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

// decryptsStore reports whether the proxies decrypt the traffic of a Store, as they do that of an
// external subject. Only a race that names requests on the wire needs this.
func (l *Live) decryptsStore() bool {
	k := l.server.kind
	return l.race != nil && l.Log == LogTraffic && !External(l.Subject) && k.Protocol == backend.TLS && k.Attach != nil
}

// skewsWall reports whether the plan has a fault that changes the client's wall clock.
func skewsWall(plan fault.Plan, client int) bool {
	return slices.ContainsFunc(plan, func(f fault.Fault) bool {
		return f.Target == client && (f.Effect == fault.ClockOffset || f.Effect == fault.ClockJump)
	})
}

// fetchCredentials gets the credentials with which the client's program or application connects to
// the server, and stores them in s.access.
func (s *slot) fetchCredentials(ctx context.Context) error {
	connection, err := s.run.server.instance.Connect(ctx, s.index, "")
	if err != nil {
		return fmt.Errorf("client c%d: %w", s.index, err)
	}
	s.access = connection.Access
	// Register the secrets so that Live.Mask hides them in messages. Mask already knows the secrets
	// that this process was started with, but not one that was read from a file, such as a
	// kubeconfig.
	s.run.server.secrets.Add(s.access.Token)
	// A temporary test server may use one ordinary word as both user name and password. Do not
	// register such a password, because Mask would hide that word in every message.
	if s.access.Password != s.access.User {
		s.run.server.secrets.Add(s.access.Password)
	}
	connection.Close()
	return nil
}

// target returns the parts of the client into which faults can be injected. Which parts there are
// depends on the form of the subject.
func (s *slot) target() live.Client {
	c := live.Client{Proxies: s.proxies, Store: s.faults, Files: s.files, Crash: func() { s.crash(nil) }}
	// Restart in the background, because connecting is slow and other faults must not wait for it.
	c.Restart = func() { s.run.background.Go(s.restart) }
	switch subject := s.run.Subject; {
	case subject.Application != nil:
		return s.replicaTarget()
	case subject.Program != nil:
		c.Clock = &s.program
		if live.CanStop {
			c.Stop, c.Continue = s.program.stop, s.program.resume
		}
	// This is the case of a lock that uses a Store. Such a lock reads the time from s.clock, so
	// faults can change its clock. The remaining form, an in-process library, gets no c.Clock,
	// because it reads the real clock of this process.
	case !subject.RealServer:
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

// ParkVictim stops client 0, the victim of probes, as a crash would, so that one probe's victim
// does not affect the next probe. The client stays down, or "parked", until the next call of Run
// starts it afresh.
func (l *Live) ParkVictim() {
	if s := l.slots[0]; !s.parked {
		s.parked = true
		s.crash(nil)
	}
}

// PlaceVictim prepares client 0 for the probe with the given name. f is the probe's fault, or the
// zero Fault if the probe has none. PlaceVictim returns an error if f cannot be injected.
func (l *Live) PlaceVictim(probe string, f fault.Fault) error {
	s := l.slots[0]
	p := &s.program
	p.mu.Lock()
	if s.parked {
		// The victim is down, and the next Run starts it. Choose the kind of process that it gets.
		// A fault that pauses a process or sets its wall clock would hit every client in that
		// process, so for such a fault the victim needs a process to itself.
		p.fakeClock = slices.Contains(l.Skewed, 0) || skewsWall(fault.Plan{f}, 0)
		p.lane = lane{alone: p.fakeClock || f.Effect == fault.Pause, fakeClock: p.fakeClock}
	} else {
		// The victim of the previous probe is reused. Remember that probe for Facts.Earlier,
		// because state that it left in the process may explain a finding of this probe.
		p.earlierProbes = append(p.earlierProbes, p.lane.probe)
	}
	p.lane.probe = probe
	p.mu.Unlock()
	if f.Effect == "" {
		return nil
	}
	return l.check(f)
}

// check returns an error if f cannot be injected. It is like live.Targets.Check, but also knows the
// limits of programs and applications. For example, their wall clock cannot always be set.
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

// errOver is the cause with which Close cancels a world's context. It is not a failure.
var errOver = errors.New("the run is over")

// Now implements World with the host's monotonic clock.
func (l *Live) Now() time.Duration { return time.Since(l.started) }

// Fail implements World.
func (l *Live) Fail(err error) { l.stop(err) }

// Failed reports whether Fail has ended the run early.
func (l *Live) Failed() bool {
	return l.ctx.Err() != nil && !errors.Is(context.Cause(l.ctx), errOver)
}

// Stalled implements World.
func (l *Live) Stalled(since time.Duration) time.Duration { return l.stalls.Since(since) }

// Server implements World.
func (l *Live) Server() string { return l.Mask(l.server.instance.Describe()) }

// Mask implements World.
func (l *Live) Mask(text string) string { return l.server.secrets.String(text) }

// replicaFault returns the fault of the probe if the subject is an application, and otherwise the
// zero Fault.
func (l *Live) replicaFault() fault.Fault {
	if l.Subject.Application == nil {
		return fault.Fault{}
	}
	return l.Scenario.Probe.Fault
}

// Requests implements World.
func (l *Live) Requests() *wire.Log { return l.log }

// TracesFiles reports whether the entries in the log of requests are system calls that the clients
// made on their shared directory. Otherwise the entries are requests to a server.
func (l *Live) TracesFiles() bool { return l.slots[0].files != nil }

// Facts implements World.
func (l *Live) Facts() (f Facts) {
	f.Stalls, f.Lateness = l.stalls.Result()
	for _, s := range l.slots {
		counts := s.faults.Counts()
		f.StoreOps += int64(counts.Operations)
		f.Indefinite += int64(counts.Indefinite)
		sent := uint64(0)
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
	f.Earlier = victim.earlierProbes
	return f
}

// Connect opens an additional connection to the store, through the proxy of client 0. The caller
// must close the connection.
func (l *Live) Connect() (*backend.Connection, error) {
	return l.server.instance.Connect(l.ctx, 0, l.slots[0].proxyAddress())
}

// shutdownTimeout is how long Close waits for the goroutines of the clients to exit. A goroutine
// that takes longer, for example in a request that ignores its context, makes Close return an
// error.
const shutdownTimeout = 10 * time.Second

// Close implements World. If a goroutine of a client does not exit in time, the error wraps
// ErrNotStopped.
func (l *Live) Close() error {
	l.stop(errOver)
	l.background.wait()
	l.stalls.Close()
	// Kill the replicas of an application before the shutdownTimeout below begins. On a busy host,
	// killing them may take longer than that timeout, and would be mistaken for a hang.
	for _, s := range l.slots {
		if process := s.program.ownProcess(); process != nil && l.Subject.Application != nil {
			process.Kill()
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	var hangs, err error
	for _, s := range l.slots {
		hangs = errors.Join(hangs, s.shutdown(ctx))
		// Report a connection that did not follow the server's protocol. The proxy could not
		// recognize the requests on such a connection, so faults that were aimed at requests may
		// not have fired.
		for _, p := range s.proxies {
			err = cmp.Or(err, p.ProtocolError())
		}
		// Likewise, a fault of the wall clock may not have reached every process.
		err = cmp.Or(err, s.program.wallError())
	}
	// A shared process outlives this world, and a library in it may keep reconnecting to this
	// world's proxies. If the proxies closed now, a proxy of another world could be given one of
	// their ports, and would take those connections for its own client's. So close the proxies only
	// when every such process has ended.
	l.server.closing.Go(func() {
		l.hosted.Wait()
		for _, s := range l.slots {
			for _, p := range s.proxies {
				_ = p.Close() // closing a proxy cannot fail
			}
		}
	})
	return cmp.Or(err, hangs)
}
