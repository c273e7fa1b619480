package script

// This file defines the calls of generated scripts. It also defines the model, a state machine of a
// correct lock that says when each call can be made. generate.go enumerates the sequences of calls
// that the model allows.

import "slices"

// Abilities say which calls a lock has, and how its leases end. They decide which scripts are
// generated for the lock.
type Abilities struct {
	// Shared means that the lock can also be acquired in shared mode.
	Shared bool
	// Downgrades means that an exclusive lease can be turned into a shared one.
	Downgrades bool
	// Reentrant means that a holder can acquire the lock again while it holds the lock. The second
	// lease is called an inner lease.
	Reentrant bool
	// ReadInWrite means that an exclusive holder can get an inner lease in shared mode.
	ReadInWrite bool
	// Manual means that the holder can renew a lease with an explicit call.
	Manual bool
	// Closes means that a client can be closed.
	Closes bool
	// Threads means that the lock excludes the threads of one client from each other.
	Threads bool
	// Fixed means that a lease is not renewed in the background, and so expires while it is held.
	Fixed bool
	// Permanent means that a lease never expires, even if its holder crashes.
	Permanent bool
}

// Holder identifies a thread that makes calls in a sequence, whether or not the thread holds the
// lock at the moment. Each holder has at most one acquire of the lock under test at a time, be it
// waiting or granted. The only exception is a reentry, which gives the holder a second, inner
// lease.
type Holder uint8

// The holders. To keep the number of sequences small, some calls, such as a renewal or a downgrade,
// are made only by holder A, which belongs to the client under test.
const (
	// A is the victim's main thread.
	A Holder = iota
	// A2 is a second thread of the victim.
	A2
	// B is the contender.
	B
	// C is the observer. In a sequence it only ever waits for the lock, as a third party when holders
	// A and B each have the lock or wait for it.
	C
	// Holders is the number of holders.
	Holders
)

func (h Holder) String() string { return [...]string{"A", "A2", "B", "C"}[h] }

// Role returns the index of the client that h belongs to: Victim, Contender or Observer.
func (h Holder) Role() int { return [...]int{Victim, Victim, Contender, Observer}[h] }

// A LeaseState says whether a holder is idle, waits for the lock, or has a lease, and in what
// condition that lease is.
type LeaseState uint8

// The states. Their order matters: in LeaseHolding and all later states, the holder has a lease to
// release.
const (
	// LeaseIdle means that the holder neither waits for the lock nor has a lease.
	LeaseIdle LeaseState = iota
	// LeaseWaiting means that the holder's acquire has not returned.
	LeaseWaiting
	// LeaseHolding means that the holder has a valid lease.
	LeaseHolding
	// LeaseStale means that the lease has ended, and the holder has not released it.
	LeaseStale
	// LeaseUnreleased means that the release has failed, and may be repeated.
	LeaseUnreleased
)

// A Lease is the state of one holder's acquire. The zero Lease is that of an idle holder.
type Lease struct {
	State LeaseState
	// Shared reports whether the acquire or the lease is in shared mode.
	Shared bool
	// inner is the verb by which the holder got an inner lease, VerbReenter or VerbReadInWrite. It
	// is empty if there is no inner lease.
	inner string
	// extended is set once the lease has been renewed manually. It keeps a sequence from renewing the
	// same lease twice.
	extended bool
}

// A model is the state of a correct lock during a sequence. It says which calls are legal next, and
// is never used to judge a real lock.
//
// A real lock may serve its waiters in a different order than the model does, but the sequence can
// still be played. For example, B and C wait, and A releases. The model grants the lock to B, so
// "B.release" may come next. If the real lock has chosen C instead, that call cancels the wait of
// B. Either way B is idle afterwards, and may begin another acquire.
//
// The model also forbids some calls that a correct lock would allow, only to keep the number of
// sequences small.
type model struct {
	Abilities
	// leases has the state of each holder, for the first lock.
	leases [Holders]Lease
	// holdsOtherLock is set while A holds a second lock. Using two locks reveals a library that mixes
	// up their state.
	holdsOtherLock bool
	// busy is set between VerbBusy and the next call of the sequence. The victim makes that call while
	// it is still waiting for a reply about an unrelated lock.
	busy bool
	// orphan is set from a crash until the next grant. In that time the crashed client's lease may
	// still be in the store, although the model has dropped it.
	orphan bool
	// passed is set after VerbPass. A sequence lets time pass only once.
	passed bool
	// ended is set after VerbClose or VerbCrash. A sequence closes or crashes at most one client.
	ended bool
	// recovering is set in a continuation, which is the calls that follow a fault. The fault may have
	// left the lock taken in a way that the model does not know of, so a blocking acquire might hang.
	// A continuation therefore has no VerbAcquire or VerbWait, only VerbTry.
	recovering bool
}

