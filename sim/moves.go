package sim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
)

// Moves makes a world discrete: messages take no time, and which request the store or the
// resource serves next is a choice from the stream MoveStream, as is everything that goes
// wrong. Time passes only when no request is under way:
//
//	instant        tasks run until all of them wait
//	               choice: one of the requests under way is served, or something goes wrong
//	               ... until no request is under way
//	next instant   the earliest timer
//
// So there are few choices, and all of them can be tried.
type Moves struct {
	// Faults is how many faults may happen in all, and the others how many of each kind.
	Faults, Crashes, Drops, Pauses int
	// A paused process continues after PauseMin at the earliest, at a chosen moment among the
	// requests of others, and after PauseMax at the latest.
	PauseMin, PauseMax time.Duration
}

func (m *Moves) validate(c *Config) error {
	switch {
	case m == nil:
	case m.PauseMin < 0 || m.PauseMax < m.PauseMin:
		return fmt.Errorf("sim: Moves.PauseMax %v must not be under Moves.PauseMin %v, nor that negative", m.PauseMax, m.PauseMin)
	case len(c.Plan) > 0 || c.Servers > 0 || c.PreemptEvery > 0 || c.Store.Retry > 0 || c.Store.WatchLag > 0:
		return errors.New("sim: Moves cannot be combined with Plan, Servers, PreemptEvery, Store.Retry or Store.WatchLag")
	}
	return nil
}

// The streams of a world with Moves.
const (
	// MoveStream chooses one of World.Moves.
	MoveStream = "move"
	// TimeoutStream chooses which comes first after a pause, answer or timeout.
	TimeoutStream = streamTimeout
)

// MoveKind is what a move does.
type MoveKind uint8

// The kinds of moves. First it is decided whether something will go wrong with a request, when its
// process is about to send it, and then, in a move of its own, when it is served.
const (
	Serve       MoveKind = iota // a request arrives, and is answered unless something goes wrong
	Resume                      // a paused process continues
	Send                        // nothing goes wrong with a request
	LoseRequest                 // it is lost
	LoseReply                   // its answer will be lost
	PauseBefore                 // its process is paused before it leaves
	PauseAfter                  // its process will be paused before the answer arrives
	CrashBefore                 // its process crashes before it leaves
	CrashAfter                  // its process will crash before the answer arrives
)

// Fault reports whether something goes wrong in the move.
func (k MoveKind) Fault() bool { return k >= LoseRequest }

// Move is one way in which a world with Moves can go on.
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
	underWay []*event // requests, in the order of their departure
	serving  bool
	nodes    []movedNode
	choice   *stream
}

// movedNode is what a mover knows of a node.
type movedNode struct {
	seen   uint64 // hash of all that its process has seen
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
		left: *w.config.Moves, nodes: make([]movedNode, w.config.Clients),
		choice: newStream(w.chooser, MoveStream),
	}
}

// Moves returns the moves of which one is being chosen. They are valid until it has been.
func (w *World) Moves() []Move { return w.mover.moves }

// depart keeps a request until its move. It returns false once that has come.
func (m *mover) depart(ev *event) bool {
	if m == nil || m.serving {
		return false
	}
	if c := ev.call; c.number == 0 {
		n := &m.nodes[ev.node.index]
		n.calls++
		c.number = n.calls
	}
	m.underWay = append(m.underWay, ev)
	return true
}

// move makes the next move, unless something else must happen first.
func (m *mover) move(w *World) bool {
	if m == nil || len(m.underWay) == 0 || len(w.ready) > 0 || len(w.queue.slots) > 0 && w.queue.slots[0].at <= w.now {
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

// listFates sets m.moves to what can become of the first request of which that is not decided. It
// returns false if there is none.
func (m *mover) listFates() bool {
	for _, ev := range m.underWay {
		c, n := ev.call, ev.node
		if c.fate != Serve {
			continue
		}
		c.fate = Send
		if c.task == nil || n.stopped > 0 {
			continue // nobody waits for it, or nobody could notice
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
// served at once: to the store and to those who use only that, it makes no difference when.
func (m *mover) listRequests(w *World) {
	for _, ev := range m.underWay {
		if ev.call.kind == opTrip {
			m.moves = append(m.moves, Move{Serve, ev.node.index, ev})
			return
		}
	}
	for _, ev := range m.underWay {
		m.moves = append(m.moves, Move{Serve, ev.node.index, ev})
	}
	for i := range m.nodes {
		n := &m.nodes[i]
		if n.paused > 0 && w.now >= n.since+w.config.Moves.PauseMin && n.offered < w.now {
			n.offered = w.now // once: if it continues now, its requests can still come later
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
	m.underWay = slices.DeleteFunc(m.underWay, func(x *event) bool { return x == ev })
}

// serve lets a request arrive, and what was decided about it happen.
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

// died forgets what a process has seen. What begins in its place knows nothing but the time, and
// draws the same names whatever was before.
func (m *mover) died(n *Node) {
	if m == nil {
		return
	}
	m.nodes[n.index] = movedNode{seen: combine(n.incarnation, uint64(n.w.now))}
	n.ids = newStream(n.w.chooser, fmt.Sprint(streamIDs, n.index, "/", n.incarnation))
}

func (m *mover) pause(w *World, n *Node) {
	w.counters.Pauses++
	number := w.counters.Pauses
	m.nodes[n.index].paused, m.nodes[n.index].since = number, w.now
	n.stop()
	w.At(w.now+w.config.Moves.PauseMax, func() { m.resume(w, n.index, number) })
}

// resume ends a pause, unless it has ended before.
func (m *mover) resume(w *World, client int, number uint64) {
	n := &m.nodes[client]
	if n.paused != number {
		return
	}
	w.strikes = append(w.strikes, Firing{
		Fault: fault.Fault{Kind: fault.TargetedPause, Target: client, Start: n.since, Duration: w.now - n.since}, At: n.since, Until: w.now,
	})
	n.paused = 0
	n.seen = combine(n.seen, uint64(w.now))
	w.nodes[client].run()
}
