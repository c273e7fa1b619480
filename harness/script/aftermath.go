package script

// An aftermath replaces the rest of a script once its fault has fired. It is the same for every script:
//
//	victim     --call--X fault ............| continuation | retry, release |         | reuse
//	contender          |-- acquires --|== stays, or leaves ================|
//	observer                                              try             try  acquire

// rival is the contender's acquire during the fault, and stale the victim's lease that another has replaced.
// The rival is also the acquire of the holder B.
const rival, stale Handle = "B", "stale"

// The steps of an aftermath, by which findings are named.
const (
	// StepContinue makes the calls of a continuation.
	StepContinue = "continue"
	// StepRetry is an acquire, and StepLateRelease a release, by a victim whose lease has ended.
	StepRetry       = "retry"
	StepLateRelease = "late-release"
	// StepRecover tests that the lock is available again, and StepReuse that the victim still works.
	StepRecover = "recover"
	StepReuse   = "reuse"
)

// Aftermath returns what the clients do once the probe's fault has fired: while it lasts, and afterwards.
func (p Probe) Aftermath() (during, after Action) {
	during, after = p.FindFault().Then, Do(resolve(), reuse())
	if p.Reaction == Overlaps {
		during = overlap()
	}
	if then, err := Parse(p.Then); err == nil {
		after = Do(continuation(then), after)
	}
	// The fault may have fired during a challenge, which was then granted.
	return during, Do(Pick("challenge", Holding.Of(OfObserver)), Release("challenge"), after)
}

// SecondAftermath returns what replaces the rest of the aftermath once the probe's second fault has fired.
func (p Probe) SecondAftermath() Action {
	during, after := Probe{Fault: p.Second.Fault}.Aftermath()
	return Do(Release(OfObserver).For(Brief), during, after)
}

// continuation makes the calls of s. If nobody then has the lock, or should have, the observer must get it.
func continuation(s Sequence) Action {
	return Do(
		Do(Wait(RestOfDoubt.Times(1)), Fill().If(Not(Is(Renewed)), Not(Holding.Of(rival)))).As(Step{Name: StepContinue}),
		Do(s.actions(Step{})...),
		tryFor(Beyond(ReleaseBound)).If(Not(Open.Of(OfAll))),
		Do(Acquire(Observer, "next").For(Beyond(PatienceBound)), Release("next")).
			If(Stale.Of(OfVictim), Not(Current.Of(OfAll)), Not(Waiting.Of(OfAll))),
		Pick("again", Current.Of(OfVictim)), keep("again").If(Current.Of("again"), Stale.Of(OfVictim)),
		Release(rival).If(Aging.Of(rival)),
	)
}

// contend lets the contender acquire the lock during a fault that holds the victim up, and ends the fault.
// otherwise is what happens first if the contender is still waiting.
func contend(otherwise ...Action) Action {
	return Do(
		Release(OfContender), Acquire(Contender, rival).For(Expiry), Do(otherwise...).If(Waiting.Of(rival)),
		// The victim's message is late even if the lock was free.
		leave(Wait(RestOfPeriod.Times(1))), unblock(),
	)
}

// pounce is like contend, but the contender first tries much more often than a waiter polls, to show a short overlap.
func pounce() Action {
	tries := Repeat(Try(Contender, rival), Wait(LeaseBound.Times(1.0/50)).If(Not(Holding.Of(rival))))
	return Do(
		Release(OfContender), tries.For(Beyond(PeriodBound)).Until(Holding.Of(rival)),
		Acquire(Contender, rival).For(Expiry).If(Not(Holding.Of(rival))), unblock(),
	)
}

// overtake is like contend, but the lock changes hands even if the victim has got around its delayed request.
func overtake() Action {
	return contend(
		Pick("held", Holding.Of(OfVictim)), Finish("held").For(Brief),
		Do(Release("held").For(Brief), Await(rival).For(Expiry)).If(Holding.Of("held"), Not(Busy.Of("held"))),
	)
}

// goOn is like contend, for a fault after which the victim's call goes on.
func goOn() Action {
	return Do(settle(), Pick("holder", Holding.Of(OfContender)), challenge("holder").If(Holding.Of("holder")), contend())
}

