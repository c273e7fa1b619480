package timeline

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/model"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// ForModel returns holds in the terms of package model, each with its position as its ID. end returns the
// earliest time at which a hold may have ended. The latest start and the earliest end are the best for
// a linearization, so both are instants, unless the hold may have been over before it began.
func ForModel(holds []*Hold, end func(*Hold) time.Duration) []*model.Hold {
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
func OwnEnd(h *Hold) time.Duration { return h.To }

// Conflict is like model.Conflict, for ForModel(holds, end). Its result is in the order of holds.
func (p *Pass) Conflict(m model.Lock, holds []*Hold, end func(*Hold) time.Duration) (conflict []*Hold, err error) {
	found, err := model.Conflict(p.Context, m, ForModel(holds, end))
	slices.SortFunc(found, func(a, b *model.Hold) int { return a.ID - b.ID })
	for _, h := range found {
		conflict = append(conflict, holds[h.ID])
	}
	return conflict, err
}

// Overlap describes holds that need more permits than there are, as a symptom of the last of them.
func (t *Timeline) Overlap(conflict []*Hold) verdict.Symptom {
	first, last := conflict[0], conflict[len(conflict)-1]
	s := verdict.Symptom{Kind: verdict.TwoHolders, Note: "two holders", Lock: last.Lock, Client: last.Client, At: last.From, Size: t.End - last.From}
	var holders []string
	for _, h := range conflict {
		s.Size, s.Events = max(0, min(s.Size, h.To-last.From)), append(s.Events, h.Began, max(h.Began, h.Ended))
		holders = append(holders, fmt.Sprintf("c%d from %s%s (grant %d)", h.Client, Text(h.From), index.ModeNote(h.Mode), h.Grant))
	}
	s.Events = index.SortedUnique(s.Events)
	if len(conflict) > 2 {
		s.Detail = fmt.Sprintf("%d clients held %s for %s, limit %d: %s", len(conflict), s.Lock, Text(s.Size), t.Permits(), strings.Join(holders, ", "))
		return s
	}
	until, size := "-"+Text(first.To), Text(s.Size)
	if first.To == Never {
		until = " to the end of the run"
	}
	if s.Size == 0 {
		size = "at that instant"
	}
	s.Detail = fmt.Sprintf("c%d held %s%s %s%s (grant %d); c%d %s%s at %s (grant %d): overlap %s",
		first.Client, s.Lock, index.ModeNote(first.Mode), Text(first.From), until, first.Grant,
		last.Client, t.howBegan(last), index.ModeNote(last.Mode), Text(last.From), last.Grant, size)
	return s
}

func (t *Timeline) howBegan(h *Hold) string {
	e := &t.Index.Events[h.Began]
	if time.Duration(e.At) != h.From {
		return "still held it"
	}
	return cmp.Or(map[history.Op]string{history.OpResume: "considered it valid again", history.OpReenter: "reentered it"}[e.Op], "acquired it")
}

// Contention counts how often a lock was put to the test, given holds of it. Its cases are the acquires
// that were in progress while m left them no permit, and excess is the number of grants made then.
func (t *Timeline) Contention(m model.Lock, lock *index.Lock, holds []*Hold) (cases, excess int) {
	var all, own [2]index.ClientIntervals // by mode; all has them under client 0
	for _, h := range holds {
		if h.To > h.From {
			all[h.Mode].Add(0, int64(h.From), int64(h.To)-1)
			own[h.Mode].Add(int32(h.Client), int64(h.From), int64(h.To)-1)
		}
	}
	// full looks at the instants in [from, to), which is the moment before from if that is empty.
	full := func(client int32, mode history.Mode, from, to int64) bool {
		count := func(of history.Mode) int {
			if m.ThreadsShare {
				return all[of].Overlapping(0, from, to-1) - own[of].Overlapping(client, from, to-1)
			}
			return all[of].Overlapping(0, from, to-1)
		}
		if mode == history.Shared {
			return count(history.Exclusive) >= m.Permits
		}
		return count(history.Exclusive)+min(1, count(history.Shared)) >= m.Permits
	}
	count := func(client int32, mode history.Mode, from, to int64) {
		// Holds that follow each other must not add up, so in a semaphore only the ends of the call count.
		during := m.Permits == 1 && full(client, mode, from, to)
		if during || full(client, mode, from, min(from+1, to)) || full(client, mode, to-1, to) {
			cases++
		}
	}
	for _, at := range lock.Grants {
		g := &t.Index.Grants[at]
		count(g.Client, g.Mode, g.Invoke, g.OK)
		if full(g.Client, g.Mode, g.OK, g.OK) {
			excess++
		}
	}
	for _, k := range lock.Attempts {
		if !k.Inspect {
			count(k.Client, k.Mode, k.Call, k.Finished)
		}
	}
	return cases, excess
}
