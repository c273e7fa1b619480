package models

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// etcdKeys is what an etcd server keeps of one mutex: the keys below its prefix, and the leases that
// they are attached to. It is one record of the simulated store, which executes each method at once, as
// etcd does a transaction. Methods that change keys raise the revision, as in etcd.
type etcdKeys struct {
	Revision uint64
	// Keys are in the order of their creation: the first is that of the owner.
	Keys   []etcdKey
	Leases []etcdTerm
}

// etcdKey is the key of one who holds the mutex or waits for it. Its name is that of its lease.
type etcdKey struct {
	Lease   uint64
	Created uint64
}

// etcdTerm is a lease.
type etcdTerm struct {
	ID    uint64
	TTL   time.Duration
	Until time.Duration // by the server's clock
}

// etcdKeysOf reads what record has written. Another program's record has no keys.
func etcdKeysOf(record []byte) etcdKeys {
	var s etcdKeys
	words := strings.Fields(string(record))
	number := func(i int) uint64 {
		if i >= len(words) {
			return 0
		}
		n, _ := strconv.ParseUint(words[i], 10, 64)
		return n
	}
	for i, word := range words {
		switch word {
		case "revision":
			s.Revision = number(i + 1)
		case "key":
			s.Keys = append(s.Keys, etcdKey{number(i + 1), number(i + 2)})
		case "lease":
			s.Leases = append(s.Leases, etcdTerm{number(i + 1), time.Duration(number(i + 2)), time.Duration(number(i + 3))})
		}
	}
	return s
}

// record returns s as words and numbers. Every request reads or writes one, and JSON takes most of a run.
func (s *etcdKeys) record() []byte {
	record := fmt.Appendf(nil, "revision %d", s.Revision)
	for _, k := range s.Keys {
		record = fmt.Appendf(record, " key %d %d", k.Lease, k.Created)
	}
	for _, l := range s.Leases {
		record = fmt.Appendf(record, " lease %d %d %d", l.ID, l.TTL, l.Until)
	}
	return record
}

func (s *etcdKeys) key(lease uint64) (k etcdKey, ok bool) {
	i := slices.IndexFunc(s.Keys, func(k etcdKey) bool { return k.Lease == lease })
	if i < 0 {
		return k, false
	}
	return s.Keys[i], true
}

func (s *etcdKeys) lease(id uint64) *etcdTerm {
	i := slices.IndexFunc(s.Leases, func(l etcdTerm) bool { return l.ID == id })
	if i < 0 {
		return nil
	}
	return &s.Leases[i]
}

// grant begins a lease.
func (s *etcdKeys) grant(now time.Duration, id uint64, ttl time.Duration) {
	if s.lease(id) == nil {
		s.Leases = append(s.Leases, etcdTerm{id, ttl, now + ttl})
	}
}

// keepAlive renews a lease. One that has expired but was not revoked yet is revoked first, as the real
// server waits for that.
func (s *etcdKeys) keepAlive(now time.Duration, id uint64) (seen bool) {
	l := s.lease(id)
	if l == nil {
		return false
	}
	if l.Until <= now {
		return s.revoke(id)
	}
	l.Until = now + l.TTL
	return false
}

// put creates a key with a lease, unless it exists or the lease does not.
func (s *etcdKeys) put(lease uint64) (seen bool) {
	if _, exists := s.key(lease); exists || s.lease(lease) == nil {
		return false
	}
	s.Revision++
	s.Keys = append(s.Keys, etcdKey{lease, s.Revision})
	return true
}

func (s *etcdKeys) remove(lease uint64) (seen bool) {
	if _, exists := s.key(lease); !exists {
		return false
	}
	s.Revision++
	s.Keys = slices.DeleteFunc(s.Keys, func(k etcdKey) bool { return k.Lease == lease })
	return true
}

// revoke ends a lease, and removes its key.
func (s *etcdKeys) revoke(id uint64) (seen bool) {
	s.Leases = slices.DeleteFunc(s.Leases, func(l etcdTerm) bool { return l.ID == id })
	return s.remove(id)
}

// etcdExpire is the Expire of a Subject. The server looks for leases that have expired every 500 ms,
// which is a 120th of the default lease.
func etcdExpire(now time.Duration, record []byte) (next []byte, due time.Duration) {
	s := etcdKeysOf(record)
	for _, l := range slices.Clone(s.Leases) {
		every := max(1, l.TTL/120)
		check := (l.Until + every - 1) / every * every
		if due == 0 || check < due {
			due = check
		}
		if check <= now {
			s.revoke(l.ID)
			next = s.record()
		}
	}
	return next, due
}
