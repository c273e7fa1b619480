package call

// This file lets a benchmark take the events of a few locks out of a long history, in a time that does not
// depend on how much happened before those locks were used.

import (
	"cmp"
	"slices"

	"github.com/lockproof/lockproof/history"
)

// An archive has the events that recorder.Extract has seen, and has not yet removed.
type archive struct {
	// filed counts the events that have been added.
	filed int
	// byLock has the events of each lock.
	byLock map[string][]entry
	// common has the events that name no lock, such as crashes, sorted by time.
	common []entry
	// active has the beginning of each fault that has not ended.
	active []entry
}

// An entry is an event with its place in the order of recording, which decides between events with the same time.
type entry struct {
	history.Event
	place int
	// began is the beginning of the fault that this event ends, or nil.
	began *entry
}

func compareEntries(a, b entry) int {
	return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.place, b.place))
}

// file adds the events h, which are in the order of recording.
func (a *archive) file(h history.Events) {
	if a.byLock == nil {
		a.byLock = map[string][]entry{}
	}
	for _, event := range h {
		a.filed++
		e := entry{Event: event, place: a.filed}
		if e.Lock != "" {
			a.byLock[e.Lock] = append(a.byLock[e.Lock], e)
			continue
		}
		// Both events of a fault point to the same value.
		switch i := slices.IndexFunc(a.active, func(x entry) bool { return x.Fault == e.Fault }); {
		case e.Op != history.OpFault:
		case e.Phase == history.Invoke:
			a.active = append(a.active, e)
		case i >= 0:
			e.began = new(a.active[i])
			a.active = slices.Delete(a.active, i, i+1)
		}
		i, _ := slices.BinarySearchFunc(a.common, e, compareEntries) // nearly always the end
		a.common = slices.Insert(a.common, i, e)
	}
}

// commonSince returns the events that name no lock from the given time on, and the beginning of each fault that
// was active at that time.
func (a *archive) commonSince(from int64) (entries []entry) {
	i, _ := slices.BinarySearchFunc(a.common, entry{At: from}, compareEntries)
	entries = slices.Clone(a.active)
	for _, e := range a.common[i:] {
		if e.began != nil {
			entries = append(entries, *e.began)
		}
	}
	entries = slices.DeleteFunc(entries, func(e entry) bool { return e.At >= from })
	return append(entries, a.common[i:]...)
}

// Extract removes the events of the given locks from the history, and returns them sorted by time.
// The result also has the events that name no lock, such as crashes, unless they were over before the first event of
// those locks. They are not removed, because they concern the other locks too.
//
// A run uses either Extract or Take, which does not see the events that were recorded before a call of Extract.
func (r *recorder) Extract(locks []string) (h history.Events) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.archive.file(r.history)
	r.history = nil
	var entries []entry
	for _, name := range locks {
		entries = append(entries, r.archive.byLock[name]...)
		delete(r.archive.byLock, name)
	}
	if len(entries) == 0 {
		return nil
	}
	entries = append(entries, r.archive.commonSince(slices.MinFunc(entries, compareEntries).At)...)
	slices.SortFunc(entries, compareEntries)
	for _, e := range entries {
		h = append(h, e.Event)
	}
	return h
}
