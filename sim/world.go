package sim

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/fault"
)

// Epoch is every node's Wall at the start of a run, apart from clock-offset faults. It is
// a date in 2019, so that it stays positive after offsets and jumps of ten years.
const Epoch = 50 * 365 * 24 * time.Hour

// Config describes a world. Chooser and Clients are required.
type Config struct {
	// Chooser makes every choice.
	Chooser *Random
	// Plan lists the faults to inject.
	Plan fault.Plan
	// Clients is the number of client nodes, 1 to 4096.
	Clients int
	Latency LatencyConfig
	Store   StoreConfig
	// PreemptEvery n makes about one in n calls of Runtime.Now preempt the calling task, before or
	// after it has read the clock, for up to MaxPreempt, during which other tasks of the process
	// can run. The process must not hold a mutex while it calls Now. If it is 0, a task runs until
	// it blocks.
	PreemptEvery int
	// StuckAfter is how long, in real time, one step of a task may take before
	// Run gives up with ErrStuck. Default 10 s.
	StuckAfter time.Duration
	// PassiveLog promises that the log given to [World.LogRequests] ends no context. The world then need not
	// look at the contexts of all nodes after each event.
	PassiveLog bool
}

// LatencyConfig says how long messages take without faults.
type LatencyConfig struct {
	// Min and Max bound the time one way, drawn for each message. Default
	// 200 µs to 2 ms.
	Min, Max time.Duration
	// Departure bounds the time between a call and the moment its request
	// leaves the process, at least 1 ns. Default 5 µs.
	Departure time.Duration
	// Distances has, for each of the first clients, what is added to its round trips to the store.
	Distances []time.Duration
	// Handshake is the number of round trips that opening a connection to the store takes. A client
	// has one at the start of the run, and loses it with any lost message or crash. Without one, each
	// request opens its own, and achieves nothing if it is canceled meanwhile.
	Handshake int
}

// The defaults of a LatencyConfig.
const (
	defaultMinLatency = 200 * time.Microsecond
	defaultMaxLatency = 2 * time.Millisecond
	defaultDeparture  = 5 * time.Microsecond
)

// MaxRoundTrip is the longest round trip of a client with the default latencies and no distance,
// without faults.
const MaxRoundTrip = 2*defaultMaxLatency + defaultDeparture

// StoreConfig says how the store behaves.
type StoreConfig struct {
	// BucketTTL, if positive, is how long after its last write a key is removed.
	BucketTTL time.Duration
	// Watch enables ClientStore.Wait.
	Watch bool
	// ConflictReturnsCurrent makes a failed CompareAndSwap return the current record.
	ConflictReturnsCurrent bool
	// RevisionsPerKey gives each key its own revision counter. Otherwise revisions are unique
	// across the store.
	RevisionsPerKey bool
	// Retry, if positive, makes the clients' SDK resend a request whose request or reply message
	// was lost, this long after the previous attempt, up to three attempts in total. A write that
	// was applied then conflicts with itself.
	Retry time.Duration
	// WatchLag bounds the delay of the reply to a Wait, and the staleness of the reply if the key
	// has already changed, as lock.Watcher allows. If it is 0, a Wait gets the current record at
	// once.
	WatchLag time.Duration
	// ScanSpread bounds the time between the moments at which a Scan reads its keys, as
	// lock.Scanner allows. None is before the request was sent. If it is 0, a Scan is a snapshot.
	ScanSpread time.Duration
	// ServiceTime is how long the store works on each request. It serves the oldest first,
	// even those whose caller has given up. If it is 0, the store is infinitely fast.
	ServiceTime time.Duration
	// MaxRate, if positive, is the number of requests a second that the store accepts. It rejects the
	// others with lock.ErrUnavailable, as DynamoDB throttles a provisioned table. Capacity that
	// goes unused is kept for one second, so a burst may have MaxRate requests.
	MaxRate int
}

