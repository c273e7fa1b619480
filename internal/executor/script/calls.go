package script

// This file defines the calls of which generated scripts consist, and a model of a correct lock
// that says when each call can be made. generate.go enumerates the sequences of calls that the
// model allows.

import "slices"

// Abilities say which calls a lock has, and how its leases end. They decide which scripts are
// generated for the lock.
type Abilities struct {
	// Shared means that the lock can also be acquired in shared mode.
	Shared bool
	// Downgrades means that an exclusive lease can be turned into a shared one.
	Downgrades bool
	// Reentrant means that a holder can acquire the lock again, and gets an inner lease.
	Reentrant bool
	// ReadInWrite means that an exclusive holder can get an inner lease in shared mode.
	ReadInWrite bool
	// Manual means that the holder can renew a lease by a call.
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

// A Holder is a thread that makes the calls of a sequence, whether or not it holds the lock at the
// moment. It has at most one acquire of the first lock at a time.
type Holder uint8

// The holders. Only A makes calls such as a renewal or a downgrade, because the victim is the
// client under test.
const (
	// A is the victim's main thread.
	A Holder = iota
	// A2 is a second thread of the victim.
	A2
	// B is the contender.
	B
	// C is the observer. In a sequence it only joins the queue, behind A and B.
	C
	// Holders is the number of holders.
	Holders
)

func (h Holder) String() string { return [...]string{"A", "A2", "B", "C"}[h] }

// Role returns the index of the client that h belongs to: Victim, Contender or Observer.
func (h Holder) Role() int { return [...]int{Victim, Victim, Contender, Observer}[h] }

// A LeaseState is how far a holder has got with its acquire.
type LeaseState uint8

// The states. Their order matters: from LeaseHolding on, the holder has a lease to release.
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
	// extended is set once the lease has been renewed manually. A sequence renews a lease only
	// once.
	extended bool
}

// A model is the state of a correct lock during a sequence. It says which calls are legal next, and
// is never used to judge a real lock. A real lock may serve its waiters in another order than the
// model, but a holder that is idle in the model is idle in the real run too.
//
// Besides the rules of a lock, the model has limits that only keep the number of sequences small.
type model struct {
	Abilities
	// leases has the state of each holder, for the first lock.
	leases [Holders]Lease
	// other is set while A holds a second lock, which shows state that a library mixes up between
	// locks.
	other bool
	// busy is set after VerbBusy: A makes its next call while its client has another call in
	// flight.
	busy bool
	// orphan is set from a crash until the next grant, because the crashed client's lease may still
	// be in the store.
	orphan bool
	// passed is set after VerbPass. A sequence lets time pass only once.
	passed bool
	// ended is set after VerbClose or VerbCrash. A sequence ends only one client.
	ended bool
	// recovering is set in a continuation, which follows a fault. The fault may have left the lock
	// taken, so no acquire is sure to be granted, and the holders only try the lock.
	recovering bool
}

// maxOpen is the most acquires that may be open, that is, not idle, at once. Three are enough for a
// holder and a queue of two.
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
	return open < maxOpen-1 || open < maxOpen && !m.other
}

// mayAsk reports whether h may begin an acquire in the given mode.
func (m *model) mayAsk(h Holder, shared bool) bool {
	if shared && !m.Shared {
		return false
	}
	busy := func(h Holder) bool { return m.leases[h].State != LeaseIdle }
	// Idle holders are interchangeable, so A2 and C act only when the holders before them are in
	// use. The victim has two acquires at once only if its threads exclude each other. In a
	// continuation, B acquires nothing more once a client has crashed or been closed.
	needed := [Holders]bool{
		A:  m.Threads || !busy(A2),
		A2: m.Threads && busy(A),
		B:  !m.recovering || !m.ended,
		C:  busy(A) && busy(B),
	}
	return needed[h] && !busy(h) && m.hasRoom()
}

// conflicts reports whether a valid lease excludes an acquire in the given mode.
func (m *model) conflicts(shared bool) bool {
	return slices.ContainsFunc(m.leases[:], func(l Lease) bool { return l.State == LeaseHolding && !(l.Shared && shared) })
}

// free reports whether every correct lock would grant an acquire in the given mode at once. That
// needs an empty queue too, because a fair lock lets no acquire pass a waiter.
func (m *model) free(shared bool) bool { return !m.conflicts(shared) && m.count(LeaseWaiting) == 0 }

// has reports whether h is A, and has a lease that it has not tried to release. The lease may be
// stale, because a holder that is unaware of a loss goes on making calls.
func (m *model) has(h Holder) bool {
	return h == A && (m.leases[A].State == LeaseHolding || m.leases[A].State == LeaseStale)
}

// writes is like has, but the lease must be exclusive, and have no inner lease.
func (m *model) writes(h Holder) bool {
	return m.has(h) && !m.leases[A].Shared && m.leases[A].inner == ""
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
	m.other = m.other && h.Role() != Victim
	m.ended = true
}

