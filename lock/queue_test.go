package lock

import (
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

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

func TestReadersNextToEachOtherHaveOneTurn(t *testing.T) {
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

func TestAGrantDropsThoseWhoseTurnHasPassed(t *testing.T) {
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

// Whoever was dropped while it was slow comes back to its place.
func TestTicketsKeepTheOrderOfArrival(t *testing.T) {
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

func TestHoldingBackGrowsWithEachTurnAndEnds(t *testing.T) {
	c := &Client{cfg: Config{PollEvery: time.Second}}
	s, last := queueOf(strings.Repeat("A ", 100)), time.Duration(-1)
	for turn := range 101 {
		d := c.turnDelay(s, turn)
		if d <= last {
			t.Errorf("turn %d holds back for %s, and the one before for %s", turn, d, last)
		}
		last = d
	}
	if last > 100*time.Second { // two and a half leases for a hundred that have died
		t.Errorf("the last of 100 holds back for %s", last)
	}
}

// Two clients died with two places each. The next one is alive, and reads the record once a second.
func TestWhoWaitsBehindDeadPlacesIsNotPassed(t *testing.T) {
	c := &Client{cfg: Config{PollEvery: time.Second}}
	s := queueOf("A A A A A A")
	for i, owner := range strings.Fields("x y x y alive next") {
		s.queue[i].owner, s.queue[i].ttl = owner, 10*time.Second
	}
	if d := c.turnDelay(s, 5) - c.turnDelay(s, 4); d < 5*time.Second/4 {
		t.Errorf("the next client gives the one before it %s", d)
	}
}

// A lock that was held for long is free. The first waiter, which was told to read seldom, reads it before the
// second takes it: also if its pause is the longest that chance allows, and its clock slow by a hundredth.
func TestWhoReadsSeldomDoesNotMissItsTurn(t *testing.T) {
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
func TestWhoHasASlowClockIsNotPassedAfterADeath(t *testing.T) {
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

// Once the queue is empty again a newcomer gets the ticket of one that was dropped.
func TestWhoComesBackIsBeforeANewcomer(t *testing.T) {
	s := &state{token: 17}
	slow := waiter{holder: holder{id: "slow"}, ticket: s.ticketFor(17)}
	next := s.withWaiter(waiter{holder: holder{id: "new"}, ticket: s.ticketFor(17)}).withWaiter(slow)
	if got := names(next.withWaiter(slow)); got != "slow new" {
		t.Errorf("the queue is %q", got)
	}
}

// c waited while the lock had token 17, was passed, and finds the queue empty but for one who came after it.
func TestWhoWasPassedComesBeforeThoseWhoQueuedLater(t *testing.T) {
	s := &state{token: 17}
	passed := waiter{holder: holder{id: "passed"}, ticket: s.ticketFor(17) + 1}
	s = &state{token: 18}
	later := waiter{holder: holder{id: "later"}, ticket: s.ticketFor(17)}
	if got := names(s.withWaiter(later).withWaiter(passed)); got != "passed later" {
		t.Errorf("the queue is %q", got)
	}
}

// A could have taken the lock, and gives up instead, just before B would have passed it.
func TestWhoMovesUpHasAWholeTurn(t *testing.T) {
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
