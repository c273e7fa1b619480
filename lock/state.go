package lock

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// formatVersion is the record's "v". A client refuses every other version.
const formatVersion = 1

// Mode is the mode in which a lock is held.
type Mode string

// The modes. Shared holders (readers) exclude exclusive ones (writers), but not each other.
const (
	Exclusive Mode = "exclusive"
	Shared    Mode = "shared"
)

// maxTTL bounds a lease, so that arithmetic on durations cannot overflow.
const maxTTL = 366 * 24 * time.Hour

// state is a decoded lock record. Its methods return modified copies and never change
// the slices and maps of their receiver.
//
// Invariants: ids are distinct, and the holders are one writer or any number of readers.
// In every state that this package writes, the first waiter conflicts with the holders,
// so a lock without holders has no waiters.
type state struct {
	token   uint64  // of the last grant
	entries []entry // the holders, and then the waiters in order of arrival
	held    int     // number of holders
	content
}

// entry is a holder or a waiter. Both stay in the record only as long as they keep
// sending heartbeats.
type entry struct {
	id    string
	owner string
	mode  Mode
	ttl   time.Duration
	seq   uint64 // heartbeat sequence number; "beat" in the record
	// expiresMillis is the Unix time by which the lease has certainly ended, or 0 if its
	// client does not trust its wall clock.
	expiresMillis int64
	// Only the waiting policy reads the next three. delay is the part of ttl that is a LockDelay.
	// credit of a holder is 1 if others should not write before its renewal; 0 is no limit.
	delay, roundTrip time.Duration
	credit           uint64
	excused          uint64 // how many releases have stood in for a heartbeat

	// The rest is not stored. Once this client has observed the heartbeat, at seenAt on its
	// clock, takeoverAt is the time from which it may remove the entry.
	observed           bool
	seenAt, takeoverAt time.Duration
}

func (s state) holders() []entry { return s.entries[:s.held] }
func (s state) queue() []entry   { return s.entries[s.held:] }

// index returns the index of the entry with the given id, or -1.
func (s state) index(id string) int {
	return slices.IndexFunc(s.entries, func(e entry) bool { return e.id == id })
}

// holds reports whether the entry with the given id is a holder.
func (s state) holds(id string) bool {
	i := s.index(id)
	return 0 <= i && i < s.held
}

// replace returns s with e in place of entry i.
func (s state) replace(i int, e entry) state {
	s.entries = slices.Clone(s.entries)
	s.entries[i] = e
	return s
}

// insert returns s with e as the waiter at index i.
func (s state) insert(i int, e entry) state {
	s.entries = slices.Concat(s.entries[:i], []entry{e}, s.entries[i:])
	return s
}

// remove returns s without entry i.
func (s state) remove(i int) state {
	s.entries = slices.Concat(s.entries[:i], s.entries[i+1:])
	if i < s.held {
		s.held--
	}
	return s
}

// charged returns s with a write deducted from each holder's credit: 1, or the given percentage.
func (s state) charged(percent uint64) state {
	s.entries = slices.Clone(s.entries)
	for i, h := range s.holders() {
		if h.credit > 1 {
			s.entries[i].credit -= min(max(1, h.credit*percent/100), h.credit-1)
		}
	}
	return s
}

func (s state) validate() error {
	switch {
	case s.held > 1 && s.entries[0].mode == Exclusive:
		return fmt.Errorf("%d holders of an exclusive lock", s.held)
	case s.held > 0 && s.token == 0:
		return errors.New("held with token 0")
	}
	seen := map[string]bool{}
	for _, e := range s.entries {
		switch {
		case e.id == "":
			return errors.New("an entry without an id")
		case seen[e.id]:
			return fmt.Errorf("id %q twice", e.id)
		case e.mode != Exclusive && e.mode != Shared:
			return fmt.Errorf("mode %q is neither %q nor %q", e.mode, Exclusive, Shared)
		}
		seen[e.id] = true
	}
	return nil
}
