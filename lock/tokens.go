package lock

// This file keeps a client from granting a token that it knows to be old.
//
// The token in a lock's record only grows, unless the record is deleted or the store loses writes. A
// client remembers how far it has seen the token get, and goes on from there.

import "sync"

// leastTokens are the least tokens that a new grant of a lock may have.
type leastTokens struct{ writer, reader uint64 }

// seenTokens remembers the leastTokens of at least maxSightings locks.
type seenTokens struct {
	mu     sync.Mutex
	byName cache[leastTokens]
}

// note learns from a version of the named lock's record.
func (s *seenTokens) note(name string, v *view) {
	now := leastTokens{writer: v.Token + 1, reader: v.Token + 1}
	if len(v.Readers) > 0 {
		now.reader = v.ReadToken
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.byName.get(name)
	s.byName.set(name, leastTokens{max(before.writer, now.writer), max(before.reader, now.reader)}, maxSightings)
}

func (s *seenTokens) get(name string) leastTokens {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byName.get(name)
}

// leastTokens returns the least tokens that the call may grant. Those of a single-use lock start again.
func (a *call) leastTokens() leastTokens {
	var seen leastTokens
	if !a.o.deleteOnRelease {
		seen = a.c.tokens.get(a.name)
	}
	return leastTokens{max(seen.writer, a.cfg.FirstToken), max(seen.reader, a.cfg.FirstToken)}
}

// raiseToken makes sure that r's token is at least the given one once 1 has been added to it. If the write
// of r is then applied, and Config.FirstToken was not enough for that, the token had gone back.
func (a *call) raiseToken(r *record, least uint64) {
	a.reset = nil
	if least > max(r.Token+1, a.cfg.FirstToken) {
		a.reset = &ResetError{Name: a.name, From: least - 1, To: r.Token + 1}
	}
	r.Token = max(r.Token+1, least) - 1
}
