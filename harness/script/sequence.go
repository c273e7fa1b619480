package script

import "slices"

// other is the victim's acquire of the second lock.
const other Handle = "other"

// Script returns the script that makes the calls of s, and then the ending.
func (s Sequence) Script() Script {
	return Script{Name: s.String(), Calls: s, Actions: append(s.actions(s.step()), s.ending()...)}
}

// actions returns the calls of s, the last as the given step. After each, a waiter gets the lock if that is
// free, and the observer tries what must be refused.
func (s Sequence) actions(last Step) (all []Action) {
	passed := false
	for i, c := range s {
		call := Do(c.verb.act(c.Holder.role(), c.Holder.handle()), awaitNext())
		if i == len(s)-1 && last.Name != "" {
			// The request that the fault is aimed at may follow the call's return.
			call = Do(call, Wait(Brief).If(Is(Armed))).As(last)
		}
		all = append(all, call, challengeAll())
		passed = passed || c.Verb() == verbPass
		if !passed {
			all = append(all, Skip(tooSlow).If(Is(Faultless), Outlived.Of(c.Holder.handle()), Is(Starved)))
		}
	}
	return all
}

// ending holds the leases for longer than one lasts, and releases them one by one, the newest first. Then the
// lock must be free, even for a caller that only tries, and each client must be able to take and keep it.
func (s Sequence) ending() []Action {
	const newest Handle = "newest"
	var reuses []Action
	for _, role := range []int{Victim, Contender} {
		for _, c := range slices.Backward(s) {
			if c.acquires() && c.Holder.role() == role {
				again := Acquire(role, "again")
				again.Shared = c.shared()
				reuses = append(reuses, again, keep("again"))
				break
			}
		}
	}
	return []Action{
		Pick(stale, Stale.Of(OfAll)), releaseOrRepeat(stale),
		Do(
			awaitNext(), pass().If(Is(Renewed), Holding.Of(OfAll)),
			Repeat(
				awaitNext(), letWaitersErr(), Pick(newest, Newest.Of(OfAll)),
				Do(Leave(newest), challengeAll()).If(Reentered.Of(newest)),
				Wait(Instant), releaseOrRepeat(newest), challengeAll(),
			).Until(Not(Open.Of(OfAll))),
			tryFor(Beyond(PatienceBound)),
		).As(Step{Name: StepEnding}),
		Do(Fill().If(Not(Is(Renewed))), Do(reuses...), fallSilent()).As(Step{Name: StepReuse}),
	}
}

// awaitNext waits for the next grant, if all that remains of the first lock is waiters.
func awaitNext() Action {
	return Do(Pick("waiters", Waiting.Of(OfAll)), Await("waiters")).If(Not(Current.Of(OfAll)), Waiting.Of(OfAll), Not(Is(Disturbed)))
}

// letWaitersErr gives the waiters time to take a lock that is not theirs.
func letWaitersErr() Action { return Wait(Brief).Until(Not(Waiting.Of(OfAll))) }

// challengeAll lets the observer try each lock that is held, in each mode that must be refused. While it
// has an acquire open, that is the challenge.
func challengeAll() Action {
	const try Handle = "challenge"
	return Do(
		Do(Try(Observer, try), Release(try)).If(Current.Of(OfAll)),
		Pick("writer", Current.Of(OfAll)),
		Do(Try(Observer, try).Read(), Release(try)).If(Is(SharedMode), Current.Of("writer"), Not(Reading.Of("writer"))),
		Do(Try(Observer, try).OnLock(1), Release(try)).If(Holding.Of(other), Not(Stale.Of(other))),
	).If(Not(Open.Of(OfObserver)))
}

// releaseOrRepeat releases a lease, or repeats its release if that has failed.
func releaseOrRepeat(h Handle) Action {
	return Do(
		Do(ReleaseAgain(h), Finish(h)).If(Unreleased.Of(h)),
		Do(Release(h), challengeAll()).If(Stale.Of(h)).As(Step{Name: StepLateRelease}),
		Release(h),
	)
}

// pass lets one and a half leases pass. A lease that is not renewed is awaited by a waiter, or else by the
// observer, which shows when it ends. While a fault waits for a later renewal, the hold goes on.
func pass() Action {
	half := Do(Wait(PeriodBound.Times(Overstay.Times/2)), challengeAll())
	return Do(
		Wait(Instant),
		Do(half, half, Wait(Overstay).If(Is(Armed))).If(Is(Renewed)),
		Do(
			Pick("waiters", Waiting.Of(OfAll)), Await("waiters").For(Expiry),
			Do(Acquire(Observer, "next").For(Expiry), Release("next")).If(Not(Open.Of("waiters")), Not(Open.Of(OfObserver))),
		).If(Not(Is(Renewed))),
	)
}
