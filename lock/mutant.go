package lock

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// mutator is an optional interface of a Runtime that selects a mutant: the lock with one
// broken rule. Only tests and the mutant subjects implement it, to check that the harness
// detects the bug. It adds no risk: a Runtime can already break any lock with a wrong clock.
type mutator interface {
	// LockMutation returns the name of a mutation.
	LockMutation() string
}

// rulesFor returns the rules of a lock that runs on rt.
func rulesFor(rt Runtime) (rules, error) {
	r := correctRules()
	m, ok := rt.(mutator)
	if !ok {
		return r, nil
	}
	all := timeMutations()
	maps.Copy(all, recordMutations())
	mutate := all[m.LockMutation()]
	if mutate == nil {
		return r, fmt.Errorf("no mutation %q; there are %s", m.LockMutation(), strings.Join(slices.Sorted(maps.Keys(all)), ", "))
	}
	mutate(&r)
	return r, nil
}

// timeMutations break the rules for how long a lease lasts. Package subjects/reference
// describes each mutation.
func timeMutations() map[string]func(*rules) {
	return map[string]func(*rules){
		"lease-from-reply": func(r *rules) {
			r.leaseEnd = func(_, learnedAt, ttl time.Duration, driftPPM int64) time.Duration {
				return leaseEnd(learnedAt, learnedAt, ttl, driftPPM)
			}
		},
		"no-local-end": func(r *rules) {
			r.leaseEnd = func(sentAt, _, _ time.Duration, _ int64) time.Duration { return sentAt + maxTTL }
		},
		"no-drift-margin": func(r *rules) {
			r.leaseEnd = func(sentAt, _, ttl time.Duration, _ int64) time.Duration { return sentAt + ttl }
			r.takeoverAt = func(seenAt, ttl time.Duration, _ int64) time.Duration { return seenAt + ttl }
		},
		"early-takeover": func(r *rules) {
			r.takeoverAt = func(seenAt, ttl time.Duration, _ int64) time.Duration { return seenAt + ttl/2 }
		},
		"beat-ignored": func(r *rules) { r.sameHeartbeat = func(then, now *entry) bool { return then.id == now.id } },
	}
}

// recordMutations break the rules for what is written.
func recordMutations() map[string]func(*rules) {
	// reuseToken makes the next grant repeat the token, if the last holder left in after.
	reuseToken := func(before, after state) state {
		if before.held > 0 && after.held == 0 && len(after.entries) > 0 {
			after.token--
		}
		return after
	}
	return map[string]func(*rules){
		"token-not-raised": func(r *rules) {
			r.withoutExpired = func(s state, now time.Duration) state { return reuseToken(s, withoutExpired(s, now)) }
		},
		"successor-token-not-raised": func(r *rules) {
			r.leave = func(s state, i int) state { return reuseToken(s, s.remove(i)) }
		},
		"reader-token-not-raised": func(r *rules) {
			r.nextToken = func(free state) uint64 {
				if free.entries[0].mode == Shared && free.token > 0 {
					return free.token
				}
				return free.token + 1
			}
		},
		"reader-joins-writer":  func(r *rules) { r.compatible = func(_, want Mode) bool { return want == Shared } },
		"writer-joins-readers": func(r *rules) { r.compatible = func(held, _ Mode) bool { return held == Shared } },
		"successor-joins-readers": func(r *rules) {
			r.leave = func(s state, i int) state {
				if i < s.held && s.held < len(s.entries) {
					s.entries, s.held = s.queue(), 0
					return s
				}
				return s.remove(i)
			}
		},
		"queue-ignored": func(r *rules) { r.enqueue = func(s state, e entry) state { return s.insert(s.held, e) } },
		"reader-passes-writer": func(r *rules) {
			r.enqueue = func(s state, e entry) state {
				if e.mode == Shared && s.held > 0 && s.entries[0].mode == Shared {
					return s.insert(s.held, e)
				}
				return s.insert(len(s.entries), e)
			}
		},
		"downgrade-blind": func(r *rules) {
			r.downgrade = func(s state, _ string, reader entry) (state, bool) {
				s.token, s.entries, s.held = s.token+1, append([]entry{reader}, s.queue()...), 1
				return s, true
			}
		},
		"downgrade-same-token": func(r *rules) {
			r.downgrade = func(s state, writer string, reader entry) (state, bool) {
				s.token--
				return downgrade(s, writer, reader)
			}
		},
		"several-not-sorted": func(r *rules) { r.lockOrder = slices.Clone[[]string] },
	}
}
