package timeline

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/model"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// ForModel returns holds in the terms of package model, each with its position as its ID. end returns the
// earliest time at which a hold may have ended. The latest start and the earliest end are the best for
// a linearization, so both are instants, unless the hold may have been over before it began.
func ForModel(holds []*index.Hold, end func(*index.Hold) time.Duration) []*model.Hold {
	all := make([]*model.Hold, len(holds))
	for i, h := range holds {
		m := &model.Hold{ID: i, Client: h.Client, Shared: h.Mode == history.Shared, Token: h.Token, Reacquired: true}
		m.Acquire, m.End = model.At(h.From), model.At(end(h))
		if m.End.To < h.From {
			m.Acquire.From, m.End.To = min(h.Acquire.From, h.From), h.From
		}
		all[i] = m
	}
	return all
}

// OwnEnd returns the end of h, for ForModel.
func OwnEnd(h *index.Hold) time.Duration { return h.To }

// Conflict is like model.Conflict, for ForModel(holds, end). Its result is in the order of holds.
func (p *Pass) Conflict(m model.Lock, holds []*index.Hold, end func(*index.Hold) time.Duration) (conflict []*index.Hold, err error) {
	found, err := model.Conflict(p.Context, m, ForModel(holds, end))
	slices.SortFunc(found, func(a, b *model.Hold) int { return a.ID - b.ID })
	for _, h := range found {
		conflict = append(conflict, holds[h.ID])
	}
	return conflict, err
}

// Overlap describes holds that need more permits than there are, as a symptom of the last of them.
func (t *Timeline) Overlap(conflict []*index.Hold) verdict.Symptom {
	first, last := conflict[0], conflict[len(conflict)-1]
	s := verdict.Symptom{Kind: verdict.TwoHolders, Note: "two holders", Lock: last.Lock, Client: last.Client, At: last.From, Size: t.End - last.From}
	var holders []string
	for _, h := range conflict {
		s.Size, s.Events = max(0, min(s.Size, h.To-last.From)), append(s.Events, h.Began, max(h.Began, h.Ended))
		holders = append(holders, fmt.Sprintf("c%d from %s%s (grant %d)", h.Client, index.Text(h.From), index.ModeNote(h.Mode), h.Grant.ID))
	}
	s.Events = index.SortedUnique(s.Events)
	if len(conflict) > 2 {
		s.Detail = fmt.Sprintf("%d clients held %s for %s, limit %d: %s", len(conflict), s.Lock, index.Text(s.Size), t.Permits(), strings.Join(holders, ", "))
		return s
	}
	until, size := "-"+index.Text(first.To), index.Text(s.Size)
	if first.To == index.Never {
		until = " to the end of the run"
	}
	if s.Size == 0 {
		size = "at that instant"
	}
	s.Detail = fmt.Sprintf("c%d held %s%s %s%s (grant %d); c%d %s%s at %s (grant %d): overlap %s",
		first.Client, s.Lock, index.ModeNote(first.Mode), index.Text(first.From), until, first.Grant.ID,
		last.Client, t.howBegan(last), index.ModeNote(last.Mode), index.Text(last.From), last.Grant.ID, size)
	return s
}

func (t *Timeline) howBegan(h *index.Hold) string {
	e := &t.Index.Events[h.Began]
	if e.Time() != h.From {
		return "still held it"
	}
	return cmp.Or(map[history.Op]string{history.OpResume: "considered it valid again", history.OpReenter: "reentered it"}[e.Op], "acquired it")
}

// Contention counts how often a lock was put to the test, given holds of it. Its cases are the acquires
// that were in progress while m left them no permit, and excess is the number of grants made then.
func (t *Timeline) Contention(m model.Lock, lock *index.Lock, holds []*index.Hold) (cases, excess int) {
	all, own := [2]index.IntervalSet{}, [2]index.ClientIntervals{{}, {}} // by mode
	for _, h := range holds {
		if h.To > h.From {
			all[h.Mode].Add(h.From, h.To-1)
			own[h.Mode].Of(h.Client).Add(h.From, h.To-1)
		}
	}
	// full looks at the instants in [from, to), which is the moment before from if that is empty.
	full := func(client int, mode history.Mode, from, to time.Duration) bool {
		count := func(of history.Mode) int {
			if m.ThreadsShare {
				return all[of].Overlapping(from, to-1) - own[of].Of(client).Overlapping(from, to-1)
			}
			return all[of].Overlapping(from, to-1)
		}
		if mode == history.Shared {
			return count(history.Exclusive) >= m.Permits
		}
		return count(history.Exclusive)+min(1, count(history.Shared)) >= m.Permits
	}
	count := func(client int, mode history.Mode, from, to time.Duration) {
		// Holds that follow each other must not add up, so in a semaphore only the ends of the call count.
		during := m.Permits == 1 && full(client, mode, from, to)
		if during || full(client, mode, from, min(from+1, to)) || full(client, mode, to-1, to) {
			cases++
		}
	}
	for _, g := range lock.Grants {
		count(g.Client, g.Mode, g.Acquire.From, g.Acquire.To)
		if full(g.Client, g.Mode, g.Acquire.To, g.Acquire.To) {
			excess++
		}
	}
	for _, k := range lock.Attempts {
		if k.Op == history.OpAcquire && !k.Revived {
			count(k.Client, k.Mode, k.From, k.Finished)
		}
	}
	return cases, excess
}