// maxOpen is the greatest number of acquires that may be open at once. An acquire is open while its
// holder is not in the state LeaseIdle. Three are enough for one lease and two waiters.
const maxOpen = 3

// count returns how many holders are in one of the states.
func (m *model) count(states ...LeaseState) (n int) {
	for _, l := range m.leases {
		if slices.Contains(states, l.State) {
			n++
		}
	}
	return n
}

// hasRoom reports whether another acquire may begin without exceeding maxOpen. A lease of the
// second lock counts as an open acquire.
func (m *model) hasRoom() bool {
	open := int(Holders) - m.count(LeaseIdle)
	return open < maxOpen-1 || open < maxOpen && !m.holdsOtherLock
}

// mayAsk reports whether h may begin an acquire in the given mode.
func (m *model) mayAsk(h Holder, shared bool) bool {
	if shared && !m.Shared {
		return false
	}
	busy := func(h Holder) bool { return m.leases[h].State != LeaseIdle }
	// needed[h] says whether an acquire by the holder h is worth generating.
	needed := [Holders]bool{
		// Unless the lock excludes the threads of a client from each other (m.Threads), the two threads
		// of the victim never use it at the same time.
		A: m.Threads || !busy(A2),
		// The victim's two threads are alike. While thread A is idle, it can make the acquire itself,
		// and the same acquire by A2 would test nothing new.
		A2: m.Threads && busy(A),
		// In a continuation, B begins no acquire once a client has crashed or been closed.
		B: !m.recovering || !m.ended,
		// C is needed only as a third party, when both A and B have an open acquire.
		C: busy(A) && busy(B),
	}
	return needed[h] && !busy(h) && m.hasRoom()
}

// conflicts reports whether a valid lease excludes an acquire in the given mode.
func (m *model) conflicts(shared bool) bool {
	return slices.ContainsFunc(m.leases[:], func(l Lease) bool { return l.State == LeaseHolding && !(l.Shared && shared) })
}

// free reports whether every correct lock would grant an acquire in the given mode at once. For
// that, no lease may exclude the acquire and nobody may be waiting, because a fair lock lets no
// acquire pass a waiter.
func (m *model) free(shared bool) bool { return !m.conflicts(shared) && m.count(LeaseWaiting) == 0 }

// hasLease reports whether h is holder A and owns a lease that it has not tried to release. It is
// false for all other holders, so a verb that depends on it is made only by A. A lease that has
// ended (LeaseStale) counts too, because a holder that is unaware of the loss goes on making calls.
func (m *model) hasLease(h Holder) bool {
	return h == A && (m.leases[A].State == LeaseHolding || m.leases[A].State == LeaseStale)
}

// isWriter reports whether m.hasLease(h) is true, the lease is exclusive, and there is no inner lease.
func (m *model) isWriter(h Holder) bool {
	return m.hasLease(h) && !m.leases[A].Shared && m.leases[A].inner == ""
}

// wake grants the lock to each waiter that no lease excludes, in the order of the holders.
func (m *model) wake() {
	for i := range m.leases {
		if l := &m.leases[i]; l.State == LeaseWaiting && !m.conflicts(l.Shared) {
			l.State = LeaseHolding
			m.orphan = false
		}
	}
}

// end drops all acquires and leases of the client that h belongs to, as a crash or a close does.
func (m *model) end(h Holder) {
	for other := range Holders {
		if other.Role() == h.Role() {
			m.leases[other] = Lease{}
		}
	}
	m.holdsOtherLock = m.holdsOtherLock && h.Role() != Victim
	m.ended = true
}

