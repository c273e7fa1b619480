package linearizability

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
)

const second = int64(1e9)

// reader is a hold of a client whose acquire was answered, or is indeterminate, and that may end
// at any time.
func reader(client int32, from, by int64) hold {
	return hold{client: client, mode: history.Shared, takeLo: from, takeHi: by, endLo: from, endHi: never, gapLo: never, gapHi: never, endedBy: never}
}

// TestManyReadersWithUnknownOutcomes: a store that refuses requests leaves many acquires
// indeterminate. Trying each of them everywhere takes too many steps.
func TestManyReadersWithUnknownOutcomes(t *testing.T) {
	sub := &subhistory{ordered: true}
	for c := range int32(16) {
		from := int64(c) * second
		sub.holds = append(sub.holds, reader(c, from, from+second/2))
		for k := range int64(12) {
			asked := from + (2+5*k)*second
			sub.indeterminate = append(sub.indeterminate, reader(c, asked, never))
			sub.observed = append(sub.observed, observation{client: c, lo: asked + second/4, hi: asked + second, attempt: int32(len(sub.observed))})
		}
	}
	writer := reader(16, 200*second, 201*second)
	writer.mode = history.Exclusive
	sub.holds = append(sub.holds, writer)
	if found, steps := sub.order(); found.kind == noConflict {
		t.Errorf("ordering needs only %d steps here: this test shows nothing", steps)
	}
	var l linearizer
	if !l.orderWithIndeterminate(sub) {
		t.Error("no order was found")
	}
}

func TestAnIndeterminateAcquireIsInsertedWhereItFits(t *testing.T) {
	writer := func(from, to int64) hold {
		w := reader(1, from, from)
		w.mode, w.endLo, w.endHi = history.Exclusive, to, to
		return w
	}
	late := writer(5*second, 6*second)
	late.takeHi = 8 * second
	late.endHi = 9 * second
	for _, c := range []struct {
		name  string
		holds []hold
		lo    int64
		hi    int64
		want  bool
	}{
		{"while nobody holds the lock", nil, 2 * second, 3 * second, true},
		{"before a writer", []hold{writer(5*second, 9*second)}, 2 * second, 6 * second, true},
		{"after a writer", []hold{writer(2*second, 4*second)}, 3 * second, 5 * second, true},
		{"beside a writer", []hold{writer(2*second, 9*second)}, 3 * second, 5 * second, false},
		{"before a writer that may come later", []hold{late}, 7 * second, 7 * second, true},
		{"after a writer that came after an earlier hold", []hold{reader(0, second, second), writer(5*second, 6*second)}, 8 * second, 9 * second, true},
		{"before it was asked for", nil, 0, second / 2, false},
	} {
		sub := &subhistory{ordered: true, holds: c.holds, indeterminate: []hold{reader(0, second, never)},
			observed: []observation{{client: 0, lo: c.lo, hi: c.hi}}}
		var l linearizer
		if got := l.orderWithIndeterminate(sub); got != c.want {
			t.Errorf("%s: order found: %v, want %v", c.name, got, c.want)
		}
		if found, _ := sub.order(); (found.kind == noConflict) != c.want {
			t.Errorf("%s: the whole search disagrees: %+v", c.name, found)
		}
	}
}

// The same as a history: who reads the lock is named long after its lease, each time after an
// acquire without an answer.
func TestManyReadersWithUnknownOutcomesAreJudged(t *testing.T) {
	const clients, observer = 16, 16
	var h history.Events
	add := func(at int64, client, process int, phase history.Phase, holder int) {
		h = append(h, history.Event{At: at, Client: client, Process: process, Lock: "a", Op: history.OpAcquire, Phase: phase, Mode: history.Shared, Holder: holder, Held: holder > 0})
	}
	for c := range clients {
		from := int64(c) * second
		add(from, c, 100*c, history.Invoke, 0)
		add(from+second/2, c, 100*c, history.OK, 0)
		h[len(h)-1].Grant = int64(c + 1)
		for i, phase := range []history.Phase{history.Invoke, history.OK} {
			add(from+second*int64(6+i)/10, c, 100*c, phase, 0)
			h[len(h)-1].Op, h[len(h)-1].Grant = history.OpRelease, int64(c+1)
		}
		for k := range 12 {
			asked, process := from+int64(2+5*k)*second, 100*c+k+1
			add(asked, c, process, history.Invoke, 0)
			add(asked+second/8, c, process, history.Info, 0)
			add(asked+second/4, observer+c, 100*(observer+c), history.Invoke, 0)
			add(asked+second, observer+c, 100*(observer+c), history.Fail, c+1)
		}
	}
	add(290*second, 2*clients, 10_000, history.Invoke, 0)
	add(291*second, 2*clients, 10_000, history.OK, 0)
	h[len(h)-2].Mode, h[len(h)-1].Mode, h[len(h)-1].Grant = history.Exclusive, history.Exclusive, clients+1
	slices.SortStableFunc(h, func(a, b history.Event) int { return cmp.Compare(a.At, b.At) })
	p := history.Params{TTL: time.Second, End: 300 * time.Second, Promises: history.LeasePromises(time.Second, 0)}
	v := new(Checker).Check(t.Context(), p, h)
	if got, _ := v.Property(LockLinearizability); got.Verdict == Unknown || got.Verdict == Violation {
		t.Errorf("%s: %s", got.Verdict, got.Detail)
	}
}

// TestInsertionOutOfStepsProvesNothing has far more answers than its acquires can explain.
func TestInsertionOutOfStepsProvesNothing(t *testing.T) {
	const answers = 1 << 16
	sub := &subhistory{}
	for client := range int32(answers) {
		sub.observed = append(sub.observed, observation{client: client, lo: 1, hi: 2})
		if client < 2*insertSteps/answers {
			sub.indeterminate = append(sub.indeterminate, reader(client, 0, never))
		}
	}
	if new(linearizer).orderWithIndeterminate(sub) {
		t.Error("an order was found")
	}
}
