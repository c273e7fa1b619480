package script

import "slices"

// Abilities say which calls a lock has.
type Abilities struct {
	// Shared, Downgrades, Reentrant and ReadInWrite are as in subjects.Subject.
	Shared, Downgrades, Reentrant, ReadInWrite bool
	// Manual means that a lease can be renewed manually, and Closes that a client can be closed.
	Manual, Closes bool
	// Threads means that the threads of a client exclude each other.
	Threads bool
	// Fixed means that a lease expires while it is held, and Permanent that it outlasts a crash.
	Fixed, Permanent bool
}

// A Holder makes calls.
type Holder uint8

// The holders. A and A2 are threads of the victim, B is the contender, and C the observer. C only queues up
// behind two others. Calls beyond acquire and release are made by A alone.
const (
	A Holder = iota
	A2
	B
	C
	Holders // their number
)

func (h Holder) String() string { return [...]string{"A", "A2", "B", "C"}[h] }

// Role returns the client of h.
func (h Holder) Role() int { return [...]int{Victim, Victim, Contender, Observer}[h] }

// A Phase is what a holder has asked for so far.
type Phase uint8

// The phases.
const (
	PhaseIdle Phase = iota
	PhaseWaiting
	PhaseHolding
	// PhaseStale: the lease has ended, and was not released.
	PhaseStale
	// PhaseUnreleased: the release has failed, and may be repeated.
	PhaseUnreleased
)

// A Lease is the state of a holder.
type Lease struct {
	Phase  Phase
	Shared bool
	// inner is the verb that has reentered the lease, or "". extended is set by a manual renewal.
	inner    string
	extended bool
}

// model is the state of a correct lock. It says which calls are legal, and judges nothing. A real lock may
// serve its waiters in another order, but has no open acquire where the model has none.
type model struct {
	Abilities
	leases [Holders]Lease
	// other is set while A holds the second lock.
	other bool
	// busy is set if A makes its next call while its client has another in flight.
	busy bool
	// orphan is set while the lease of a crashed holder may last.
	orphan bool
	// A sequence lets time pass once, and ends a client once.
	passed, ended bool
	// recovering is set after a fault, when no acquire is sure to be granted.
	recovering bool
}

// maxOpen bounds the acquires that are open at once: enough for a holder and a queue.
const maxOpen = 3

func (m *model) count(phases ...Phase) (n int) {
	for _, l := range m.leases {
		if slices.Contains(phases, l.Phase) {
			n++
		}
	}
	return n
}

func (m *model) hasRoom() bool {
	open := int(Holders) - m.count(PhaseIdle)
	return open < maxOpen-1 || open < maxOpen && !m.other
}

// mayAsk reports whether h can begin an acquire. Idle holders are alike, so A2 and C act only if needed.
func (m *model) mayAsk(h Holder, shared bool) bool {
	if shared && !m.Shared {
		return false
	}
	busy := func(h Holder) bool { return m.leases[h].Phase != PhaseIdle }
	needed := [Holders]bool{A: m.Threads || !busy(A2), A2: m.Threads && busy(A), B: !m.recovering || !m.ended, C: busy(A) && busy(B)}
	return needed[h] && !busy(h) && m.hasRoom()
}

func (m *model) conflicts(shared bool) bool {
	return slices.ContainsFunc(m.leases[:], func(l Lease) bool { return l.Phase == PhaseHolding && !(l.Shared && shared) })
}

// free reports whether every correct lock grants an acquire. A fair one does not let it pass a waiter.
func (m *model) free(shared bool) bool { return !m.conflicts(shared) && m.count(PhaseWaiting) == 0 }

// has reports whether h is A, and has a lease that it has not released.
func (m *model) has(h Holder) bool {
	return h == A && (m.leases[A].Phase == PhaseHolding || m.leases[A].Phase == PhaseStale)
}

// writes is like has, for an exclusive lease that was not reentered.
func (m *model) writes(h Holder) bool {
	return m.has(h) && !m.leases[A].Shared && m.leases[A].inner == ""
}

// wake grants the lock to the waiters that it has room for.
func (m *model) wake() {
	for i := range m.leases {
		if l := &m.leases[i]; l.Phase == PhaseWaiting && !m.conflicts(l.Shared) {
			l.Phase, m.orphan = PhaseHolding, false
		}
	}
}

// end forgets all that the client of h has.
func (m *model) end(h Holder) {
	for other := range Holders {
		if other.Role() == h.Role() {
			m.leases[other] = Lease{}
		}
	}
	m.other, m.ended = m.other && h.Role() != Victim, true
}

