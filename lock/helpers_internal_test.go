package lock

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// Some decisions matter only at instants that no end-to-end test reaches reliably: a
// lease expires in the nanosecond of a reply, or a client is closed between two
// statements. Their tests call one function, with the store and clock of this file.

// oneKeyStore holds one record. before is called for each request; if it returns an
// error, the request fails with it and has no effect.
type oneKeyStore struct {
	calls  []string
	before func(op string) error
	value  []byte
	rev    int // 0: there is none
	last   int
}

func (s *oneKeyStore) record(op string) error {
	s.calls = append(s.calls, op)
	if s.before == nil {
		return nil
	}
	return s.before(op)
}

func (s *oneKeyStore) revision() Revision {
	if s.rev == 0 {
		return ""
	}
	return Revision(strconv.Itoa(s.rev))
}

func (s *oneKeyStore) Get(context.Context, string) (Record, error) {
	if err := s.record("get"); err != nil {
		return Record{}, err
	}
	if s.rev == 0 {
		return Record{}, ErrNotFound
	}
	return Record{Value: s.value, Revision: s.revision()}, nil
}

func (s *oneKeyStore) CompareAndSwap(_ context.Context, _ string, old Revision, value []byte) (Revision, error) {
	if err := s.record("cas"); err != nil {
		return "", err
	}
	if old != s.revision() {
		return "", ErrConflict
	}
	s.put(value)
	return s.revision(), nil
}

func (s *oneKeyStore) Delete(_ context.Context, _ string, old Revision) error {
	if err := s.record("delete"); err != nil {
		return err
	}
	if old != s.revision() {
		return ErrConflict
	}
	s.value, s.rev = nil, 0
	return nil
}

func (s *oneKeyStore) put(value []byte) {
	s.last++
	s.value, s.rev = value, s.last
}

// manualRuntime has a clock that only Sleep advances. It always yields the shortest
// jitter, and starts no tasks.
type manualRuntime struct {
	SystemRuntime
	now   time.Duration
	slept []time.Duration
	onGo  func()
}

func (r *manualRuntime) Now() time.Duration { return r.now }

func (r *manualRuntime) Sleep(ctx context.Context, d time.Duration) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	r.slept = append(r.slept, d)
	r.now += d
	return nil
}

func (r *manualRuntime) Go(func()) (join func()) {
	if r.onGo != nil {
		r.onGo()
	}
	return func() {}
}

func (r *manualRuntime) GoWithin(_ time.Duration, f func()) (join func()) { return r.Go(f) }

func (*manualRuntime) Uint64() uint64 { return 0 }

const (
	testTTL      = 9 * time.Second
	testValidFor = 8910 * time.Millisecond // when a lease ends for its holder
	testTakeover = 9090 * time.Millisecond // when others may take the lock over
	testPoll     = 750 * time.Millisecond  // the shortest poll interval
)

// newManualClient returns a client on a oneKeyStore and a manualRuntime, one hour after
// boot.
func newManualClient(t *testing.T) (*Client, *oneKeyStore, *manualRuntime) {
	t.Helper()
	s, rt := &oneKeyStore{}, &manualRuntime{now: time.Hour}
	c, err := New(s, rt, Config{Owner: "a", TTL: testTTL, PollEvery: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	return c, s, rt
}

// testHolder returns the holder with the given id.
func testHolder(id string, seq uint64) holder {
	return holder{id: id, owner: id, ttl: testTTL, seq: seq}
}

// putView stores state and returns the view of a client that reads it now.
func (s *oneKeyStore) putView(c *Client, state *state) *view {
	s.put(state.encode())
	return c.rules.observe(nil, s.revision(), state, c.rt.Now())
}

// newTestLease returns a lease that was granted now, with the id a-1 and token 3. Its record is in the store.
func newTestLease(c *Client, s *oneKeyStore) *Lease {
	now := c.rt.Now()
	l := &Lease{c: c, name: "k", id: "a-1", token: 3, v: s.putView(c, exclusive(3, testHolder("a-1", 0))), end: now + testValidFor, sentAt: now}
	l.ctx, l.cancel = context.WithCancelCause(context.Background())
	l.work, l.stop = context.WithCancel(context.Background())
	return l
}

func wantRequests(t *testing.T, s *oneKeyStore, what string, want ...string) {
	t.Helper()
	if !slices.Equal(s.calls, want) {
		t.Errorf("%s: requests %v, want %v", what, s.calls, want)
	}
	s.calls = nil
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
