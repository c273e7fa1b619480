package sim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
)

// Moves makes a world discrete, for model checking. Messages take no time, and the order in which
// requests are served and every fault are choices from MoveStream. Time advances only when no
// request is in flight:
//
//	instant        tasks run until all of them wait
//	               choice: a request in flight is served, or a fault occurs
//	               ... until no request is in flight
//	next instant   the earliest timer
//
// The number of choices is small enough to explore exhaustively.
type Moves struct {
	// Faults bounds the total number of faults; the other fields bound each kind.
	Faults, Crashes, Drops, Pauses int
	// A paused process continues after PauseMin at the earliest, at a chosen moment among the
	// requests of others, and after PauseMax at the latest.
	PauseMin, PauseMax time.Duration
}

func (m *Moves) validate(c *Config) error {
	switch {
	case m == nil:
	case m.PauseMin < 0 || m.PauseMax < m.PauseMin:
		return fmt.Errorf("sim: Moves.PauseMax %v must be at least Moves.PauseMin %v, which must not be negative", m.PauseMax, m.PauseMin)
	case len(c.Plan) > 0 || c.Servers > 0 || c.PreemptEvery > 0 || c.Store.Retry > 0 || c.Store.WatchLag > 0:
		return errors.New("sim: Moves cannot be combined with Plan, Servers, PreemptEvery, Store.Retry or Store.WatchLag")
	}
	return nil
}

// The streams of a world with Moves.
const (
	// MoveStream chooses one of World.Moves.
	MoveStream = "move"
	// TimeoutStream chooses whether the reply or the timeout comes first after a pause.
	TimeoutStream = streamTimeout
)

// MoveKind is what a move does.
type MoveKind uint8

// The kinds of moves. One move decides the fate of a request when its process is about to send it,
// and a later move serves it.
const (
	Serve       MoveKind = iota // a request arrives and is served
	Resume                      // a paused process continues
	Send                        // a request is sent with no fault
	LoseRequest                 // it is lost
	LoseReply                   // its reply will be lost
	PauseBefore                 // its process is paused before it leaves
	PauseAfter                  // its process will be paused before the reply arrives
	CrashBefore                 // its process crashes before it leaves
	CrashAfter                  // its process will crash before the reply arrives
)

// Fault reports whether the move injects a fault.
func (k MoveKind) Fault() bool { return k >= LoseRequest }

// Move is one possible next step of a world with Moves.
type Move struct {
	Kind   MoveKind
	Client int
	ev     *event
}

func (m Move) String() string {
	what := fmt.Sprintf("n%d", m.Client)
	if m.ev != nil {
		what += " " + m.ev.call.kind.String()
	}
	return what + " " + [...]string{
		"is served", "continues after its pause", "is sent", "is lost", "will be served and its answer lost",
		"is held back by a pause of its process", "will be served and its process paused", "is not sent as its process crashes",
		"will be served and its process crash",
	}[m.Kind]
}

// mover is the state of a world with Moves.
type mover struct {
	left     Moves
	moves    []Move
	inFlight []*event // requests, in the order of their departure
	serving  bool
	nodes    []moverNode
	choice   *stream
}

// moverNode is a mover's state for one node.
type moverNode struct {
	seen   uint64 // hash of everything its process has observed
	calls  uint64 // requests of its process
	paused uint64 // number of the current pause, 0 if it runs
	since  time.Duration
	// offered is the last instant in which the process could have continued.
	offered time.Duration
}

func newMover(w *World) *mover {
	if w.config.Moves == nil {
		return nil
	}
	return &mover{
		left: *w.config.Moves, nodes: make([]moverNode, w.config.Clients),
		choice: newStream(w.chooser, MoveStream),
	}
}

// Moves returns the candidates of the current choice. The slice is valid until the choice is made.
func (w *World) Moves() []Move { return w.mover.moves }

// depart holds a request until a move serves it. It returns false during that move.
func (m *mover) depart(ev *event) bool {
	if m == nil || m.serving {
		return false
	}
	if c := ev.call; c.number == 0 {
		n := &m.nodes[ev.node.index]
		n.calls++
		c.number = n.calls
	}
	m.inFlight = append(m.inFlight, ev)
	return true
}

