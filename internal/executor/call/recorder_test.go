package call

import (
	"slices"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
)

func TestRecorderSortsByTime(t *testing.T) {
	var now time.Duration
	r := &recorder{now: func() time.Duration { return now }}
	event := func(client int) history.Event { return history.Event{Client: client} }
	now = 10
	r.add(event(0))
	now = 30
	r.add(event(1))
	r.addAt(20, event(2)) // noticed late
	r.addAt(30, event(3)) // same time as event 1, so after it
	now = 40
	r.add(event(4))
	now = 41
	r.add(event(5)) // too late
	var clients []int
	for _, e := range r.Take(0, 40, nil) {
		clients = append(clients, e.Client)
	}
	if want := []int{0, 2, 1, 3, 4}; !slices.Equal(clients, want) {
		t.Errorf("clients in the order %v, want %v", clients, want)
	}
}

func TestRecorderNumbering(t *testing.T) {
	r := &recorder{}
	if a, b := r.newGrant(), r.newGrant(); a != 1 || b != 2 {
		t.Errorf("grants %d and %d", a, b)
	}
	if a, b := r.newProcess(), r.newProcess(); a != 0 || b != 1 {
		t.Errorf("processes %d and %d", a, b)
	}
}

// TestResourceFencing interleaves the accesses of two holders, with tokens 1 (a) and 2 (b). Lowercase
// letters are reads, and uppercase letters are writes.
func TestResourceFencing(t *testing.T) {
	for _, c := range []struct {
		steps            string
		fenced, unfenced int64 // the counters at the end
		refused          int
		why              string
	}{
		{"aAbB", 2, 2, 0, "one after the other"},
		{"abAB", 1, 1, 1, "the old holder's write is refused; without fencing the new one's is lost"},
		{"abBA", 1, 1, 1, "the old holder's write is refused; without fencing it is a lost update"},
		{"bBaA", 1, 2, 1, "the old holder's read is refused, so it does not make a fenced write"},
		{"baBA", 1, 1, 1, "fencing only the writes would have let the read through"},
		{"aAaAbBbB", 4, 4, 0, "several in one grant"},
		{"bBaAbB", 2, 3, 1, "the old holder comes between two of the new one's"},
	} {
		rec := &recorder{now: func() time.Duration { return 0 }}
		r := &resource{rec: rec, counters: map[string]counters{}}
		grants := map[rune]history.Event{'a': {Client: 0, Token: 1, Grant: 1}, 'b': {Client: 1, Token: 2, Grant: 2}}
		read := map[rune]counters{}
		for _, step := range c.steps {
			who := step | ' ' // lowercase
			if step == who {
				read[who] = r.read(grants[who])
			} else {
				r.write(grants[who], read[who])
			}
		}
		refused := 0
		for _, e := range rec.history {
			if e.Phase == history.Fail {
				refused++
				if !e.Fenced {
					t.Errorf("%s: an access without a token was refused", c.steps)
				}
			}
		}
		if r.counters[""].fenced != c.fenced || r.counters[""].unfenced != c.unfenced || refused != c.refused {
			t.Errorf("%s (%s): fenced %d, unfenced %d, %d refused, want %d, %d, %d", c.steps, c.why,
				r.counters[""].fenced, r.counters[""].unfenced, refused, c.fenced, c.unfenced, c.refused)
		}
	}
}

func TestResourceWithoutTokenIsUnfenced(t *testing.T) {
	rec := &recorder{now: func() time.Duration { return 0 }}
	r := &resource{rec: rec, counters: map[string]counters{}}
	r.write(history.Event{Lock: "b"}, r.read(history.Event{Lock: "b"}))
	if len(rec.history) != 2 || rec.history[0].Fenced || rec.history[1].Fenced || r.counters["b"].unfenced != 1 || r.counters[""].unfenced != 0 {
		t.Errorf("history %v, counters %v", rec.history, r.counters)
	}
}