// cutIn lets the contender make one attempt while the victim's request is in flight. If it comes and goes,
// a waiting victim must notice that.
func cutIn() Action {
	return Do(
		Release(OfContender), Try(Contender, rival).For(ExpiryBound.Times(1)), leave(), unblock(),
		Do(
			Wait(WakeUpBound.Times(Margin)).Until(Not(Waiting.Of(OfVictim))),
			challenge("").If(Waiting.Of(OfVictim)),
		).If(Released.Of(rival)),
	)
}

// leave releases the contender's lease, unless it stays.
func leave(then ...Action) Action {
	return Do(Release(rival), Do(then...)).If(Holding.Of(rival), Is(Leaving))
}

// unblock ends the fault. A request that waited for the victim's open transaction may then get a lease
// that counts from before. Too little is left of that to challenge it.
func unblock() Action {
	return Do(
		Pick("blocked", Waiting.Of(rival)), Heal(), settle(),
		Wait(Brief).Until(Not(Waiting.Of("blocked"))), Release("blocked").If(ShortLived.Of("blocked")),
	)
}

// settle lets the victim act on the start or the end of the fault. A fixed lease leaves no time for stalls.
func settle() Action {
	return Do(
		Wait(Span{Unit: LeaseBound, Times: Brief.Times, Elastic: true}).Until(Is(Settled)).If(Is(Renewed)),
		Wait(LeaseBound.Times(2*Brief.Times)).Until(Is(Settled)).If(Not(Is(Renewed))),
	)
}

// cancel cancels the victim's call while its message is in flight, and lets that arrive once the call has
// returned, or after s.
func cancel(s Span) Action {
	return Do(Cancel(OfVictim), Wait(s).Until(Not(Busy.Of(OfVictim))), Heal(), settle(), Finish(OfVictim))
}

// outlast cuts the victim off until its lease has ended, and for another lease if it has not been told. The
// contender asks only then, and so has made as few attempts as the victim.
func outlast() Action {
	return Do(
		Wait(Overstay), Acquire(Contender, rival).For(Expiry),
		Wait(Beyond(PeriodBound)).Until(Not(Believed.Of(OfVictim))).If(Is(OwesLossSignal)), unblock(),
	)
}

// overlap makes the victim's next call while its request is in flight: a release if it holds the lock, and
// otherwise an acquire. If the first call has not returned, that is another thread's.
func overlap() Action {
	return Do(
		Release(OfContender), Pick("held", Holding.Of(OfVictim)),
		Do(Release("held").For(Brief), Heal(), settle(), Finish("held")).If(Granted.Of("held")),
		tryFor(Beyond(ReleaseBound)).If(Released.Of("held")),
		Do(
			Cancel(OfVictim),
			Do(Wait(ExpiryBound.Times(1)).Until(Not(Open.Of(OfVictim))), Pick("same", Open.Of(OfVictim))).If(Not(Is(ThreadsExclude))),
			Do(Acquire(Victim, "next").For(NoWait), Wait(ExpiryBound.Times(1)).Until(Not(Waiting.Of("next")))).
				If(Not(Open.Of("same"))),
			Heal(), settle(),
		).If(Not(Granted.Of("held"))),
	)
}

// resolve brings every acquire to its end, and tests that the lock is then available.
func resolve() Action {
	return Do(
		// The end of the fault may just have freed the lock. Canceling the wait then would be a second fault.
		Wait(Brief).Until(Not(Waiting.Of(rival))), Release(rival).If(Waiting.Of(rival)),
		// A long fault or a slow victim may have used up a fixed lease. Only a stall makes that worth repeating.
		Release(rival).If(Outlived.Of(rival), Not(Is(Renewed)), Not(Is(Starved))),
		Pick(rival, Holding.Of(rival)), challenge(rival),
		Pick(stale, Holding.Of(OfVictim)), Pick(stale, Superseded.Of(stale)), releaseStale().If(Holding.Of(stale)),
		Do(
			Release(OfContender), Pick("granted", Granted.Of(OfVictim)), Release("granted"), takeTurns(),
		).As(Step{Name: StepRecover}),
	)
}