// A verb is one kind of call, together with the states of the model that allow the call and its
// effect on the model.
type verb struct {
	// name is the verb in the name of a sequence, such as "acquire-shared".
	name string
	// text describes the call in a report, such as "acquires shared".
	text string
	// kind groups the verb with similar ones. For example, a try, a wait and the cancellation of a
	// wait are all of kind Acquiring. The field is empty for a crash, and for a verb that acts on
	// another lock than the one under test.
	kind CallKind
	// legal reports whether the holder h may make the call in the state m.
	legal func(m *model, h Holder) bool
	// apply changes m to the state after the call.
	apply func(m *model, h Holder)
}

// The names of the verbs. A verb acts on the first lock, which is the lock under test, unless its
// comment says otherwise.
const (
	// VerbAcquire is a blocking acquire of a lock that is free.
	VerbAcquire = "acquire"
	// VerbTry is an acquire that is refused if the lock is held.
	VerbTry = "try"
	// VerbWait is a blocking acquire of a lock that is not free. The holder becomes a waiter.
	VerbWait = "wait"
	// VerbCancel cancels the acquire of a waiter.
	VerbCancel = "cancel"
	// VerbRelease releases a lease, or repeats a release that has failed.
	VerbRelease = "release"
	// VerbRenew renews a lease manually.
	VerbRenew = "renew"
	// VerbReenter acquires the lock again while holding it, which gives an inner lease.
	VerbReenter = "reenter"
	// VerbReadInWrite acquires a shared inner lease while holding the lock exclusively.
	VerbReadInWrite = "read-in-write"
	// VerbLeave releases the inner lease.
	VerbLeave = "leave"
	// VerbDowngrade turns an exclusive lease into a shared one.
	VerbDowngrade = "downgrade"
	// VerbPass lets about one and a half ttls pass. A fixed lease expires in that time. A lease that
	// the library renews in the background must survive it.
	VerbPass = "pass"
	// VerbAcquireOther acquires a second lock.
	VerbAcquireOther = "acquire-other"
	// VerbReleaseOther releases the second lock.
	VerbReleaseOther = "release-other"
	// VerbBusy makes the victim try an unrelated lock, and delays the request of that try. The next
	// call of the sequence is made during the delay. That tests a library with a pool of connections,
	// which has to use a second connection for that call.
	VerbBusy = "busy"
	// VerbClose closes the client while it has a lease.
	VerbClose = "close"
	// VerbCrash kills the client's process, and starts a new one.
	VerbCrash = "crash"

	// sharedSuffix is added to the name of an acquire or a step in shared mode.
	sharedSuffix = "-shared"
)

// allVerbs returns all verbs, in the order in which sequences are generated. The order affects
// reports: if two equally simple scripts find the same bug, the report shows the script that was
// generated first.
func allVerbs() []verb {
	return slices.Concat(acquireVerbs(false), acquireVerbs(true), leaseVerbs(), clientVerbs())
}

// acquireVerbs returns the three verbs that begin an acquire, in shared or exclusive mode.
//
// Here and in leaseVerbs and clientVerbs, the fields of each literal are in this order: name, text,
// kind, legal, apply.
func acquireVerbs(shared bool) []verb {
	suffix := ""
	mode := " exclusive"
	if shared {
		suffix = sharedSuffix
		mode = " shared"
	}
	take := func(m *model, h Holder) {
		if m.free(shared) {
			m.leases[h] = Lease{State: LeaseHolding, Shared: shared}
			m.orphan = false
		}
	}
	return []verb{{
		VerbAcquire + suffix, "acquires" + mode, Acquiring,
		func(m *model, h Holder) bool {
			sureToSucceed := m.free(shared) && !m.recovering
			return h != C && m.mayAsk(h, shared) && sureToSucceed
		},
		take,
	}, {
		VerbTry + suffix, "tries" + mode, Acquiring,
		func(m *model, h Holder) bool {
			// The contender tries the lock only if it is free. A try of a held lock would test nothing
			// new, because a probe lets the observer make such a try after every call.
			needed := h.Role() == Victim || h == B && m.free(shared)
			// Nobody tries between a crash and the next grant (m.orphan), because the result would depend
			// on whether the crashed client's lease has expired.
			return needed && m.mayAsk(h, shared) && !m.orphan
		},
		take,
	}, {
		VerbWait + suffix, "waits for" + mode, Acquiring,
		func(m *model, h Holder) bool { return m.mayAsk(h, shared) && !m.free(shared) && !m.recovering },
		func(m *model, h Holder) { m.leases[h] = Lease{State: LeaseWaiting, Shared: shared} },
	}}
}

