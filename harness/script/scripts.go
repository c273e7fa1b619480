package script

import "slices"

// A Script is a sequence of actions. Until its fault fires, it must make the same calls as without one,
// because the probes are planned from the requests of that run.
type Script struct {
	// Name is that of the probe without a fault.
	Name string
	// Title begins the title of a finding without a fault, as in "A long hold gives two holders".
	Title string
	// Needs are the conditions on the lock under which the script is run.
	Needs   []Condition
	Actions []Action
}

// The scripts and steps from which a lock is measured.
const (
	Once    = "once"
	Turn    = "turn"
	Hold    = "hold"
	Waiter  = "wait"
	Crashed = "expiry"
	Idle    = "idle"
	Threads = "threads"

	StepAcquire = "acquire"
	StepHold    = "hold"
	StepHandOff = "hand-off"
	StepIdle    = "idle"
)

// scripts lists all scripts. Of two that fail alike, a report shows the earlier.
func scripts() []Script {
	return slices.Concat(basicScripts(), furtherScripts(), sharedScripts(), queues(), bursts())
}

func basicScripts() []Script {
	return []Script{
		{Name: Once, Title: "A single acquire", Actions: []Action{
			Acquire(Victim, "a"), challenge("a"),
		}},
		{Name: Turn, Title: "A plain acquire and release", Actions: []Action{
			Acquire(Victim, "a").As(Step{Name: StepAcquire, Call: Acquiring}),
			firstRenewal().As(Step{Name: StepHold, Call: Renewing, Repeats: true}),
			Renew("a").If(Renewable.Of("a")).As(Step{Name: "renew", Call: Renewing, Optional: true}),
			Release("a").As(Step{Name: "release", Call: Releasing}),
			tryUntilFree("a"),
			Acquire(Victim, "b").As(Step{Name: "reacquire", Call: Acquiring, Like: []string{StepAcquire}}),
			challenge("b"), Release("b"), tryUntilFree("b"), fallSilent(),
		}},
		{Name: Waiter, Title: "A hand-off", Actions: []Action{
			Acquire(Contender, "a"),
			Try(Victim, "b").As(Step{Name: "try", Call: Acquiring}),
			Release("b"),
			// A watch gets its reply only at the hand-off.
			Do(Enqueue(Victim, "b"), Wait(Brief).If(Is(Armed))).
				As(Step{Name: "wait", Call: Acquiring, Repeats: true, ArmedUntil: StepHandOff}),
			Do().As(Step{Name: "waiting", Call: Acquiring}),
			Do(Release("a").For(NoWait), Await("b")).As(Step{Name: StepHandOff, Call: Acquiring, Repeats: true}),
			Finish("a"), challenge("b"), Release("b"), tryUntilFree("b"),
		}},
		{Name: Hold, Title: "A long hold", Actions: []Action{
			Acquire(Victim, "a"), holdAgainstContender("a", LongHold).As(Step{Name: StepHold}), handOver("a"), fallSilent(),
		}},
		// If the lease is not renewed, the contender acquires again for as long as it is faster than the victim.
		{Name: "long-wait", Title: "A long wait", Actions: []Action{
			Acquire(Contender, "a"), Enqueue(Victim, "b"),
			Repeat(
				Wait(LeaseBound.Times(2.0/3)).Until(Not(Waiting.Of("b"))),
				Do(Release("a"), Try(Contender, "a")).If(Not(Is(Renewed)), Waiting.Of("b")),
			).For(Overstay).Until(Not(Waiting.Of("b")), Not(Holding.Of("a"))),
			Release("a"), Await("b"), challenge("b"), overstay("b"),
		}},
		// While the lease is being measured, the observer's refusals show how long it lasts at least.
		{Name: Crashed, Title: "A holder's crash", Needs: []Condition{Not(Is(Permanent))}, Actions: []Action{
			Acquire(Victim, "a"), Crash(), Acquire(Contender, "b").For(NoWait),
			Repeat(Try(Observer, "c"), Await("b").For(PeriodBound.Times(0.04))).
				For(LongestTakeover).Until(Granted.Of("b"), Granted.Of("c")).If(Not(Is(Measured))),
			End().If(Not(Is(Measured))),
			Await("b"),
		}},
		{Name: "takeover", Title: "A holder's restart", Needs: []Condition{Not(Is(Permanent))}, Actions: []Action{
			Acquire(Victim, "a"), Crash(),
			Acquire(Victim, "b").As(Step{Name: "takeover", Call: Acquiring, Repeats: true, Like: []string{StepAcquire, "reacquire", "wait"}}),
			challenge("b"),
		}},
	}
}