// move makes the next move, unless something else must happen first.
func (m *mover) move(w *World) bool {
	if m == nil || len(m.inFlight) == 0 || len(w.ready) > 0 || len(w.queue.slots) > 0 && w.queue.slots[0].at <= w.now {
		return false
	}
	if m.moves = m.moves[:0]; !m.listFates() {
		m.listRequests(w)
	}
	next := m.moves[w.choose(m.choice, uint64(len(m.moves)))]
	if w.trace != nil {
		w.tracef("%s", next)
	}
	m.take(w, next)
	return true
}

// listFates sets m.moves to the possible fates of the first undecided request. It returns false if
// there is none.
func (m *mover) listFates() bool {
	for _, ev := range m.inFlight {
		c, n := ev.call, ev.node
		if c.fate != Serve {
			continue
		}
		c.fate = Send
		if c.task == nil || n.stopped > 0 {
			continue // a fault could not be observed
		}
		offer := func(left int, kinds ...MoveKind) {
			for _, k := range kinds {
				if left > 0 && (k == Send || m.left.Faults > 0) {
					m.moves = append(m.moves, Move{k, n.index, ev})
				}
			}
		}
		offer(1, Send)
		if c.kind != opTrip {
			offer(m.left.Drops, LoseRequest, LoseReply)
		}
		offer(m.left.Pauses, PauseBefore, PauseAfter)
		offer(m.left.Crashes, CrashBefore, CrashAfter)
		if len(m.moves) > 1 {
			c.fate = Serve // for State
			return true
		}
		m.moves = m.moves[:0]
	}
	return false
}

// listRequests sets m.moves to the requests that can be served next. An access to the resource is
// served at once, since its order does not affect the store or its clients.
func (m *mover) listRequests(w *World) {
	for _, ev := range m.inFlight {
		if ev.call.kind == opTrip {
			m.moves = append(m.moves, Move{Serve, ev.node.index, ev})
			return
		}
	}
	for _, ev := range m.inFlight {
		m.moves = append(m.moves, Move{Serve, ev.node.index, ev})
	}
	for i := range m.nodes {
		n := &m.nodes[i]
		if n.paused > 0 && w.now >= n.since+w.config.Moves.PauseMin && n.offered < w.now {
			n.offered = w.now // offer it only once: its requests can still be served later
			m.moves = append(m.moves, Move{Resume, i, nil})
		}
	}
}

// take makes a move.
func (m *mover) take(w *World, x Move) {
	ev := x.ev
	if x.Kind.Fault() {
		m.left.Faults--
	}
	switch x.Kind {
	case Resume:
		m.resume(w, x.Client, m.nodes[x.Client].paused)
	case Serve:
		m.remove(ev)
		m.serve(w, ev)
	case LoseRequest:
		m.left.Drops--
		m.remove(ev)
		w.lose(ev, &w.counters.LostRequests)
	case PauseBefore:
		m.left.Pauses--
		m.remove(ev)
		m.pause(w, ev.node)
		ev.kind = evDepart
		ev.call.fate = Send
		ev.node.undeparted = append(ev.node.undeparted, ev)
	case CrashBefore:
		m.left.Crashes--
		m.remove(ev)
		n := ev.node
		w.lose(ev, &w.counters.Unsent)
		m.crash(w, n)
	default:
		ev.call.fate = x.Kind
		switch x.Kind {
		case LoseReply:
			m.left.Drops--
			ev.call.lost = true
		case PauseAfter:
			m.left.Pauses--
		case CrashAfter:
			m.left.Crashes--
		}
	}
}

func (m *mover) remove(ev *event) {
	m.inFlight = slices.DeleteFunc(m.inFlight, func(x *event) bool { return x == ev })
}

// serve delivers a request and applies its fate.
func (m *mover) serve(w *World, ev *event) {
	n, fate, running := ev.node, ev.call.fate, ev.call.incarnation == ev.node.incarnation
	if fate == PauseAfter && running && n.stopped == 0 {
		m.pause(w, n)
	}
	m.serving = true
	w.arrive(ev)
	m.serving = false
	if fate == CrashAfter && running {
		m.crash(w, n)
	}
}

func (m *mover) crash(w *World, n *Node) {
	if p := &m.nodes[n.index]; p.paused > 0 {
		m.resume(w, n.index, p.paused)
	}
	n.crash()
	w.At(w.now, n.restart)
}

