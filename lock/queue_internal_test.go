package lock

import (
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func TestQueueAdjacentReadersShareTurn(t *testing.T) {
	for _, c := range []struct {
		queue, place string
		want         Mode
		turn         int
	}{
		{"", "", Exclusive, 0},
		{"", "", Shared, 0},
		{"A B", "A", Exclusive, 0},
		{"A B", "B", Exclusive, 1},
		{"A B", "", Exclusive, 2},
		{"a b C d e F", "b", Shared, 0},
		{"a b C d e F", "C", Exclusive, 1},
		{"a b C d e F", "e", Shared, 2},
		{"a b C d e F", "F", Exclusive, 3},
		{"a b", "", Shared, 0},
		{"a b", "", Exclusive, 1},
		{"a B", "", Shared, 2},
	} {
		if got := turnOf(queueOf(c.queue), c.place, c.want); got != c.turn {
			t.Errorf("queue %q: %q, who wants %s, has turn %d, want %d", c.queue, c.place, c.want, got, c.turn)
		}
	}
}

func TestQueueGrantDropsSkippedWaiters(t *testing.T) {
	for _, c := range []struct{ queue, place, left string }{
		{"A B C", "A", "B C"},
		{"A B C", "C", ""},
		{"a b C d", "b", "a C d"},
		{"A b c D", "c", "b D"},
		{"A B", "newcomer", ""},
	} {
		s := queueOf(c.queue)
		if got := names(s.withoutWaiters(c.place, turnOf(s, c.place, Exclusive))); got != c.left {
			t.Errorf("%q takes the lock from the queue %q, which leaves %q, want %q", c.place, c.queue, got, c.left)
		}
		if names(s) != c.queue {
			t.Errorf("the record that was read changed to %q", names(s))
		}
	}
}

// A waiter that was dropped for being slow returns to its position.
func TestQueueTicketsKeepArrivalOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := &state{}
		var all []waiter
		for i := range rapid.IntRange(1, 9).Draw(t, "waiters") {
			s.token += uint64(rapid.IntRange(0, 2).Draw(t, "grants"))
			w := waiter{holder: holder{id: string(rune('a' + i))}, ticket: s.ticketFor(s.token)}
			s, all = s.withWaiter(w), append(all, w)
		}
		want := names(s)
		if first := strings.Fields("a b c d e f g h i")[:len(all)]; want != strings.Join(first, " ") {
			t.Fatalf("queue %q of %d", want, len(all))
		}
		for _, i := range rapid.SliceOf(rapid.IntRange(0, len(all)-1)).Draw(t, "dropped") {
			s = s.withoutWaiters(all[i].id, 0).withWaiter(all[i])
			if got := names(s); got != want {
				t.Fatalf("after %q came back: %q, want %q", all[i].id, got, want)
			}
		}
	})
}

// Once the queue is empty again a newcomer gets the ticket of one that was dropped.
func TestQueueReturningWaiterWinsTie(t *testing.T) {
	s := &state{token: 17}
	slow := waiter{holder: holder{id: "slow"}, ticket: s.ticketFor(17)}
	next := s.withWaiter(waiter{holder: holder{id: "new"}, ticket: s.ticketFor(17)}).withWaiter(slow)
	if got := names(next.withWaiter(slow)); got != "slow new" {
		t.Errorf("the queue is %q", got)
	}
}

// A waiter from token 17 was overtaken, and finds only a later arrival in the queue.
func TestQueueSkippedWaiterPrecedesLaterOnes(t *testing.T) {
	s := &state{token: 17}
	passed := waiter{holder: holder{id: "passed"}, ticket: s.ticketFor(17) + 1}
	s = &state{token: 18}
	later := waiter{holder: holder{id: "later"}, ticket: s.ticketFor(17)}
	if got := names(s.withWaiter(later).withWaiter(passed)); got != "passed later" {
		t.Errorf("the queue is %q", got)
	}
}

// A later waiter waits for the longest lease that the waiters ahead must observe.
func TestQueueNewcomerWaitsForAllHolders(t *testing.T) {
	c, s, rt := newManualClient(t)
	short, long := testHolder("r-1", 0), testHolder("r-2", 0)
	long.ttl = 2 * testTTL
	waits := waiter{holder: testHolder("b-1", 0), mode: Exclusive}
	at := func(holders ...holder) time.Duration {
		a := &attempt{c: c, v: s.putView(c, (&state{}).heldBy(Shared, 3, holders...).withWaiter(waits)), began: rt.now}
		return a.turnAt(0, 1)
	}
	if both := at(short, long); both != at(long) || both != at(long, short) || both <= at(short) {
		t.Errorf("it may take the lock at %s, %s and %s", at(short, long), at(long), at(short))
	}
}

func TestQueueEntryOfUnknownAgeIsNotFresh(t *testing.T) {
	c, _, _ := newManualClient(t)
	queued := (&state{token: 3}).withWaiter(waiter{holder: testHolder("b-1", 0), mode: Exclusive})
	const soonAfterTheStart = time.Second
	if c.rules.observe(nil, "1", queued, soonAfterTheStart).headIsFresh(soonAfterTheStart) {
		t.Error("an entry present at the first read counts as fresh")
	}
}