// leaseVerbs returns the verbs that act on an acquire that has already begun, or on its lease.
func leaseVerbs() []verb {
	forget := func(m *model, h Holder) { m.leases[h] = Lease{} }
	reenter := func(name string) func(*model, Holder) {
		return func(m *model, h Holder) { m.leases[h].inner = name }
	}
	return []verb{{
		VerbRelease, "releases", Releasing,
		func(m *model, h Holder) bool { return m.leases[h].State >= LeaseHolding && m.leases[h].inner == "" },
		forget,
	}, {
		VerbCancel, "gives up", Acquiring,
		func(m *model, h Holder) bool { return m.leases[h].State == LeaseWaiting },
		forget,
	}, {
		VerbRenew, "renews", Renewing,
		func(m *model, h Holder) bool { return m.Manual && m.hasLease(h) && !m.leases[h].extended },
		func(m *model, h Holder) { m.leases[h].extended = true },
	}, {
		VerbReenter, "reenters", Reentering,
		func(m *model, h Holder) bool { return m.Reentrant && m.hasLease(h) && m.leases[h].inner == "" },
		reenter(VerbReenter),
	}, {
		VerbReadInWrite, "acquires shared, inside its exclusive lease", Reentering,
		func(m *model, h Holder) bool { return m.ReadInWrite && m.isWriter(h) },
		reenter(VerbReadInWrite),
	}, {
		VerbLeave, "releases the inner lease", Reentering,
		func(m *model, h Holder) bool { return m.leases[h].inner != "" },
		reenter(""),
	}, {
		VerbDowngrade, "downgrades to shared", Downgrading,
		func(m *model, h Holder) bool { return m.Downgrades && m.isWriter(h) },
		func(m *model, h Holder) { m.leases[h].Shared = true },
	}}
}

// clientVerbs returns the verbs that concern time, the second lock, or a client as a whole.
func clientVerbs() []verb {
	toggle := func(m *model, _ Holder) { m.holdsOtherLock = !m.holdsOtherLock }
	return []verb{{
		VerbPass, "1.5 leases pass", Renewing,
		func(m *model, h Holder) bool { return h == A && !m.passed && m.count(LeaseHolding, LeaseStale) > 0 },
		func(m *model, _ Holder) {
			m.passed = true
			for i := range m.leases {
				if l := &m.leases[i]; m.Fixed && l.State == LeaseHolding {
					l.State = LeaseStale
				}
			}
		},
	}, {
		VerbAcquireOther, "acquires a second lock", "",
		func(m *model, h Holder) bool {
			mayAsk := h == A && !m.holdsOtherLock && m.hasRoom()
			firstInUse := m.count(LeaseIdle) < int(Holders)
			return mayAsk && firstInUse && !m.recovering
		},
		toggle,
	}, {
		VerbReleaseOther, "releases the second lock", "",
		func(m *model, h Holder) bool { return h == A && m.holdsOtherLock },
		toggle,
	}, {
		// VerbBusy starts a try on an unrelated lock, and delays the victim's next request, which
		// should be that of the try. But if a thread of the victim is waiting for the lock, one of its
		// polls could be delayed instead. The model rules that out, and more: VerbBusy is illegal while
		// any holder waits, even one of another client.
		VerbBusy, "has a call in flight on another lock", "",
		func(m *model, h Holder) bool {
			undisturbed := !m.passed && !m.ended && !m.recovering
			return h == A && undisturbed && m.count(LeaseWaiting) == 0
		},
		func(m *model, _ Holder) { m.busy = true },
	}, {
		VerbClose, "closes its client", Releasing,
		func(m *model, h Holder) bool { return m.Closes && m.hasLease(h) && !m.ended },
		(*model).end,
	}, {
		VerbCrash, "crashes", "",
		func(m *model, h Holder) bool {
			// Outside a continuation, only the victim crashes.
			mayCrash := h == A && m.leases[h].State != LeaseIdle
			if m.recovering {
				// In a continuation, only the contender crashes, once it has the lock.
				mayCrash = h == B && m.leases[h].State == LeaseHolding
			}
			// Nobody crashes if leases never expire, because the lock would stay taken for good.
			return mayCrash && !m.Permanent && !m.ended
		},
		func(m *model, h Holder) {
			m.end(h)
			m.orphan = true
		},
	}}
}
