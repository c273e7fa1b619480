package report

import "github.com/lockproof/lockproof/history"

// track is the history of one lock, prepared for drawing. It can be built from a malformed
// history, where a picture helps most; inconsistent events are skipped.
type track struct {
	lock  string
	holds []hold
	waits []wait
	marks []mark
	// events are the indexes of the lock's events in the history.
	events []int
}

// hold is the interval in which a client believed that it held a grant.
type hold struct {
	client   int
	from, to int64
	grant    int64
	token    uint64
	mode     history.Mode
	// ended is the operation that ended the hold, or OpInvalid.
	ended history.Op
	// okAt and endAt are indexes in the history; endAt is -1 if the hold never ended.
	okAt, endAt int
}

// wait is one acquire, from its invoke to its return.
type wait struct {
	client   int
	from, to int64
	// end is how it returned; Invoke if it never did.
	end     history.Phase
	mode    history.Mode
	holder  int   // 1 + client, as in Event
	until   int64 // as in Event
	crashed bool
}

// mark is one instant.
type mark struct {
	client int
	at     int64
	event  int
}

// tracker builds the tracks of all locks in one pass.
type tracker struct {
	tracks []*track
	byLock map[string]*track
	grants map[int64]holdRef
	// open maps a process and lock to the index of its pending wait.
	open map[processLock]int
	// live lists the grants of each client.
	live map[int][]int64
}

type holdRef struct {
	t  *track
	at int
}

type processLock struct {
	process int
	lock    string
}

// tracksOf returns one track per lock, in order of first appearance, and the end time of the run.
func tracksOf(p history.Params, h history.Events) ([]*track, int64) {
	b := tracker{byLock: map[string]*track{}, grants: map[int64]holdRef{}, open: map[processLock]int{},
		live: map[int][]int64{}}
	end := clampTime(int64(p.End))
	for i := range h {
		e := h[i]
		if e.Op.OfProbe() {
			continue
		}
		e.At = clampTime(e.At)
		b.add(i, &e)
		end = max(end, e.At)
	}
	for _, t := range b.tracks {
		for i := range t.holds {
			if t.holds[i].endAt < 0 {
				t.holds[i].to = end
			}
		}
		for i := range t.waits {
			if w := &t.waits[i]; w.end == history.Invoke && !w.crashed {
				w.to = end
			}
		}
	}
	return b.tracks, end
}

func (b *tracker) track(lock string) *track {
	t, ok := b.byLock[lock]
	if !ok {
		t = &track{lock: lock}
		b.byLock[lock] = t
		b.tracks = append(b.tracks, t)
	}
	return t
}

func (b *tracker) add(i int, e *history.Event) {
	if e.Op == history.OpCrash {
		b.crash(i, e)
		return
	}
	t := b.track(e.Lock)
	t.events = append(t.events, i)
	switch e.Op {
	case history.OpAcquire:
		b.acquire(t, i, e)
		return
	case history.OpRenew:
		if e.Phase == history.Invoke {
			return
		}
	case history.OpRelease:
		if e.Phase == history.Invoke {
			b.endHold(i, e)
			return
		}
	case history.OpExpire, history.OpLost:
		b.endHold(i, e)
	}
	t.marks = append(t.marks, mark{client: e.Client, at: e.At, event: i})
}

func (b *tracker) acquire(t *track, i int, e *history.Event) {
	key := processLock{e.Process, e.Lock}
	if e.Phase == history.Invoke {
		b.open[key] = len(t.waits)
		t.waits = append(t.waits, wait{client: e.Client, from: e.At, to: e.At, end: history.Invoke, mode: e.Mode})
		return
	}
	if at, ok := b.open[key]; ok {
		delete(b.open, key)
		w := &t.waits[at]
		w.to, w.end, w.holder, w.until = e.At, e.Phase, e.Holder, e.Until
	}
	if e.Phase != history.OK {
		t.marks = append(t.marks, mark{client: e.Client, at: e.At, event: i})
		return
	}
	b.grants[e.Grant] = holdRef{t, len(t.holds)}
	b.live[e.Client] = append(b.live[e.Client], e.Grant)
	t.holds = append(t.holds, hold{client: e.Client, from: e.At, to: e.At, grant: e.Grant, token: e.Token,
		mode: e.Mode, okAt: i, endAt: -1})
}

func (b *tracker) endHold(i int, e *history.Event) {
	at, ok := b.grants[e.Grant]
	if !ok {
		return
	}
	at.t.holds[at.at].end(i, e)
}

func (h *hold) end(i int, e *history.Event) {
	if h.endAt < 0 && e.At >= h.from {
		h.to, h.ended, h.endAt = e.At, e.Op, i
	}
}

// crash ends every hold and wait of the client, on all locks.
func (b *tracker) crash(i int, e *history.Event) {
	for _, g := range b.live[e.Client] {
		at := b.grants[g]
		at.t.holds[at.at].end(i, e)
	}
	delete(b.live, e.Client)
	for _, t := range b.tracks {
		key := processLock{e.Process, t.lock}
		if at, ok := b.open[key]; ok {
			delete(b.open, key)
			t.waits[at].to, t.waits[at].crashed = e.At, true
		}
		t.events = append(t.events, i)
		t.marks = append(t.marks, mark{client: e.Client, at: e.At, event: i})
	}
}
