package fence_test

import (
	"errors"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/lock/fence"
)

func TestGuardRejectsSmallerTokens(t *testing.T) {
	var g fence.Guard
	failed := errors.New("failed")
	for _, c := range []struct {
		token, newest uint64
		admitted      bool
	}{
		{0, 0, false}, {3, 0, true}, {3, 3, true}, {2, 3, false}, {0, 3, false}, {5, 3, true}, {4, 5, false},
	} {
		called := false
		err := g.Do(c.token, func() error { called = true; return failed })
		if called != c.admitted || c.admitted && err != failed {
			t.Errorf("token %d after %d: called %v: %v", c.token, c.newest, called, err)
		}
		var stale *fence.StaleError
		if !c.admitted && (!errors.Is(err, fence.ErrStale) || !errors.As(err, &stale) || *stale != fence.StaleError{Token: c.token, Newest: c.newest}) {
			t.Errorf("token %d after %d: %v", c.token, c.newest, err)
		}
	}
}

func TestGuardGreaterTokenWaitsForAccesses(t *testing.T) {
	var g fence.Guard
	var wg sync.WaitGroup
	inside := make([]int, 101) // accesses in progress, by token
	var mu sync.Mutex
	enter := func(token uint64, by int) {
		mu.Lock()
		defer mu.Unlock()
		inside[token] += by
		for other, n := range inside {
			if n > 0 && uint64(other) != token && by > 0 {
				t.Errorf("accesses with tokens %d and %d at the same time", token, other)
			}
		}
	}
	for range 8 {
		wg.Go(func() {
			for token := uint64(1); token <= 100; token++ {
				_ = g.Do(token, func() error {
					enter(token, 1)
					enter(token, -1)
					return nil
				})
			}
		})
	}
	wg.Wait()
	if err := g.Do(99, func() error { return nil }); !errors.Is(err, fence.ErrStale) {
		t.Error(err)
	}
}

// guarded is a counter whose accesses are recorded for the checker.
type guarded struct {
	g          fence.Guard
	writesOnly bool
	value      int64
	h          history.Events
}

type holder struct {
	client int
	token  uint64
	read   int64
	reads  bool // next
	out    bool
}

func (r *guarded) event(h *holder, op history.Op, phase history.Phase) *history.Event {
	r.h = append(r.h, history.Event{
		At: int64(len(r.h)) * 1000, Client: h.client, Process: h.client, Op: op, Phase: phase, Lock: "a",
	})
	return &r.h[len(r.h)-1]
}

// grant gives h the next token. The previous holder may continue, as if it had been paused.
func (r *guarded) grant(h *holder, token uint64) {
	r.event(h, history.OpAcquire, history.Invoke)
	e := r.event(h, history.OpAcquire, history.OK)
	e.Token, e.Grant = token, int64(token)
	*h = holder{client: h.client, token: token, reads: true}
}

// access reads the counter, or writes what h has read plus one.
func (r *guarded) access(h *holder) {
	op, value := history.OpWrite, h.read+1
	if h.reads {
		op, value = history.OpRead, r.value
	}
	var err error
	if !h.reads || !r.writesOnly {
		err = r.g.Do(h.token, func() error { return nil })
	}
	e := r.event(h, op, history.OK)
	e.Token, e.Grant, e.Fenced, e.Value = h.token, int64(h.token), true, value
	switch {
	case err != nil:
		e.Phase, h.out = history.Fail, true
	case h.reads:
		h.read = value
	default:
		r.value = value
	}
	h.reads = !h.reads
}

// play lets holders access the counter in a random order.
func play(t *testing.T, seed uint64, writesOnly bool) verdict.Property {
	t.Helper()
	random := rand.New(rand.NewPCG(seed, 0))
	r := &guarded{writesOnly: writesOnly}
	holders := []*holder{{client: 0}, {client: 1}, {client: 2}}
	token := uint64(0)
	for range 60 {
		h := holders[random.IntN(len(holders))]
		if h.token == 0 || h.out {
			token++
			r.grant(h, token)
			continue
		}
		r.access(h)
	}
	v := linearizability.Check(t.Context(), history.Params{Promises: history.Promises{Tokens: true}}, r.h)
	p, ok := v.Property(verdict.ProtectedEffectFenced)
	if !ok || v.Malformed != "" {
		t.Fatalf("seed %d: not checked: %s", seed, v.Malformed)
	}
	return p
}

// The checker finds no violation behind a Guard, and lost updates behind one that
// checks only writes.
func TestGuardAgreesWithChecker(t *testing.T) {
	lost := 0
	for seed := range uint64(200) {
		if p := play(t, seed, false); p.Verdict != verdict.OK {
			t.Errorf("seed %d: %s: %s", seed, p.Verdict, p.Detail)
		}
		if p := play(t, seed, true); p.Verdict == verdict.Violation {
			lost++
		}
	}
	if lost == 0 {
		t.Error("unchecked reads caused no lost update, so the test is too weak")
	}
}

func TestTableRejectsUnsafeNames(t *testing.T) {
	for _, name := range []fence.Table{"", ".", "a.", "1a", "a b", "a;b", `a"`, "a.b.c", "ä"} {
		if err := name.Create(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "table name") {
			t.Errorf("%q: %v", name, err)
		}
		if err := name.Check(t.Context(), nil, "x", 1); err == nil || !strings.Contains(err.Error(), "table name") {
			t.Errorf("%q: %v", name, err)
		}
	}
}