// The reply to a release arrived after a long pause, so the client treats a record
// that is many grants old as new.
func TestQueueTicketIsNoOlderThanAcquire(t *testing.T) {
	c, s, _ := newManualClient(t)
	crowded := func(token uint64) *view {
		next := exclusive(token, testHolder("b-1", 0))
		for _, id := range []string{"c-1", "d-1", "e-1", "f-1"} {
			next = next.withWaiter(waiter{testHolder(id, 0), Exclusive, next.ticketFor(token - 1)})
		}
		return s.putView(c, next)
	}
	a := &attempt{c: c, name: "k", ctx: t.Context(), o: acquireOptions{mode: Exclusive}, v: crowded(9)}
	a.v.roundTrip = time.Millisecond
	crowded(16)
	for range 3 {
		if _, done, err := a.step(t.Context()); done || err != nil {
			t.Fatal(done, err)
		}
	}
	if turn := turnOf(a.v.state, a.entryID, Exclusive); !a.enqueued || turn != 4 {
		t.Errorf("enqueued %t with %d turns ahead, want an entry behind all four", a.enqueued, turn)
	}
}

func TestTurnDelayGrowsAndIsBounded(t *testing.T) {
	c := &Client{cfg: Config{PollEvery: time.Second}}
	s, last := queueOf(strings.Repeat("A ", 100)), time.Duration(-1)
	for turn := range 101 {
		d := c.turnDelay(s, turn)
		if d <= last {
			t.Errorf("turn %d yields for %s, and the one before for %s", turn, d, last)
		}
		last = d
	}
	if last > 100*time.Second { // two and a half leases for a hundred that have died
		t.Errorf("the last of 100 yields for %s", last)
	}
}

// Two clients died with two queue entries each. The next one is alive, and reads the
// record once a second.
func TestTurnDelayCoversLiveWaiterBehindDeadOnes(t *testing.T) {
	c := &Client{cfg: Config{PollEvery: time.Second}}
	s := queueOf("A A A A A A")
	for i, owner := range strings.Fields("x y x y alive next") {
		s.queue[i].owner, s.queue[i].ttl = owner, 10*time.Second
	}
	if d := c.turnDelay(s, 5) - c.turnDelay(s, 4); d < 5*time.Second/4 {
		t.Errorf("the next client gives the one before it %s", d)
	}
}

// A long-held lock is released. The first waiter has a large PollEvery, but must read
// the record before the second takes the lock, even with the largest jitter and a
// clock that is 1 % slow.
func TestTurnDelayExceedsPollInterval(t *testing.T) {
	const ttl = 10 * time.Second
	c := &Client{cfg: Config{TTL: ttl, PollEvery: 3 * time.Second}}
	s := queueOf("A B C D")
	for i := range s.queue {
		s.queue[i].ttl = ttl
	}
	for turn := range 2 {
		every := c.pollEvery(&view{state: s}, turn, time.Hour)
		pause := jitter(every, uint64(every/2))
		if left := c.turnDelay(s, turn+1) - c.turnDelay(s, turn); pause*101/100 >= left {
			t.Errorf("turn %d: a pause of %s, and the next one waits for %s", turn, pause, left)
		}
	}
}

// A holder with a long lease has died, and two with short ones wait. The clock of the first is as slow as the
// assumption allows, and that of the second as fast.
func TestTurnAllowsForClockDrift(t *testing.T) {
	const drift = 10_000 // ppm
	died := holder{id: "dead", ttl: 10 * time.Second}
	for _, ttl := range []time.Duration{time.Second, 5 * time.Second, 20 * time.Second} {
		s := queueOf("A B")
		s.mode, s.holders = Exclusive, []holder{died}
		for i := range s.queue {
			s.queue[i].ttl = ttl
		}
		c := &Client{cfg: Config{TTL: ttl, MaxClockDriftPPM: drift}, rules: correctRules(), watcher: struct{ Watcher }{}}
		at := takeoverAt(0, died.ttl, drift)
		second := (&attempt{c: c, v: &view{state: s}}).turnAt(at, 1)
		if first, second := at*100/99, second*100/101; second <= first {
			t.Errorf("ttl %s: the second takes the lock after %s, and the first after %s", ttl, second, first)
		}
	}
}

// A could take the lock but leaves the queue, just before B would have overtaken it.
func TestTurnRestartsWhenHeadLeaves(t *testing.T) {
	const ttl = 10 * time.Second
	c := &Client{cfg: Config{TTL: ttl}, rules: correctRules()}
	for at, holders := range map[time.Duration][]holder{0: nil, ttl: {{id: "dead", ttl: ttl}}} {
		s := queueOf("A B C")
		s.holders = holders
		for i := range s.queue {
			s.queue[i].ttl = ttl
		}
		left, rest := at+ttl/7-1, s.withoutWaiters(s.queue[0].id, 0)
		v := c.rules.observe(c.rules.observe(nil, "1", s, 0), "2", rest, left)
		v = c.rules.observe(v, "3", rest, left+time.Millisecond) // any other change does not count
		if got := (&attempt{c: c, v: v}).turnAt(at, 1) - left; got != ttl/7 {
			t.Errorf("%d holders: C leaves the lock to B for %s, want %s", len(holders), got, ttl/7)
		}
	}
}
