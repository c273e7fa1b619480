package lock

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// Mode is the mode in which a lock is held.
type Mode string

// The modes. Shared holders (readers) exclude exclusive ones (writers), but not each other.
const (
	Exclusive Mode = "exclusive"
	Shared    Mode = "shared"
)

// maxTTL bounds a lease, so that arithmetic on durations cannot overflow.
const maxTTL = 366 * 24 * time.Hour

// state is a decoded lease record. Its methods return modified copies and never change
// the slices and maps of their receiver.
type state struct {
	token   uint64  // of the last grant
	holders []entry // one writer, or any number of readers
	content
	unknown unknownFields

	// These are advice to waiters. served is the number of the last ticket that has left the
	// queue, and successor goes ahead of all tickets.
	served    uint64
	successor successor
}

// entry is a holder, or the common part of a ticket. It lasts only as long as its client
// keeps sending heartbeats.
type entry struct {
	id    string
	owner string
	mode  Mode
	ttl   time.Duration
	seq   uint64 // heartbeat sequence number; "beat" in the record
	// These are Unix times. renewedMillis is when the heartbeat was sent, for operators.
	// expiresMillis is when the entry has certainly ended, or 0 if its client does not trust
	// its wall clock.
	renewedMillis, expiresMillis int64
	unknown                      unknownFields

	// The rest is not stored. Once this client has observed the heartbeat, at seenAt on its
	// clock, takeoverAt is the time from which it may remove the entry.
	observed           bool
	seenAt, takeoverAt time.Duration
}

// successor is the client that a holder has named to follow it.
type successor struct {
	owner string        // empty if there is none
	turn  time.Duration // how long others leave the free lock to it
}

// index returns the index of the holder with the given id, or -1.
func (s state) index(id string) int {
	return slices.IndexFunc(s.holders, func(e entry) bool { return e.id == id })
}

// holds reports whether the entry with the given id is a holder.
func (s state) holds(id string) bool { return s.index(id) >= 0 }

// replace returns s with e in place of holder i.
func (s state) replace(i int, e entry) state {
	s.holders = slices.Clone(s.holders)
	s.holders[i] = e
	return s
}

// without returns s without the holders for which gone returns true.
func (s state) without(gone func(entry) bool) state {
	s.holders = slices.DeleteFunc(slices.Clone(s.holders), gone)
	return s
}

func (s state) validate() error {
	switch {
	case len(s.holders) > 1 && s.holders[0].mode == Exclusive:
		return fmt.Errorf("%d holders of an exclusive lock", len(s.holders))
	case len(s.holders) > 0 && s.token == 0:
		return errors.New("held with token 0")
	}
	seen := map[string]bool{}
	for _, e := range s.holders {
		if seen[e.id] {
			return fmt.Errorf("id %q twice", e.id)
		}
		seen[e.id] = true
	}
	return nil
}