// releaseStale plays a victim whose lease has ended: it waits for the loss signal, acquires again, renews and
// releases. None of that may harm the next holder.
func releaseStale() Action {
	retry, lateRelease := Step{Name: StepRetry}, Step{Name: StepLateRelease}
	return Do(
		Finish(stale), awaitLossSignal(stale),
		Do(
			Try(Victim, "again").As(retry), keep("again").If(Holding.Of("again")),
		).If(Is(Leaving), Not(Holding.Of(rival))),
		Do(
			Release(rival).If(Aging.Of(rival)),
			Do(Fill(), Acquire(Contender, rival).For(Expiry), Release(rival).If(Waiting.Of(rival))).If(Not(Holding.Of(rival))),
			Do(
				Try(Victim, "again").For(Brief).As(retry), Renew(stale).For(Brief).If(Renewable.Of(stale)),
				Release(stale).As(lateRelease), challenge(rival), Release("again"),
			).If(Holding.Of(rival)),
		).If(Holding.Of(stale)),
	)
}

// awaitLossSignal waits until the victim knows that a lease has ended. If the lock is not known to have a
// signal, it waits only for the next renewals, which would show one.
func awaitLossSignal(h Handle) Action {
	return Do(
		Wait(Beyond(PatienceBound)).Until(Not(Believed.Of(h))).If(Is(OwesLossSignal)),
		Wait(Renewal.Times(2)).Until(Not(Believed.Of(h))),
	)
}

// takeTurns lets a victim that still waits, and then the observer, acquire the lock that all holders have left.
func takeTurns() Action {
	return Do(
		Wait(Expiry).Until(Not(Waiting.Of(OfVictim))),
		Do(challenge(""), Release(OfVictim)).If(Holding.Of(OfVictim), Not(Waiting.Of(OfVictim))),
		Acquire(Observer, "next").For(NoWait),
		Do(
			Wait(Beyond(PatienceBound)).Until(Not(Waiting.Of(OfVictim)), Holding.Of("next")),
			Do(Release("next"), Finish(OfVictim), Acquire(Observer, "next").For(NoWait)).If(Holding.Of("next")),
			Pick("granted", Holding.Of(OfVictim)), Release("granted"),
		).If(Open.Of(OfVictim)),
		// A lock without expiry is freed only by repeating a release that failed, of which its holder was told.
		// A client that still renews the lease gets no such help.
		Await("next").For(Expiry), ReleaseAgain(OfVictim).If(Not(Holding.Of("next")), Is(Silent)),
		Await("next"), Release("next"),
	)
}

// reuse tests that the victim works as before. It may keep separate state for each mode.
func reuse() Action {
	return Do(
		Do(
			Acquire(Victim, "early"), challenge("early"), holdAgainstObserver("early", RestOfDoubt.Times(1)),
			// Only the end of its session excuses the loss of this lease.
			awaitLossSignal("early").If(Holding.Of("early")), Release("next"), Release("early"), Wait(RestOfDoubt.Times(1)),
		).If(Is(InDoubt)),
		Fill().If(Not(Is(Renewed))),
		Do(Acquire(Victim, "reader").Read(), keep("reader")).If(Reading.Of(OfVictim)),
		Acquire(Victim, "writer"), keep("writer"),
		// A broken connection may excuse the loss of that lease or an error of its release, but only for a while.
		Pick("kept", Released.Of("writer")), Pick("kept", Not(Superseded.Of("kept"))),
		Do(Wait(RestOfReconnect.Times(1)), Wait(Instant), Acquire(Victim, "writer"), keep("writer")).If(Not(Granted.Of("kept")), Is(Reconnecting)),
		fallSilent(),
	).As(Step{Name: StepReuse})
}

// keep challenges a lease and releases it. One that is renewed is challenged again when it would have expired.
func keep(h Handle) Action {
	outlast := PeriodBound.Times(1 + Brief.Times)
	return Do(challenge(h), Do(Wait(outlast), challenge("")).If(Is(SendsRenewals)), Release(h))
}

// holdAgainstObserver holds the lock while the observer waits, and then hands it over. The lease is not
// released if the observer was granted the lock before that.
func holdAgainstObserver(h Handle, s Span) Action {
	return Do(
		Acquire(Observer, "next").For(NoWait), Wait(s).Until(Not(Waiting.Of("next"))),
		Do(Release(h), Await("next")).If(Not(Holding.Of("next"))),
	)
}
