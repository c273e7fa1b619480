package lock

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// Some decisions matter only in a moment that no run of the whole lock reaches reliably: when a lease ends in
// the very nanosecond of a reply, or a client is closed between two lines. Their tests look at one function, with
// the store and the clock of this file.

// cell is a store for one record. before is called with each request; if it returns an error, the request fails
// with that, and nothing is done.
type cell struct {
	asked  []string
	before func(op string) error
	value  []byte
	rev    int // 0: there is none
	last   int
}

func (s *cell) ask(op string) error {
	s.asked = append(s.asked, op)
	if s.before == nil {
		return nil
	}
	return s.before(op)
}

func (s *cell) revision() Revision {
	if s.rev == 0 {
		return ""
	}
	return Revision(strconv.Itoa(s.rev))
}

func (s *cell) Get(context.Context, string) (Record, error) {
	if err := s.ask("get"); err != nil {
		return Record{}, err
	}
	if s.rev == 0 {
		return Record{}, ErrNotFound
	}
	return Record{Value: s.value, Revision: s.revision()}, nil
}

func (s *cell) CompareAndSwap(_ context.Context, _ string, old Revision, value []byte) (Revision, error) {
	if err := s.ask("cas"); err != nil {
		return "", err
	}
	if old != s.revision() {
		return "", ErrConflict
	}
	s.put(value)
	return s.revision(), nil
}

func (s *cell) Delete(_ context.Context, _ string, old Revision) error {
	if err := s.ask("delete"); err != nil {
		return err
	}
	if old != s.revision() {
		return ErrConflict
	}
	s.value, s.rev = nil, 0
	return nil
}

func (s *cell) put(value []byte) {
	s.last++
	s.value, s.rev = value, s.last
}

// stillRuntime has a clock that only sleeps advance, by the shortest pause that the lock may choose. It starts no
// task.
type stillRuntime struct {
	SystemRuntime
	now   time.Duration
	slept []time.Duration
	onGo  func()
}

func (r *stillRuntime) Now() time.Duration { return r.now }

func (r *stillRuntime) Sleep(ctx context.Context, d time.Duration) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	r.slept = append(r.slept, d)
	r.now += d
	return nil
}

func (r *stillRuntime) Go(func()) (join func()) {
	if r.onGo != nil {
		r.onGo()
	}
	return func() {}
}

func (r *stillRuntime) GoWithin(_ time.Duration, f func()) (join func()) { return r.Go(f) }

func (*stillRuntime) Uint64() uint64 { return 0 }

const (
	stillTTL  = 9 * time.Second
	stillEnd  = 8910 * time.Millisecond // when a lease ends for its holder
	stillTake = 9090 * time.Millisecond // when others may take the lock over
	stillPoll = 750 * time.Millisecond  // a pause between two reads
)

// stillClient returns a client with a store and a clock of this file. It is an hour after the machine's start.
func stillClient(t *testing.T) (*Client, *cell, *stillRuntime) {
	t.Helper()
	s, rt := &cell{}, &stillRuntime{now: time.Hour}
	c, err := New(s, rt, Config{Owner: "a", TTL: stillTTL, PollEvery: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	return c, s, rt
}

// stillHolder is the holder with the given id.
func stillHolder(id string, seq uint64) holder {
	return holder{id: id, owner: id, ttl: stillTTL, seq: seq}
}

// seen returns the view after the record has been read now.
func (s *cell) seen(c *Client, state *state) *view {
	s.put(state.encode())
	return c.rules.observe(nil, s.revision(), state, c.rt.Now())
}

// stillLease returns a lease that was granted now, with the id a-1 and token 3. Its record is in the store.
func stillLease(c *Client, s *cell) *Lease {
	now := c.rt.Now()
	l := &Lease{c: c, name: "k", id: "a-1", token: 3, v: s.seen(c, exclusive(3, stillHolder("a-1", 0))), end: now + stillEnd, sentAt: now}
	l.ctx, l.cancel = context.WithCancelCause(context.Background())
	l.work, l.stop = context.WithCancel(context.Background())
	return l
}

func wantAsked(t *testing.T, s *cell, what string, want ...string) {
	t.Helper()
	if !slices.Equal(s.asked, want) {
		t.Errorf("%s: the store was asked %v, want %v", what, s.asked, want)
	}
	s.asked = nil
}

// queueOf returns a record whose queue is written as "a B c": upper-case letters want the
// lock exclusively, the others want to read.
func queueOf(text string) *state {
	s := &state{token: 1}
	for i, name := range strings.Fields(text) {
		w := waiter{holder{id: name, ttl: 40 * time.Second}, Shared, uint64(i)}
		if strings.ToUpper(name) == name {
			w.mode = Exclusive
		}
		s.queue = append(s.queue, w)
	}
	return s
}

func names(s *state) string {
	var all []string
	for _, w := range s.queue {
		all = append(all, w.id)
	}
	return strings.Join(all, " ")
}

func exclusive(token uint64, h holder) *state {
	return &state{token: token, mode: Exclusive, holders: []holder{h}}
}

func (r mutatingRuntime) LockMutation() string { return r.mutation }

func (nilRuntime) Uint64() uint64 { return 1 }
