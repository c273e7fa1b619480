package sim_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/sim"
)

// scriptedMoves chooses the moves named in want, and after that always the first.
type scriptedMoves struct {
	w    *sim.World
	want []string
	all  []string // all moves offered
}

func (m *scriptedMoves) Choose(stream string, n uint64) uint64 {
	if stream != sim.MoveStream {
		return 0
	}
	chosen := 0
	for i, move := range m.w.Moves() {
		m.all = append(m.all, move.String())
		if len(m.want) > 0 && move.String() == m.want[0] {
			m.want = m.want[1:]
			chosen = i
			break
		}
	}
	return uint64(chosen)
}

// race has two clients create the same key, and returns their errors and the world.
func race(t *testing.T, moves sim.Moves, want ...string) (errs [2]error, w *sim.World) {
	t.Helper()
	m := &scriptedMoves{want: want}
	w = newWorld(t, sim.Config{Chooser: m, Clients: 2, Moves: &moves})
	m.w = w
	for i := range errs {
		n := w.Node(i)
		errs[i] = errors.New("no answer")
		n.Go(func() { _, errs[i] = n.Store().CompareAndSwap(context.Background(), "k", "", []byte{byte(i)}) })
	}
	run(t, w, time.Minute)
	if len(m.want) > 0 {
		t.Fatalf("there was no move %q, only %q", m.want[0], m.all)
	}
	return errs, w
}

func TestMovesOrderRequests(t *testing.T) {
	for first, want := range []string{"n0 cas is served", "n1 cas is served"} {
		errs, _ := race(t, sim.Moves{}, want)
		if errs[first] != nil || !errors.Is(errs[1-first], lock.ErrConflict) {
			t.Errorf("%s first: %v", want, errs)
		}
	}
}

func TestMovesInjectFaults(t *testing.T) {
	moves := sim.Moves{Faults: 1, Crashes: 1, Drops: 1, Pauses: 1, PauseMin: time.Second, PauseMax: time.Second}
	for _, x := range []struct {
		move     string
		written  byte
		answered bool
	}{
		{"n0 cas is sent", 0, true},
		{"n0 cas is lost", 1, false},
		{"n0 cas will be served and its answer lost", 0, false},
		{"n0 cas is held back by a pause of its process", 1, true},
		{"n0 cas will be served and its process paused", 0, true},
		{"n0 cas is not sent as its process crashes", 1, false},
		{"n0 cas will be served and its process crash", 0, false},
	} {
		errs, w := race(t, moves, x.move)
		r, _ := w.Peek("k")
		answered := errs[0] == nil || errors.Is(errs[0], lock.ErrConflict)
		if !slices.Equal(r.Value, []byte{x.written}) || answered != x.answered {
			t.Errorf("%s: %v was written, the answer was %v", x.move, r.Value, errs[0])
		}
	}
}

func TestMovesRejectsInvalidConfig(t *testing.T) {
	for _, c := range []sim.Config{
		{Moves: &sim.Moves{}, PreemptEvery: 1},
		{Moves: &sim.Moves{PauseMin: 2, PauseMax: 1}},
	} {
		c.Chooser, c.Clients = sim.NewRandom(1), 1
		if _, err := sim.New(c); err == nil {
			t.Errorf("%+v was accepted", *c.Moves)
		}
	}
}
