package sim

import (
	"fmt"
	"time"
)

// Counters count what happened, so that an uneventful run is not mistaken for a
// successful one.
type Counters struct {
	StoreOps     uint64 // store calls made by clients
	RoundTrips   uint64 // calls of Node.RoundTrip
	Events       uint64 // delivered
	Switches     uint64 // steps of tasks
	Tasks        uint64 // started
	Choices      uint64 // made by the Chooser
	Indefinite   uint64 // writes whose context ended before the reply
	Unanswered   uint64 // reads and waits whose context ended before the reply
	Unsent       uint64 // store calls whose context had ended before, or whose process crashed before departure
	LostRequests uint64 // by links and by a store that was down or restarted
	LostReplies  uint64 // by links and in a failover
	Duplicates   uint64 // requests delivered twice
	HeldMessages uint64 // delayed by fault.Hold
	HeldRequests uint64 // delayed on their node by a pause or suspend
	LateWrites   uint64 // writes applied after their caller gave up or crashed
	LateReplies  uint64 // replies that arrived after their caller gave up or crashed
	Refused      uint64 // requests refused by a restarting store
	Throttled    uint64
	Denied       uint64 // requests refused by fault.Refuse
	Retries      uint64 // requests that an SDK sent again
	StaleWaits   uint64 // waits answered with a version that was not the current one
	Tampered     uint64 // records changed by something other than a client
	Firings      uint64 // faults that fired at their Nth request
	Preemptions  uint64 // tasks preempted because of Config.PreemptEvery
	LateTimeouts uint64 // timeouts that expired during a pause
	StaleReads   uint64 // reads answered with a version that was not the current one
	LostWrites   uint64 // keys rolled back by fault.LostWrite
	Expired      uint64 // keys removed by the bucket TTL
	BrokenConns  uint64 // store calls that a fault reset
	Crashes      uint64
	Restarts     uint64
	Pauses       uint64
	Suspends     uint64
}

// Counters returns the counts so far.
func (w *World) Counters() Counters { return w.counters }

// Hash returns the trace hash: a hash of every choice and event so far, in order. It is the same on
// every host.
func (w *World) Hash() uint64 { return scramble(w.hash) }

// mix adds one word to the hash. Each round is a bijection of the state, so a difference
// can only be lost by a collision.
func (w *World) mix(x uint64) {
	h := (w.hash ^ x) * 0x9e3779b97f4a7c15
	w.hash = h ^ h>>32
}

// mixEvent adds an event: its time, kind, node and, for a message, what it is.
func (w *World) mixEvent(ev *event) {
	x := uint64(ev.kind)<<16 | uint64(ev.fault)<<32
	if ev.node != nil {
		x |= uint64(ev.node.index) + 1
	}
	w.mix(uint64(w.now))
	if c := ev.call; c != nil {
		x |= uint64(c.kind) << 24
		w.mix(c.id)
	}
	w.mix(x)
	if w.trace != nil {
		w.traceEvent(ev)
	}
}

// SetTrace sets a function that receives a line of text for each event, for debugging
// and golden tests. nil turns it off.
func (w *World) SetTrace(f func(at time.Duration, line string)) { w.trace = f }

func (w *World) traceEvent(ev *event) {
	switch {
	case ev.call != nil:
		w.tracef("%s %s %s", ev.node, eventNames[ev.kind], ev.call)
	case ev.kind == evFaultStart || ev.kind == evFaultEnd || ev.kind == evFire:
		w.tracef("%s %s", eventNames[ev.kind], w.plan[ev.fault].Fault)
	case ev.kind == evExpire:
		w.tracef("store expiry %s", ev.entry.key)
	case ev.node != nil:
		w.tracef("%s %s", ev.node, eventNames[ev.kind])
	}
}

func (w *World) tracef(format string, args ...any) {
	if w.trace != nil {
		w.trace(w.now, fmt.Sprintf(format, args...))
	}
}

// Write is a write that the store has just applied.
type Write struct {
	At     time.Duration // true time
	Client int           // -1: the store expired the key
	Key    string
	Kind   WriteKind
	// Sent is when the request left its client.
	Sent time.Duration
	// Late reports whether the caller had given up or crashed.
	Late bool
}

// WriteKind says how a write changed the record.
type WriteKind uint8

// The kinds of writes.
const (
	Conditional   WriteKind = iota // a conditional write that succeeded
	Unconditional                  // an unconditional write
	Removal
)

// OnWrite registers an observer that is called for each write as the store applies it, and when it
// expires a key. It reveals the outcome of writes in doubt.
func (w *World) OnWrite(f func(Write)) { w.onWrite = f }