// A verb is one kind of call.
type verb struct {
	name string
	// text describes it in a story.
	text  string
	kind  CallKind
	legal func(m *model, h Holder) bool
	apply func(m *model, h Holder)
}

// The names of the verbs.
const (
	VerbAcquire      = "acquire"
	VerbTry          = "try"
	VerbWait         = "wait"
	VerbCancel       = "cancel"
	VerbRelease      = "release"
	VerbRenew        = "renew"
	VerbReenter      = "reenter"
	VerbReadInWrite  = "read-in-write"
	VerbLeave        = "leave"
	VerbDowngrade    = "downgrade"
	VerbPass         = "pass"
	VerbAcquireOther = "acquire-other"
	VerbReleaseOther = "release-other"
	VerbBusy         = "busy"
	VerbClose        = "close"
	VerbCrash        = "crash"

	sharedSuffix = "-shared"
)

// verbs lists all calls. Of two scripts that fail alike, a report shows the one with the earlier calls.
func verbs() []verb {
	return slices.Concat(acquires(false), acquires(true), leaseVerbs(), clientVerbs())
}

func acquires(shared bool) []verb {
	suffix, mode := "", " exclusive"
	if shared {
		suffix, mode = sharedSuffix, " shared"
	}
	take := func(m *model, h Holder) {
		if m.free(shared) {
			m.leases[h], m.orphan = Lease{Phase: PhaseHolding, Shared: shared}, false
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
		// The observer makes the tries of other clients that are refused.
		VerbTry + suffix, "tries" + mode, Acquiring,
		func(m *model, h Holder) bool {
			needed := h.Role() == Victim || h == B && m.free(shared)
			return needed && m.mayAsk(h, shared) && !m.orphan
		},
		take,
	}, {
		VerbWait + suffix, "waits for" + mode, Acquiring,
		func(m *model, h Holder) bool { return m.mayAsk(h, shared) && !m.free(shared) && !m.recovering },
		func(m *model, h Holder) { m.leases[h] = Lease{Phase: PhaseWaiting, Shared: shared} },
	}}
}

func leaseVerbs() []verb {
	forget := func(m *model, h Holder) { m.leases[h] = Lease{} }
	reenter := func(name string) func(*model, Holder) {
		return func(m *model, h Holder) { m.leases[h].inner = name }
	}
	return []verb{{
		VerbRelease, "releases", Releasing,
		func(m *model, h Holder) bool { return m.leases[h].Phase >= PhaseHolding && m.leases[h].inner == "" },
		forget,
	}, {
		VerbCancel, "gives up", Acquiring,
		func(m *model, h Holder) bool { return m.leases[h].Phase == PhaseWaiting },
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

func clientVerbs() []verb {
	toggle := func(m *model, _ Holder) { m.other = !m.other }
	return []verb{{
		VerbPass, "1.5 leases pass", Renewing,
		func(m *model, h Holder) bool { return h == A && !m.passed && m.count(PhaseHolding, PhaseStale) > 0 },
		func(m *model, _ Holder) {
			m.passed = true
			for i := range m.leases {
				if l := &m.leases[i]; m.Fixed && l.Phase == PhaseHolding {
					l.Phase = PhaseStale
				}
			}
		},
	}, {
		VerbAcquireOther, "acquires a second lock", "",
		func(m *model, h Holder) bool {
			mayAsk := h == A && !m.other && m.hasRoom()
			firstInUse := m.count(PhaseIdle) < int(Holders)
			return mayAsk && firstInUse && !m.recovering
		},
		toggle,
	}, {
		VerbReleaseOther, "releases the second lock", "",
		func(m *model, h Holder) bool { return h == A && m.other },
		toggle,
	}, {
		// The delay that keeps the client busy is a fault, and must not hit the poll of a waiter.
		VerbBusy, "has a call in flight on another lock", "",
		func(m *model, h Holder) bool {
			undisturbed := !m.passed && !m.ended && !m.recovering
			return h == A && undisturbed && m.count(PhaseWaiting) == 0
		},
		func(m *model, _ Holder) { m.busy = true },
	}, {
		VerbClose, "closes its client", Releasing,
		func(m *model, h Holder) bool { return m.Closes && m.has(h) && !m.ended },
		(*model).end,
	}, {
		// After a fault, it is the victim's successor that crashes.
		VerbCrash, "crashes", "",
		func(m *model, h Holder) bool {
			mayCrash := h == A && m.leases[h].Phase != PhaseIdle
			if m.recovering {
				mayCrash = h == B && m.leases[h].Phase == PhaseHolding
			}
			return mayCrash && !m.Permanent && !m.ended
		},
		func(m *model, h Holder) {
			m.end(h)
			m.orphan = true
		},
	}}
}