func furtherScripts() []Script {
	return []Script{
		// The second waiter must neither take the cancellation for a release, nor miss the real one.
		{Name: "give-up", Title: "A waiter that gives up", Actions: []Action{
			Acquire(Contender, "a"), Enqueue(Victim, "b"), Enqueue(Observer, "c"), Release("b"),
			Wait(Brief).Until(Holding.Of("c")), Wait(Instant), Release("a"), Await("c"),
		}},
		{Name: Idle, Title: "A turn after an idle time", Actions: []Action{
			Acquire(Victim, "a"), Release("a"), Wait(Brief), Wait(PeriodBound.Times(1)).As(Step{Name: StepIdle}),
			Acquire(Victim, "b"), challenge("b"),
		}},
		// The second thread is refused, gives up, and then succeeds the first.
		{Name: Threads, Title: "A second thread of the holder", Actions: []Action{
			Acquire(Victim, "a"), Try(Victim, "b"), Enqueue(Victim, "b").If(Not(Holding.Of("b"))),
			// If both hold the lock, either release may end both leases.
			Do(Wait(Instant), Release("a").For(NoWait), End()).If(Holding.Of("b"), Not(Outlived.Of("a"))),
			Release("b"), challenge("a"), overstay("a"),
			Acquire(Victim, "a"), Enqueue(Victim, "b"), Release("a"), Await("b"), challenge("b"), overstay("b"),
		}},
		{Name: "two-locks", Title: "A second lock of the holder", Actions: []Action{
			Acquire(Victim, "a").OtherLock(), Acquire(Victim, "b"),
			Do(Wait(ExpiryBound.Times(1)), Try(Observer, "c").OtherLock(), Release("c"), challenge("b")).If(Is(Renewed)),
			Release("a"), Acquire(Victim, "a").OtherLock(), Release("a"), challenge("b"), overstay("b"),
		}},
		{Name: "close", Title: "Closing a client", Actions: []Action{
			Acquire(Victim, "a"), End().If(Not(Closable.Of("a"))),
			Acquire(Contender, "b").OtherLock(), Enqueue(Victim, "c").OtherLock(), Close("a"), Finish("c"), Release("b"),
			Acquire(Observer, "d"), Release("d"), Acquire(Observer, "d").OtherLock(), Release("d"), fallSilent(),
		}},
		// A renewal that directly follows the grant cannot show that it extends the lease.
		{Name: "extend", Title: "A manual renewal", Needs: []Condition{Not(Is(Renewed))}, Actions: []Action{
			Acquire(Victim, "a"), End().If(Not(Renewable.Of("a"))), Wait(LeaseBound.Times(0.5)), Renew("a"),
			Skip("the lease of the victim ended before its renewal; the host may be overloaded").If(Failed.Of("a")),
			Do(holdAgainstContender("a", LongHold), handOver("a")).If(Renewable.Of("a"), Not(Failed.Of("a"))),
		}},
		{Name: "reenter", Title: "A reentrant acquire", Needs: []Condition{Is(Reentrant)}, Actions: []Action{
			Acquire(Victim, "a"), Reenter("a").As(Step{Name: "reenter", Call: Reentering}), challenge("a"),
			Leave("a").As(Step{Name: "release-inner", Call: Reentering}), challenge("a"), overstay("a"),
			Acquire(Victim, "b"), Reenter("b"), Release("b"), tryUntilFree("b"), fallSilent(),
		}},
	}
}

func sharedScripts() []Script {
	shared := []Condition{Is(SharedMode)}
	return []Script{
		{Name: "shared", Title: "A reader's turn", Needs: shared, Actions: []Action{
			Acquire(Victim, "a").Read().As(Step{Name: "acquire-shared", Call: Acquiring}),
			firstRenewal().As(Step{Name: "hold-shared", Call: Renewing, Repeats: true}),
			Release("a").As(Step{Name: "release-shared", Call: Releasing}),
			tryUntilFree("a"), Acquire(Victim, "b").Read(), challenge("b"), Release("b"), fallSilent(),
		}},
		{Name: "readers", Title: "A long hold by one of two readers", Needs: shared, Actions: []Action{
			Acquire(Victim, "a").Read(), Acquire(Observer, "b").Read(), Release("b"), challenge("a"),
			holdAgainstContender("a", LongHold), handOver("a"),
		}},
		{Name: "co-reader", Title: "A release by one of two readers", Needs: shared, Actions: []Action{
			Acquire(Victim, "a").Read(), Acquire(Contender, "b").Read(),
			Release("a").As(Step{Name: "release-one", Call: Releasing}), challenge("b"),
		}},
		// The second downgrade is made while a writer waits.
		{Name: "downgrade", Title: "A downgrade", Needs: []Condition{Is(Downgrades)}, Actions: []Action{
			Acquire(Victim, "a"), Downgrade("a").As(Step{Name: "downgrade", Call: Downgrading}), challenge("a"), overstay("a"),
			Acquire(Victim, "b"), Enqueue(Observer, "c"), Downgrade("b"),
			Wait(Brief).Until(Not(Waiting.Of("c"))), Release("c"), challenge("b"),
		}},
	}
}