func (c *Config) validate() error {
	if c.Chooser == nil {
		return errors.New("sim: Chooser is nil")
	}
	if c.Clients < 1 || c.Clients > 4096 {
		return fmt.Errorf("sim: Clients %d must be between 1 and 4096", c.Clients)
	}
	if c.Latency.Min == 0 && c.Latency.Max == 0 {
		c.Latency.Min, c.Latency.Max = defaultMinLatency, defaultMaxLatency
	}
	c.Latency.Departure = cmp.Or(c.Latency.Departure, defaultDeparture)
	c.StuckAfter = cmp.Or(c.StuckAfter, 10*time.Second)
	if c.Latency.Min < 0 || c.Latency.Max < c.Latency.Min {
		return fmt.Errorf("sim: Latency.Max %v must be at least Latency.Min %v, which must not be negative", c.Latency.Max, c.Latency.Min)
	}
	for _, d := range []struct {
		name  string
		value time.Duration
	}{
		{"Latency.Departure", c.Latency.Departure}, {"StuckAfter", c.StuckAfter}, {"Store.BucketTTL", c.Store.BucketTTL},
		{"Store.Retry", c.Store.Retry}, {"Store.WatchLag", c.Store.WatchLag}, {"Store.ServiceTime", c.Store.ServiceTime},
		{"Store.ScanSpread", c.Store.ScanSpread}, {"PreemptEvery", time.Duration(c.PreemptEvery)},
	} {
		if d.value < 0 {
			return fmt.Errorf("sim: %s %v must not be negative", d.name, d.value)
		}
	}
	if c.Store.MaxRate < 0 {
		return fmt.Errorf("sim: Store.MaxRate %d must not be negative", c.Store.MaxRate)
	}
	if slices.ContainsFunc(c.Latency.Distances, func(d time.Duration) bool { return d < 0 }) {
		return errors.New("sim: Latency.Distances must not be negative")
	}
	return validatePlan(c.Plan, c.Clients)
}

// World is one simulated world. Its methods, and those of its nodes, may be
// called from tasks, from observers, and between calls of Run, never from
// another goroutine.
type World struct {
	config Config

	now     time.Duration
	queue   queue
	ready   []*task
	current *task
	nodes   []*Node
	store   *server
	plan    []*activeFault // Config.Plan, then the injected faults

	log RequestLog // nil unless requests are logged
	// scripted reports that any step or event may end a context of any node. Checking that costs
	// time, so otherwise only observers and the node's own tasks may.
	scripted bool

	untilPreempt        uint64 // calls of Now
	lastEvent, lastCall uint64

	streams
	observations
	pools
	loopState
}

// streams has one source of random choices for each purpose, so that a choice for one does not shift the others.
type streams struct {
	schedule, latency, departure, jitter *stream
	chance, failover                     *stream
	stale, waking, watching, scanning    *stream
	tampering, preempting, timingOut     *stream
}

// observations are what a world records about its run, and the callbacks that it reports to.
type observations struct {
	hash            uint64
	counters        Counters
	firings         []Firing
	ambiguousWrites []time.Duration
	trace           func(time.Duration, string)
	onWrite         func(Write)
	onTamper        func(Tamper)
}

// pools has memory for reuse.
type pools struct {
	freeEvents  []*event
	freeWorkers []*worker
}

// loopState says how far the event loop has come, and why it has ended.
type loopState struct {
	atInstant uint64 // steps since the clock last advanced
	err       error
	stuck     error // set only by Run, when it abandons the world
	closed    bool
	stopped   bool
	steps     uint64
	pulse     atomic.Uint64 // step count and node of the current step, for the watchdog
	phase     atomic.Uint32 // idle, running or abandoned
}

// New returns a world at time 0. It must be closed.
func New(c Config) (*World, error) {
	if err := c.validate(); err != nil {
		return nil, err
	}
	w := &World{config: c, hash: hashName("lockproof.sim/v1")}
	named := c.Chooser.stream // a name seeds its generator, and must not change
	w.streams = streams{
		schedule:   named("schedule"),  // which of several ready tasks runs
		latency:    named("latency"),   // transit time of each message
		departure:  named("departure"), // time between call and departure
		jitter:     named("jitter"),    // what fault.Jitter adds
		chance:     named("loss"),      // fault.Trigger.Chance
		failover:   named("failover"),  // was a request in a failover applied?
		stale:      named("stale"),     // how old is a stale read?
		waking:     named("wake"),      // lateness of a sleep after a suspend
		watching:   named("watch"),     // StoreConfig.WatchLag
		scanning:   named("scan"),      // StoreConfig.ScanSpread
		tampering:  named("tamper"),    // which record is tampered with?
		preempting: named("preempt"),   // Config.PreemptEvery
		timingOut:  named("timeout"),   // after a pause, does the reply or the timeout come first?
	}
	w.store = newServer(w)
	w.drawPreemption()
	for i := range c.Clients {
		w.nodes = append(w.nodes, newNode(w, i))
	}
	w.schedulePlan(c.Plan)
	return w, nil
}

