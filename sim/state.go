package sim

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
