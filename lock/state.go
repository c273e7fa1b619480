package lock

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// formatVersion is the record's "v". It must be incremented by every change that
// affects who may hold the lock; a client refuses every other version.
const formatVersion = 1

// Mode is the mode in which a lock is held.
type Mode string

// The modes. Shared holders exclude exclusive ones, but not each other.
const (
	Exclusive Mode = "exclusive"
	Shared    Mode = "shared"
)

// maxTTL bounds a lease: above it, arithmetic on durations could overflow.
const maxTTL = 366 * 24 * time.Hour

// state is a decoded lock record. It is immutable.
//
// A free lock has no holders; its token is that of the last grant. Every write
// preserves data and attributes, so they outlive the holder.
type state struct {
	token      uint64
	mode       Mode // of the holders; empty if there are none
	holders    []holder
	queue      []waiter // in the order of their turns (queue.go)
	data       []byte
	attributes map[string]string
}

// holder is one grant. seq, the heartbeat sequence number, increases with each
// renewal, so an unchanged (id, seq) means that there was none.
type holder struct {
	id    string
	owner string
	ttl   time.Duration
	seq   uint64
	// session is the name of the session whose heartbeat keeps this grant alive, or empty.
	session string
}

// find returns the holder with id.
func (s *state) find(id string) (holder, bool) {
	for _, h := range s.holders {
		if h.id == id {
			return h, true
		}
	}
	return holder{}, false
}

func contains(s *state, id string) bool {
	_, ok := s.find(id)
	return ok
}

// heldBy returns s held by holders in the given mode under token.
func (s *state) heldBy(mode Mode, token uint64, holders ...holder) *state {
	next := *s
	next.token, next.mode, next.holders = token, mode, holders
	return &next
}

// withSeq returns s with the sequence number of holder id set.
func (s *state) withSeq(id string, seq uint64) *state {
	h, _ := s.find(id)
	h.seq = seq
	return s.renewedBy(h)
}

// renewedBy returns s with h instead of the holder that has its id.
func (s *state) renewedBy(h holder) *state {
	next := *s
	next.holders = slices.Clone(s.holders)
	for i := range next.holders {
		if next.holders[i].id == h.id {
			next.holders[i] = h
		}
	}
	return &next
}

// without returns s without holder id.
func (s *state) without(id string) *state {
	next := *s
	next.holders = nil
	for _, h := range s.holders {
		if h.id != id {
			next.holders = append(next.holders, h)
		}
	}
	if len(next.holders) == 0 {
		next.mode = ""
	}
	return &next
}

func (s *state) validate() error {
	switch {
	case len(s.holders) == 0 && s.mode != "":
		return fmt.Errorf("mode %q without holders", s.mode)
	case len(s.holders) > 0 && s.mode != Exclusive && s.mode != Shared:
		return fmt.Errorf("mode %q is neither %q nor %q", s.mode, Exclusive, Shared)
	case len(s.holders) > 1 && s.mode == Exclusive:
		return fmt.Errorf("%d holders of an exclusive lock", len(s.holders))
	case len(s.holders) > 0 && s.token == 0:
		return errors.New("held with token 0")
	}
	for i, h := range s.holders {
		if h.id == "" {
			return errors.New("a holder without an id")
		}
		for _, other := range s.holders[:i] {
			if other.id == h.id {
				return fmt.Errorf("holder %q twice", h.id)
			}
		}
	}
	for _, w := range s.queue {
		switch {
		case w.id == "":
			return errors.New("a waiter without an id")
		case w.mode != Exclusive && w.mode != Shared:
			return fmt.Errorf("a waiter for mode %q, which is neither %q nor %q", w.mode, Exclusive, Shared)
		}
	}
	return nil
}