// Node returns the node of client i.
func (w *World) Node(i int) *Node { return w.nodes[i] }

// Now returns the true time since the start.
func (w *World) Now() time.Duration { return w.now }

// At calls f at true time at, or now if that has passed. f is an observer: it is not
// subject to faults, and must not block.
func (w *World) At(at time.Duration, f func()) {
	ev := w.newEvent(evObserve, nil)
	ev.f = f
	w.queue.push(max(at, w.now), ev)
}

// Stop makes the current Run return after the current step.
func (w *World) Stop() { w.stopped = true }

// Choose draws from a stream of the world's Chooser and adds the choice to Hash. It is
// for choices of the workload.
func (w *World) Choose(stream string, n uint64) uint64 {
	return w.choose(w.config.Chooser.stream(stream), n)
}

func (w *World) choose(s *stream, n uint64) uint64 {
	if n <= 1 {
		return 0
	}
	v := s.choose(n)
	w.counters.Choices++
	w.mix(s.hash + v)
	return v
}

// maxAtInstant is the maximum number of steps in one instant. More means that a task
// polls the clock without ever blocking.
const maxAtInstant = 1_000_000

// loop handles all events and tasks up to and including until.
func (w *World) loop(until time.Duration) {
	for w.err == nil && !w.stopped && w.phase.Load() == phaseRunning {
		if len(w.queue.events) > 0 {
			if at := w.queue.events[0].at; at == w.now || len(w.ready) == 0 && at <= until {
				if at > w.now {
					w.now, w.atInstant = at, 0
				}
				w.deliver(w.queue.pop())
				if w.scripted {
					w.endAllContexts()
				}
				continue
			}
		}
		if len(w.ready) == 0 {
			w.now, w.atInstant = max(w.now, until), 0
			return
		}
		w.atInstant++
		if w.atInstant > maxAtInstant {
			w.fail(fmt.Errorf("%w: %d steps at %v without time advancing, last on node %d",
				ErrStuck, w.atInstant, w.now, w.ready[0].node.index))
			return
		}
		w.step(w.pick())
		if w.scripted {
			w.endAllContexts()
		}
	}
}

// pick removes and returns one of the ready tasks.
func (w *World) pick() *task {
	i := w.choose(w.schedule, uint64(len(w.ready)))
	t := w.ready[i]
	w.ready = append(w.ready[:i], w.ready[i+1:]...)
	return t
}

// deliver handles an event.
func (w *World) deliver(ev *event) {
	w.counters.Events++
	w.mixEvent(ev)
	switch ev.kind {
	case evWake:
		ev.node.wakeSleeper(ev)
	case evDepart:
		ev.node.depart(ev)
	case evArrive:
		w.arrive(ev)
	case evServe:
		w.store.serveNext()
	case evReply:
		ev.node.link.deliver(ev)
	case evAlarm:
		f := ev.f
		w.dropTimer(ev)
		w.observe(f)
	case evObserve:
		f := ev.f
		w.freeEvent(ev)
		w.observe(f)
	case evFaultStart, evFaultEnd, evFire:
		w.faultDue(ev)
	case evExpire:
		w.store.expire(ev.entry)
	}
}

// observe calls an observer, which may end contexts.
func (w *World) observe(f func()) {
	w.heartbeat(nil)
	f()
	w.endAllContexts()
}

func (w *World) endAllContexts() {
	for _, n := range w.nodes {
		w.endContexts(n)
	}
}

// Close unwinds every task and ends every coroutine. It is safe to call twice. If Run
// returned ErrStuck, Close leaves the stuck goroutine alone; it cleans up by itself if it
// ever continues.
func (w *World) Close() {
	if w.stuck != nil || w.closed {
		return
	}
	w.unwind()
}

func (w *World) unwind() {
	w.closed = true
	for _, n := range w.nodes {
		w.kill(n)
	}
	for _, p := range w.freeWorkers {
		p.stop()
	}
	w.freeWorkers = nil
}
