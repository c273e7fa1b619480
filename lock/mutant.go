package lock

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// mutator is an optional interface of a Runtime that selects a mutant: the lock with
// one broken rule. Only tests and the mutant subjects implement it, to check that the
// harness detects the bug. It adds no risk: a Runtime can already break any lock with
// a wrong clock.
type mutator interface {
	// LockMutation returns a key of mutations.
	LockMutation() string
}

// rulesFor returns the rules of a lock that runs on rt.
func rulesFor(rt Runtime) (rules, error) {
	r := correctRules()
	m, ok := rt.(mutator)
	if !ok {
		return r, nil
	}
	mutate := mutations()[m.LockMutation()]
	if mutate == nil {
		return r, fmt.Errorf("no mutation %q; there are %s", m.LockMutation(),
			strings.Join(slices.Sorted(maps.Keys(mutations())), ", "))
	}
	mutate(&r)
	return r, nil
}

// mutations returns the mutations by name. Each breaks one rule.
func mutations() map[string]func(*rules) {
	all := leaseMutations()
	maps.Copy(all, queueMutations())
	maps.Copy(all, downgradeMutations())
	return all
}

func leaseMutations() map[string]func(*rules) {
	return map[string]func(*rules){
		// The lease counts from when the reply arrived.
		"lease-from-reply": func(r *rules) {
			r.leaseEnd = func(_, repliedAt, ttl time.Duration, driftPPM int64) time.Duration {
				return leaseEnd(repliedAt, repliedAt, ttl, driftPPM)
			}
		},
		// The holder considers its lease valid until the store shows otherwise.
		"no-local-end": func(r *rules) {
			r.leaseEnd = func(sentAt, _, _ time.Duration, _ int64) time.Duration { return sentAt + maxTTL }
		},
		// All clocks are assumed to run at the same rate.
		"no-drift-margin": func(r *rules) {
			r.leaseEnd = func(sentAt, _, ttl time.Duration, _ int64) time.Duration { return sentAt + ttl }
			r.takeoverAt = func(seenAt, ttl time.Duration, _ int64) time.Duration { return seenAt + ttl }
		},
		// A contender takes over after half a lease.
		"early-takeover": func(r *rules) {
			r.takeoverAt = func(seenAt, ttl time.Duration, _ int64) time.Duration { return seenAt + ttl/2 }
		},
		// A contender ignores renewals.
		"beat-ignored": func(r *rules) {
			r.sameHeartbeat = func(then, now holder) bool { return then.id == now.id }
		},
		// A takeover reuses the token of the previous holder.
		"token-not-raised": func(r *rules) {
			r.grantToken = func(s *state, _ Mode) uint64 {
				if len(s.holders) > 0 {
					return s.token
				}
				return s.token + 1
			}
		},
		// A reader that takes a free lock reuses the previous writer's token.
		"reader-token-not-raised": func(r *rules) {
			r.grantToken = func(s *state, want Mode) uint64 {
				if want == Shared && s.token > 0 {
					return s.token
				}
				return s.token + 1
			}
		},
		// A reader does not wait for a writer.
		"reader-joins-writer": func(r *rules) { r.compatible = func(_, want Mode) bool { return want == Shared } },
		// A writer does not wait for readers.
		"writer-joins-readers": func(r *rules) { r.compatible = func(held, _ Mode) bool { return held == Shared } },
		// A write in doubt is treated as failed.
		"unanswered-is-failure": func(r *rules) { r.inDoubtOutcome = outcomeFailed },
		// A write in doubt is treated as applied.
		"unanswered-is-success": func(r *rules) { r.inDoubtOutcome = outcomeApplied },
		// A lock is taken over without ending the session of its holder.
		"session-not-ended": func(r *rules) { r.endSession = false },
		// Release does not stop the heartbeat.
		"heartbeat-not-joined": func(r *rules) { r.joinHeartbeat = false },
		// AcquireAll acquires the locks in the order in which they are given.
		"several-not-sorted": func(r *rules) { r.ordered = slices.Clone[[]string] },
	}
}

func queueMutations() map[string]func(*rules) {
	return map[string]func(*rules){
		// A successor counts its lease from when it learns of the hand-off.
		"successor-from-notice": func(r *rules) {
			r.successorFrom = func(_, noticedAt time.Duration) time.Duration { return noticedAt }
		},
		// A hand-off reuses the token of the previous holder.
		"successor-token-not-raised": func(r *rules) {
			r.successor = func(free *state) *state {
				next := *successorOf(free)
				next.token = free.token
				return &next
			}
		},
		// A reader hands the lock off although other readers still hold it.
		"successor-joins-readers": func(r *rules) {
			r.successor = func(free *state) *state { return successorOf(free.heldBy("", free.token)) }
		},
		// Waiters ignore the queue.
		"queue-ignored": func(r *rules) { r.turn = func(*state, string, Mode) int { return 0 } },
		// New readers join although a writer is waiting.
		"reader-passes-writer": func(r *rules) {
			r.turn = func(s *state, entryID string, want Mode) int {
				if s.mode == Shared && want == Shared {
					return 0
				}
				return turnOf(s, entryID, want)
			}
		},
	}
}

func downgradeMutations() map[string]func(*rules) {
	return map[string]func(*rules){
		// Downgrade does not check that the writer still holds the lock.
		"downgrade-blind": func(r *rules) {
			r.downgraded = func(s *state, _ string, reader holder) *state { return s.heldBy(Shared, s.token+1, reader) }
		},
		// Downgrade keeps the writer's token.
		"downgrade-same-token": func(r *rules) {
			r.downgraded = func(s *state, writer string, reader holder) *state {
				return downgraded(s.heldBy(s.mode, s.token-1, s.holders...), writer, reader)
			}
		},
	}
}
