package live

import (
	"context"
	"slices"
	"sync"
)

// line is the queue of the chunks of one direction. A chunk that is held in it blocks those behind it, which
// happens only in a [Race].
type line struct {
	room    chan struct{} // has an element for each chunk
	changed chan struct{} // wakes take

	mu      sync.Mutex
	cleared []*chunk // go first, because their holds have ended
	waiting []*chunk
}

func newLine() *line {
	return &line{room: make(chan struct{}, maxChunksInFlight), changed: make(chan struct{}, 1)}
}

// add queues a chunk, unless ctx ends before there is room.
func (l *line) add(ctx context.Context, next *chunk) {
	select {
	case l.room <- struct{}{}:
	case <-ctx.Done():
		return
	}
	// A hold that also stops the client is left to conn.hold. A request that is answered needs no turn at the server.
	holds := slices.DeleteFunc(slices.Clone(next.faults), func(in *injection) bool { return !in.holds || in.apply != nil })
	isAnswered := slices.ContainsFunc(next.faults, func(in *injection) bool { return in.fate == answered })
	l.change(func() {
		next.holds = len(holds)
		l.waiting = append(l.waiting, next)
		if isAnswered {
			l.advance(next)
		}
	})
	for _, in := range holds {
		in.onEnd(func() {
			l.change(func() {
				next.holds--
				l.advance(next)
			})
		})
	}
}

func (l *line) change(f func()) {
	l.mu.Lock()
	f()
	l.mu.Unlock()
	select {
	case l.changed <- struct{}{}:
	default:
	}
}

// advance clears the chunks that nothing holds up any more. If free is not held and may overtake, it goes first,
// with the chunks that must lead it. l.mu must be held.
func (l *line) advance(free *chunk) {
	at := slices.Index(l.waiting, free)
	if at < 0 {
		return
	}
	blocked := false
	var rest []*chunk
	for i, next := range l.waiting {
		blocked = blocked || next.holds > 0
		if passes := free.overtakes && free.holds == 0 && (i == at || i < at && next.leads); passes || !blocked {
			l.cleared = append(l.cleared, next)
		} else {
			rest = append(rest, next)
		}
	}
	l.waiting = rest
}

// take returns the next chunk, or nil if ctx ends first.
func (l *line) take(ctx context.Context) *chunk {
	for {
		if next := l.pop(); next != nil {
			<-l.room
			return next
		}
		select {
		case <-l.changed:
		case <-ctx.Done():
			return nil
		}
	}
}

func (l *line) pop() *chunk {
	l.mu.Lock()
	defer l.mu.Unlock()
	from := &l.cleared
	if len(l.cleared) == 0 {
		from = &l.waiting
	}
	if len(*from) == 0 || (*from)[0].holds > 0 {
		return nil
	}
	next := (*from)[0]
	(*from)[0], *from = nil, (*from)[1:]
	return next
}
