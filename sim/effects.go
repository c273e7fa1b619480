package sim

import (
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/lock"
)

// effect is how the simulator implements a fault.Effect. It has onMessage, or else any of the other functions.
type effect struct {
	// apply begins (sign +1) or ends (-1) a fault. Faults may overlap, so their state is a sum or a count.
	apply func(w *World, p *activeFault, sign int)
	// onMessage acts on a message that the fault has picked.
	onMessage messageFunc
	// onArrival gets each request that reaches the store while the fault lasts.
	onArrival messageFunc
	// onRequest and onReply get each message between the fault's client and the store while the fault lasts: once when
	// it is sent, and once when it would arrive.
	onRequest, onReply messageFunc
	// needsVersions makes the store keep old versions for the fault's Amount.
	needsVersions bool
}

// effectState is what an effect remembers while one fault lasts.
type effectState struct {
	key      *entry // where a foreign record was written
	original lock.Record
}

// A messageFunc applies a fault to the request or reply of ev.call. It returns false if the message goes on.
type messageFunc func(w *World, p *activeFault, ev *event) (taken bool)

// effects are those that the simulator can inject. It refuses all others.
var effects = map[fault.Effect]effect{
	fault.ClockOffset: onNode(shiftWall),
	fault.ClockJump:   onNode(shiftWall),
	fault.ClockRate:   onNode(func(n *Node, p *activeFault, sign int) { n.setRate(int64(sign) * p.Amount) }),
	fault.ClockStop: onNode(func(n *Node, _ *activeFault, sign int) {
		n.clock.addStop(n.w.now, sign)
		n.setRate(0)
	}),
	fault.ClockBack: onNode(func(n *Node, p *activeFault, _ int) {
		n.clock.stepBack(n.w.now, time.Duration(p.Amount))
		n.setRate(0)
	}),

	fault.Latency:           onNode(func(n *Node, p *activeFault, sign int) { n.link.latency.add(p, sign) }),
	fault.Jitter:            onNode(func(n *Node, p *activeFault, sign int) { n.link.jitter.add(p, sign) }),
	fault.Partition:         {onRequest: loseRequest, onReply: loseReply},
	fault.PartitionRequests: {onRequest: loseRequest},
	fault.PartitionReplies:  {onReply: loseReply},
	fault.Disconnect:        onNode(func(n *Node, _ *activeFault, sign int) { n.link.disconnects += sign }),
	fault.Hold:              between(func(n *Node) { n.link.holds++ }, func(n *Node) { n.link.unhold() }),

	fault.DelayRequest: {onMessage: holdMessage},
	fault.DelayReply:   {onMessage: holdMessage},
	fault.LoseRequest:  instead(func(w *World, ev *event) { w.lose(ev, &w.counters.LostRequests) }),
	fault.LoseReply:    instead(func(w *World, ev *event) { w.lose(ev, &w.counters.LostReplies) }),
	fault.ResetRequest: instead((*World).reset),
	fault.ResetReply:   instead((*World).reset),
	fault.DuplicateRequest: {onMessage: func(_ *World, _ *activeFault, ev *event) bool {
		ev.call.duplicated = true
		return false
	}},
	fault.ErrorReply: instead(func(w *World, ev *event) {
		w.counters.Throttled++
		w.store.answer(ev, lock.Record{}, errThrottled)
	}),
	fault.Refuse: instead(func(w *World, ev *event) {
		w.counters.Denied++
		w.store.answer(ev, lock.Record{}, errDenied)
	}),

	fault.Pause: between(func(n *Node) {
		n.w.counters.Pauses++
		n.stop()
	}, (*Node).run),
	fault.Suspend: between(func(n *Node) {
		n.w.counters.Suspends++
		n.suspend()
	}, (*Node).resume),
	fault.Crash: between((*Node).crash, (*Node).restart),

	fault.StoreDown:     {apply: goDown},
	fault.StoreRestart:  {apply: restart},
	fault.StoreFailover: {apply: failOver, onArrival: inFailover},
	fault.StaleRead:     {apply: serveStale, needsVersions: true},
	fault.LostWrite:     {apply: func(w *World, p *activeFault, _ int) { w.store.rollBack(time.Duration(p.Amount)) }, needsVersions: true},
	fault.ForeignRecord: {apply: func(w *World, p *activeFault, sign int) { w.store.foreign(p, sign) }},
	fault.RemoveRecord:  {apply: editRecord},
	fault.RestoreRecord: {apply: editRecord, needsVersions: true},
}

// onNode returns an effect on the fault's client.
func onNode(apply func(n *Node, p *activeFault, sign int)) effect {
	return effect{apply: func(w *World, p *activeFault, sign int) { apply(w.nodes[p.Target], p, sign) }}
}

// between is like onNode, with a function for each sign.
func between(begin, end func(*Node)) effect {
	return onNode(func(n *Node, _ *activeFault, sign int) {
		if sign > 0 {
			begin(n)
		} else {
			end(n)
		}
	})
}

// instead returns an effect that takes a message, which no further fault then acts on.
func instead(take func(*World, *event)) effect {
	return effect{onMessage: func(w *World, _ *activeFault, ev *event) bool {
		ev.call.hits = nil
		take(w, ev)
		return true
	}}
}

func loseRequest(w *World, _ *activeFault, ev *event) bool {
	w.lose(ev, &w.counters.LostRequests)
	return true
}

func loseReply(w *World, _ *activeFault, ev *event) bool {
	w.lose(ev, &w.counters.LostReplies)
	return true
}

func holdMessage(_ *World, p *activeFault, ev *event) bool {
	if !p.ended {
		p.held = append(p.held, ev)
	}
	return !p.ended
}

func shiftWall(n *Node, p *activeFault, sign int) {
	n.clock.wall += time.Duration(int64(sign) * p.Amount)
}

func goDown(w *World, _ *activeFault, sign int) {
	w.store.down += sign
	w.store.resume()
}

func restart(w *World, p *activeFault, sign int) {
	w.store.restarting += sign
	failOver(w, p, sign)
}

// failOver begins by breaking all connections.
func failOver(w *World, _ *activeFault, sign int) {
	if sign < 0 {
		w.store.resume()
		return
	}
	w.store.brokenAt = w.now
	w.store.breakConnections()
}

func serveStale(w *World, p *activeFault, sign int) {
	if s := w.store; sign > 0 {
		s.stale = append(s.stale, time.Duration(p.Amount))
	} else {
		s.stale = without(s.stale, time.Duration(p.Amount))
	}
}

func editRecord(w *World, p *activeFault, _ int) { w.store.edit(p.Fault) }
