package model_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/lockproof/lockproof/linearizability/internal/model"
)

// turns returns n holds of two clients that take turns. Hold i lasts from 10i to 10i+5, and has the token i+1.
func turns(n int) (holds []*model.Hold) {
	for i := range n {
		from := time.Duration(10 * i)
		holds = append(holds, &model.Hold{ID: i, Client: i % 2, Token: uint64(i + 1), Acquire: model.At(from), End: model.At(from + 5)})
	}
	return holds
}

func conflictOf(t *testing.T, m model.Model, holds []*model.Hold) (ids []int) {
	t.Helper()
	conflict, err := model.Conflict(t.Context(), m, holds)
	if err != nil {
		t.Fatal(err)
	}
	for _, h := range conflict {
		ids = append(ids, h.ID)
	}
	return ids
}

// Porcupine gets a long history in parts. A conflict must be found wherever these begin and end.
func TestConflictIsFoundAnywhereInALongHistory(t *testing.T) {
	const n = 1100
	for _, m := range []model.Model{model.Lock{Permits: 1}, model.Lease{Tokens: true}} {
		if ids := conflictOf(t, m, turns(n)); ids != nil {
			t.Fatalf("%T: holds that take turns have the conflict %v", m, ids)
		}
		for _, i := range []int{1, 511, 512, 513, 1024, n - 1} {
			overlap, token := turns(n), turns(n)
			overlap[i-1].End = model.At(overlap[i].Acquire.To + 1)
			token[i].Token = token[i-1].Token
			conflicts := map[string][]*model.Hold{"an overlap": overlap}
			if _, hasTokens := m.(model.Lease); hasTokens {
				conflicts["a repeated token"] = token
			}
			for name, holds := range conflicts {
				if got, want := conflictOf(t, m, holds), []int{i, i - 1}; !slices.Equal(got, want) {
					t.Errorf("%T: with %s the conflict is %v, want %v", m, name, got, want)
				}
			}
		}
	}
}

func TestConflictWithAReaderThatOutlastsManyOthers(t *testing.T) {
	const n = 1100
	holds := turns(n)
	for _, h := range holds[:n-1] {
		h.Shared = true
	}
	holds[0].End = model.At(model.Never)
	if got, want := conflictOf(t, model.Lock{Permits: 1}, holds), []int{n - 1, 0}; !slices.Equal(got, want) {
		t.Errorf("the conflict is %v, want %v", got, want)
	}
}

// Only porcupine can accept a history, so a stopped search has no answer even for a good one.
func TestConflictHasNoAnswerWhenStopped(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if conflict, err := model.Conflict(ctx, model.Lock{Permits: 1}, turns(2)); conflict != nil || !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, %v; want no conflict and %v", conflict, err, context.Canceled)
	}
}

// Thirty clients got one of 29 permits at unknown times, so every order must be tried to see that none works.
func TestConflictGivesUpOnAnExponentialSearch(t *testing.T) {
	holds := turns(30)
	for _, h := range holds {
		h.Acquire, h.End = model.Interval{From: 0, To: 10}, model.At(20)
	}
	if conflict, err := model.Conflict(t.Context(), model.Lock{Permits: 29}, holds); conflict != nil || !errors.Is(err, model.ErrTooHard) {
		t.Errorf("got %v, %v; want no conflict and %v", conflict, err, model.ErrTooHard)
	}
}

// Forty slow tries report the second holder, and one reports the first. Porcupine tries the second
// grant too early, and must not try every subset of the forty before it gives up on that.
func TestManyConcurrentReportsAreDecided(t *testing.T) {
	holds := []*model.Hold{
		{ID: 0, Client: 0, Acquire: model.At(0), End: model.Interval{From: 1, To: model.Never}},
		{ID: 1, Client: 1, Acquire: model.Interval{From: 60, To: 500}, End: model.At(600)},
		{ID: 2, Client: 0, Kind: model.Reported, Acquire: model.Interval{From: 70, To: 80}},
	}
	for i := range time.Duration(40) {
		holds = append(holds, &model.Hold{ID: len(holds), Client: 1, Kind: model.Reported, Acquire: model.Interval{From: 10 + i, To: 200 - i}})
	}
	if ids := conflictOf(t, model.Lease{}, holds); ids != nil {
		t.Errorf("the conflict is %v, want none", ids)
	}

	// The longer reports, which are right, do not hide a short one that is wrong.
	wrong := &model.Hold{ID: len(holds), Client: 1, Kind: model.Reported, Acquire: model.Interval{From: 52, To: 55}}
	if got, want := conflictOf(t, model.Lease{}, append(holds, wrong)), []int{wrong.ID}; !slices.Equal(got, want) {
		t.Errorf("the conflict is %v, want %v", got, want)
	}
}