// A verb is one kind of call, with its rules in the model.
type verb struct {
	// name is the verb in the name of a sequence, such as "acquire-shared".
	name string
	// text describes the call in a report, such as "acquires shared".
	text string
	// kind is the kind of call. It is empty for a verb that makes no call on the first lock.
	kind CallKind
	// legal reports whether the holder h may make the call in the state m.
	legal func(m *model, h Holder) bool
	// apply changes m to the state after the call.
	apply func(m *model, h Holder)
}

// The names of the verbs. They apply to the first lock, unless they say otherwise.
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
	// VerbPass lets one and a half leases pass, so that a fixed lease expires, and any other must
	// be renewed.
	VerbPass = "pass"
	// VerbAcquireOther acquires a second lock.
	VerbAcquireOther = "acquire-other"
	// VerbReleaseOther releases the second lock.
	VerbReleaseOther = "release-other"
	// VerbBusy keeps another call of the victim in flight during the next call of the sequence.
	VerbBusy = "busy"
	// VerbClose closes the client while it has a lease.
	VerbClose = "close"
	// VerbCrash kills the client's process, and starts a new one.
	VerbCrash = "crash"

	// sharedSuffix is added to the name of an acquire or a step in shared mode.
	sharedSuffix = "-shared"
)

// verbs returns all verbs. Their order is the order in which sequences are generated, so of two
// scripts that show the same bug, a report shows the one whose verbs come first here.
func verbs() []verb {
	return slices.Concat(acquires(false), acquires(true), leaseVerbs(), clientVerbs())
}

// acquires returns the three verbs that begin an acquire, in shared or exclusive mode. Here and
// below, each verb lists its name, text, kind, legal and apply, in that order.
func acquires(shared bool) []verb {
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
		// The contender tries only a free lock, because the observer already makes a try that must
		// be refused after every call. Nobody tries after a crash, because the result would depend
		// on whether the crashed client's lease has expired.
		VerbTry + suffix, "tries" + mode, Acquiring,
		func(m *model, h Holder) bool {
			needed := h.Role() == Victim || h == B && m.free(shared)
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
		func(m *model, h Holder) bool { return m.Manual && m.has(h) && !m.leases[h].extended },
		func(m *model, h Holder) { m.leases[h].extended = true },
	}, {
		VerbReenter, "reenters", Reentering,
		func(m *model, h Holder) bool { return m.Reentrant && m.has(h) && m.leases[h].inner == "" },
		reenter(VerbReenter),
	}, {
		VerbReadInWrite, "acquires shared, inside its exclusive lease", Reentering,
		func(m *model, h Holder) bool { return m.ReadInWrite && m.writes(h) },
		reenter(VerbReadInWrite),
	}, {
		VerbLeave, "releases the inner lease", Reentering,
		func(m *model, h Holder) bool { return m.leases[h].inner != "" },
		reenter(""),
	}, {
		VerbDowngrade, "downgrades to shared", Downgrading,
		func(m *model, h Holder) bool { return m.Downgrades && m.writes(h) },
		func(m *model, h Holder) { m.leases[h].Shared = true },
	}}
}

// clientVerbs returns the verbs that concern time, the second lock, or a client as a whole.
func clientVerbs() []verb {
	toggle := func(m *model, _ Holder) { m.other = !m.other }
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
			mayAsk := h == A && !m.other && m.hasRoom()
			firstInUse := m.count(LeaseIdle) < int(Holders)
			return mayAsk && firstInUse && !m.recovering
		},
		toggle,
	}, {
		VerbReleaseOther, "releases the second lock", "",
		func(m *model, h Holder) bool { return h == A && m.other },
		toggle,
	}, {
		// The victim is kept busy by delaying its next request. Nobody may be waiting, because the
		// delay could otherwise hit a waiter's poll.
		VerbBusy, "has a call in flight on another lock", "",
		func(m *model, h Holder) bool {
			undisturbed := !m.passed && !m.ended && !m.recovering
			return h == A && undisturbed && m.count(LeaseWaiting) == 0
		},
		func(m *model, _ Holder) { m.busy = true },
	}, {
		VerbClose, "closes its client", Releasing,
		func(m *model, h Holder) bool { return m.Closes && m.has(h) && !m.ended },
		(*model).end,
	}, {
		// In a script, the victim crashes. In a continuation, the contender that has taken the lock
		// over crashes. A lock that never expires is left out, because it would stay taken.
		VerbCrash, "crashes", "",
		func(m *model, h Holder) bool {
			mayCrash := h == A && m.leases[h].State != LeaseIdle
			if m.recovering {
				mayCrash = h == B && m.leases[h].State == LeaseHolding
			}
			return mayCrash && !m.Permanent && !m.ended
		},
		func(m *model, h Holder) {
			m.end(h)
			m.orphan = true
		},
	}}
}