// crashed resets the state of a process. Its successor knows only the time, and draws the same IDs
// regardless of earlier events.
func (m *mover) crashed(n *Node) {
	if m == nil {
		return
	}
	m.nodes[n.index] = moverNode{seen: combine(n.incarnation, uint64(n.w.now))}
	n.ids = newStream(n.w.chooser, fmt.Sprint(streamIDs, n.index, "/", n.incarnation))
}

func (m *mover) pause(w *World, n *Node) {
	w.counters.Pauses++
	number := w.counters.Pauses
	m.nodes[n.index].paused, m.nodes[n.index].since = number, w.now
	n.stop()
	w.At(w.now+w.config.Moves.PauseMax, func() { m.resume(w, n.index, number) })
}

// resume ends a pause, unless it has already ended.
func (m *mover) resume(w *World, client int, number uint64) {
	n := &m.nodes[client]
	if n.paused != number {
		return
	}
	w.firings = append(w.firings, Firing{
		Fault: fault.Fault{Kind: fault.TargetedPause, Target: client, Start: n.since, Duration: w.now - n.since}, At: n.since, Until: w.now,
	})
	n.paused = 0
	n.seen = combine(n.seen, uint64(w.now))
	w.nodes[client].run()
}

// combine adds x to the hash h. The order matters.
func combine(h, x uint64) uint64 { return scramble(h*0x9e3779b97f4a7c15 + x + 1) }

func hashBytes(b []byte) uint64 {
	h := uint64(14695981039346656037)
	for _, c := range b {
		h = (h ^ uint64(c)) * 1099511628211
	}
	return h
}

// observe adds a timer or a reply to the hash of what a process has observed. Tasks are
// deterministic, so processes with the same observations are in the same state.
func (m *mover) observe(w *World, ev *event) {
	if m == nil || ev.node == nil || ev.node.index >= len(m.nodes) {
		return
	}
	n := &m.nodes[ev.node.index]
	switch ev.kind {
	case evWake, evTick, evAlarm:
		n.seen = combine(combine(n.seen, uint64(w.now)), uint64(ev.kind))
	case evReply:
		c := ev.call
		if c.task == nil {
			return
		}
		h := combine(combine(combine(n.seen, uint64(w.now)), c.number), hashName(string(c.record.Revision)))
		if c.err != nil {
			h = combine(h, hashName(c.err.Error()))
		}
		n.seen = combine(h, hashBytes(c.record.Value))
	}
}

// State returns a hash of everything that determines the rest of a run with Config.Moves: the time,
// each process's observations, the records, the requests in flight or waiting in the store, and the
// remaining fault budget. It does not cover the state of observers. It may be called only while a
// move is being chosen.
func (w *World) State() uint64 {
	m := w.mover
	h := combine(uint64(w.now), uint64(m.left.Crashes)<<40|uint64(m.left.Drops)<<20|uint64(m.left.Pauses))
	h = combine(h, uint64(len(m.moves)))
	for i := range m.nodes {
		n := &m.nodes[i]
		h = combine(h, n.seen)
		if n.paused > 0 {
			h = combine(combine(h, uint64(n.since)), uint64(n.offered))
		}
		for _, ev := range w.nodes[i].undeparted {
			h = combine(h, ev.call.state())
		}
	}
	// Use a sum, so that order does not matter.
	var rest uint64
	for _, ev := range m.inFlight {
		rest += combine(1, ev.call.state())
	}
	for _, e := range w.store.entries {
		x := combine(e.hash, hashName(string(e.record.Revision)))
		x = combine(combine(x, hashBytes(e.record.Value)), uint64(e.writtenAt))
		rest += combine(x, e.writes)
		for _, c := range e.waiters {
			rest += combine(2, c.state())
		}
	}
	if !w.config.Store.RevisionsPerKey {
		h = combine(h, w.store.counter)
	}
	return combine(h, rest)
}

// state returns a hash of a request. A request without a caller is identified by its content alone.
func (c *call) state() uint64 {
	h := combine(uint64(c.node.index), uint64(c.kind))
	h = combine(combine(h, hashName(c.key)), hashName(string(c.old)))
	h = combine(h, hashBytes(c.value))
	h = combine(h, uint64(c.fate))
	if c.task == nil && c.cond == nil && c.change == nil {
		return h
	}
	return combine(combine(h, c.incarnation), c.number)
}