// queues returns the scripts in which two clients queue up behind a holder, and each must get its turn.
// Their names give the modes in that order, such as "queue-wrw" for a writer, a reader and a writer.
func queues() (all []Script) {
	for _, modes := range []string{"www", "wwr", "wrw", "wrr", "rww", "rwr", "rrw", "rrr"} {
		s := Script{Name: "queue-" + modes, Title: "A queue of two waiters", Actions: []Action{
			Acquire(Contender, "a"), Enqueue(Victim, "b"), Enqueue(Observer, "c"), Wait(Instant), Release("a"),
			Pick("waiters", Open.Of(OfAll)),
			Repeat(
				Await("waiters"), Pick("first", Holding.Of("waiters")),
				Wait(Brief).Until(Not(Waiting.Of("waiters"))), Wait(Instant), Release("first"),
				Pick("waiters", Open.Of("waiters")),
			).Until(Not(Open.Of("waiters"))),
		}}
		for i, mode := range modes {
			if mode == 'r' {
				s.Actions[i].Shared, s.Needs = true, []Condition{Is(SharedMode)}
			}
		}
		all = append(all, s)
	}
	return all
}

// bursts returns the scripts that find races with no request to aim at.
func bursts() []Script {
	return []Script{
		{Name: "burst", Title: "Plain contention", Actions: []Action{Burst(), Acquire(Observer, "a")}},
		{Name: "try-burst", Title: "Plain contention", Actions: []Action{TryBurst(), Acquire(Observer, "a")}},
	}
}

// challenge lets the observer try the lock that the holder should have.
func challenge(holder Handle) Action {
	return Do(
		Try(Observer, "challenge"), Release("challenge"),
		Skip("a lease ended too soon to test it; a try or a canceled acquire may block, or the host is overloaded").
			If(Outlived.Of(holder)),
	)
}

// firstRenewal holds the lock until its first renewal is complete. That may come later than was measured,
// while another client waited, but it is due within a lease.
func firstRenewal() Action {
	return Do(
		Wait(Expiry).If(Is(SendsRenewals), Is(Armed)),
		Do(
			Wait(Renewal.Times(1.5)),
			Do(Wait(Expiry).Until(Is(Sent)), Wait(Renewal.Times(0.5))).If(Not(Is(Sent))),
		).If(Is(SendsRenewals), Is(Faultless)),
	)
}

// holdAgainstContender holds the lock while the contender waits and the observer tries.
func holdAgainstContender(h Handle, s Span) Action {
	return Do(
		Acquire(Contender, rival).For(NoWait),
		Repeat(Await(rival).For(PeriodBound.Times(0.25)), challenge("").If(Not(Holding.Of(rival)))).
			For(s).Until(Superseded.Of(h)),
	)
}

// handOver ends holdAgainstContender. If the lease has ended, the victim releases late.
func handOver(h Handle) Action {
	return Do(
		Do(Await(rival).For(Expiry), resolve()).If(Superseded.Of(h)),
		Do(Release(h), Await(rival), Release(rival)).If(Not(Superseded.Of(h))),
	)
}

// overstay holds the lock for longer than one lease, and hands it over.
func overstay(h Handle) Action { return Do(holdAgainstContender(h, Overstay), handOver(h)) }

// tryUntilFree lets the observer try after a successful release, for as long as one in the background may take.
func tryUntilFree(h Handle) Action {
	return Do(
		Try(Observer, "free"),
		Repeat(Wait(LeaseBound.Times(1.0/12)), Try(Observer, "free")).For(Beyond(ReleaseBound)).Until(Granted.Of("free")),
		Try(Observer, "free").If(Not(Granted.Of("free"))),
		Release("free"),
	).If(Released.Of(h))
}

// fallSilent waits until the victim has stopped sending requests for the lock.
func fallSilent() Action {
	return Do(Wait(Gap.Times(1)), Wait(Beyond(SilenceBound)).Until(Is(Silent)))
}
