package timeline

import (
	"cmp"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/index"
)

// A Hold is the half-open interval in which a client certainly considered itself the holder of a lock.
// One grant has several if its lease became valid again. A replica holds the lock while it works.
type Hold struct {
	Span
	// Acquire is the call that began it. For a replica it begins with its start, or its previous unit of work.
	Acquire Span
	Client  int
	Lock    string
	Mode    history.Mode
	Grant   int64
	Token   uint64
	// Began and Ended are the indexes of its first and last events. Ended is -1 if it outlasted the history.
	Began, Ended int
	// EndOp is what ended it, and Known when its holder certainly knew that, or Never.
	EndOp history.Op
	Known time.Duration
	// Confirmed is when its holder last asked whether it is valid and was told so, or 0.
	Confirmed time.Duration
	// Units has the time of each unit of work of a replica.
	Units []time.Duration

	position int // among the holds of its lock
}

// OverOnArrival reports whether the lease had ended when it was granted, so that h is no hold at all.
func (h *Hold) OverOnArrival() bool {
	return h.From == h.To && (h.EndOp == history.OpExpire || h.EndOp == history.OpLost)
}

// GrantOf returns the grant of h, which must not be that of a replica.
func (t *Timeline) GrantOf(h *Hold) *index.Grant { return &t.Index.Grants[t.Index.ByGrant[h.Grant]] }

// HoldsOf returns the holds of a lock.
func (t *Timeline) HoldsOf(lock string) []*Hold {
	if i, known := t.Index.ByName[lock]; known {
		return t.Holds[i]
	}
	return nil
}

// AllHolds yields the holds of all locks.
func (t *Timeline) AllHolds(yield func(*Hold) bool) {
	for _, h := range slices.Concat(t.Holds...) {
		if !yield(h) {
			return
		}
	}
}

func (t *Timeline) readHolds() {
	x := t.Index
	if t.IsApplication() {
		t.Holds = make([][]*Hold, 1)
		for _, w := range history.WorkIntervals(&t.Params, x.Events) {
			t.Holds[0] = append(t.Holds[0], &Hold{
				Span: Span{w.From, w.To}, Acquire: Span{w.After, w.From}, Client: w.Client, Known: w.To, Units: w.Units,
			})
		}
		return
	}
	t.Holds = make([][]*Hold, len(x.Locks))
	latest := make([]*Hold, len(x.Grants))
	add := func(at, began int32, to int64, ended int32) {
		g := &x.Grants[at]
		h := &Hold{
			Span: Span{time.Duration(x.Events[began].At), time.Duration(to)}, Acquire: Span{time.Duration(g.Invoke), time.Duration(g.OK)},
			Client: int(g.Client), Lock: x.Locks[g.Lock].Name, Mode: g.Mode, Grant: g.ID,
			Began: int(began), Ended: int(ended), Known: Never,
		}
		if began == g.OKEvent { // a lease that resumes may be a new one, whose token is unknown
			h.Token = g.Token
		}
		if ended >= 0 {
			h.EndOp, h.Known = x.Events[ended].Op, time.Duration(x.Events[ended].At)
		}
		t.Holds[g.Lock], latest[at] = append(t.Holds[g.Lock], h), h
	}
	began := map[int32]int32{} // the last resume of each grant
	for _, earlier := range x.Resumed {
		add(earlier.Grant, cmp.Or(began[earlier.Grant], x.Grants[earlier.Grant].OKEvent), earlier.To, earlier.EndEvent)
		began[earlier.Grant] = earlier.ResumeEvent
	}
	for at := range int32(len(x.Grants)) {
		add(at, cmp.Or(began[at], x.Grants[at].OKEvent), x.Grants[at].HoldEnd, x.Grants[at].EndEvent)
	}
	for _, holds := range t.Holds {
		slices.SortFunc(holds, func(a, b *Hold) int { return a.Began - b.Began })
		for i, h := range holds {
			h.position = i
		}
	}
	for i := range x.Events {
		if e := &x.Events[i]; e.Op == history.OpAsk && e.TTL > 0 {
			if h := latest[x.ByGrant[e.Grant]]; i > h.Began {
				h.Confirmed = time.Duration(cmp.Or(e.NotBefore, e.At))
			}
		}
	}
}

// Later returns the holds of its lock that began after h.
func (t *Timeline) Later(h *Hold) []*Hold { return t.HoldsOf(h.Lock)[h.position+1:] }

// Excludes reports whether two holds of different clients cannot have one permit together.
func (h *Hold) Excludes(other *Hold) bool {
	return h.Client != other.Client && h.Mode.Excludes(other.Mode)
}
