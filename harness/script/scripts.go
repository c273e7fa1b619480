package script

// A Script is a sequence of actions. Until its fault fires, it must make the same calls as without one,
// because the probes are planned from the requests of that run.
type Script struct {
	// Name is that of the probe without a fault.
	Name string
	// Title begins the title of a finding without a fault, as in "A long hold gives two holders". A generated
	// script has none.
	Title string
	// Calls are those of a generated script. For another, they are the shortest sequence that it contains: once a
	// part of that has failed, the script is skipped.
	Calls Sequence
	// Needs are the conditions on the lock under which the script is run.
	Needs   []Condition
	Actions []Action
}

// The scripts and steps that other packages refer to.
const (
	Once     = "once"
	Hold     = "hold"
	Waiter   = "wait"
	Crashed  = "expiry"
	Idle     = "idle"
	Threads  = "threads"
	Marathon = "marathon"

	StepAcquire = "acquire"
	StepHold    = "hold"
	StepWaiting = "waiting"
	StepHandOff = "hand-off"
	StepIdle    = "idle"
	StepEnding  = "ending"
)

func calls(name string) Sequence {
	s, err := Parse(name)
	if err != nil {
		panic(err)
	}
	return s
}

// scripts lists the scripts that are not generated: those from which a lock is measured, and those that need
// more time or more calls than a sequence has.
func scripts() []Script {
	holdFor := func(s Span) []Action {
		return []Action{Acquire(Victim, "a"), holdAgainstContender("a", s).As(Step{Name: StepHold}), handOver("a"), fallSilent()}
	}
	held, contended, crashed := calls("A.acquire+B.wait+pass"), calls("A.acquire+B.wait+A.release"), calls("A.acquire+A.crash+B.acquire")
	return []Script{
		{Name: Once, Title: "A single acquire", Calls: calls("A.acquire"), Actions: []Action{Acquire(Victim, "a"), challenge("a")}},
		{Name: Waiter, Title: "A hand-off", Calls: contended, Actions: []Action{
			Acquire(Contender, "a"), Enqueue(Victim, "b"), Do(Release("a").For(NoWait), Await("b")).As(Step{Name: StepHandOff}),
		}},
		{Name: Hold, Title: "A long hold", Calls: held, Actions: holdFor(LongHold)},
		// While the lease is being measured, the observer's refusals show how long it lasts at least.
		{Name: Crashed, Title: "A holder's crash", Calls: crashed, Needs: []Condition{Not(Is(DeclaredPermanent))}, Actions: []Action{
			Acquire(Victim, "a"), Crash(Victim), Acquire(Contender, "b").For(NoWait),
			Repeat(Try(Observer, "c"), Await("b").For(PeriodBound.Times(0.04))).
				For(TakeoverLimit.Times(1)).Until(Granted.Of("b"), Granted.Of("c")).If(Not(Is(Measured))),
			End().If(Not(Is(Measured))),
			Await("b"),
		}},
		{Name: Idle, Title: "A turn after an idle time", Calls: calls("A.acquire+A.release+A.acquire"), Actions: []Action{
			Acquire(Victim, "a"), Release("a"), Wait(Brief), Wait(PeriodBound.Times(1)).As(Step{Name: StepIdle}),
			Acquire(Victim, "b"), challenge("b"),
		}},
		{Name: Threads, Title: "A second thread of the holder", Calls: calls("A.acquire+A2.try+A2.wait"), Actions: []Action{
			Acquire(Victim, "a"), Try(Victim, "b"), Enqueue(Victim, "b").If(Not(Holding.Of("b"))),
			// If both hold the lock, either release may end both leases.
			Do(Wait(Instant), Release("a").For(NoWait)).If(Holding.Of("b")), Release("b"),
		}},
		{Name: Marathon, Title: "A very long hold", Calls: held, Needs: []Condition{Is(Renewed)}, Actions: holdFor(LongestHold)},
		// Renewals that add to the lease show only once nobody releases it.
		{Name: Marathon + "-crash", Title: "A crash after a very long hold", Calls: crashed, Needs: []Condition{Is(Renewed), Not(Is(Permanent))}, Actions: []Action{
			Acquire(Victim, "a"), Wait(LongestHold), Crash(Victim), Acquire(Contender, "b"),
		}},
		// The contender acquires again for as long as it is faster than the victim, which waits for several leases.
		{Name: "long-wait", Title: "A long wait", Calls: append(contended, calls("A.try+pass")...), Needs: []Condition{Not(Is(Renewed))}, Actions: []Action{
			Acquire(Contender, "a"), Enqueue(Victim, "b"),
			Repeat(
				Wait(LeaseBound.Times(2.0/3)).Until(Not(Waiting.Of("b"))), Do(Release("a"), Try(Contender, "a")).If(Waiting.Of("b")),
			).For(Overstay).Until(Not(Waiting.Of("b")), Not(Holding.Of("a"))),
			Release("a"), Await("b"), challenge("b"), holdAgainstContender("b", Overstay), handOver("b"),
		}},
		// These find the races that have no request to aim at.
		{Name: "burst", Title: "Plain contention", Calls: contended, Actions: []Action{Burst(), Acquire(Observer, "a")}},
		{Name: "try-burst", Title: "Plain contention", Calls: contended, Actions: []Action{TryBurst(), Acquire(Observer, "a")}},
		{Name: "takeover-burst", Title: "A contended takeover", Calls: calls("A.acquire+A.crash+B.acquire+A.try"), Needs: []Condition{Not(Is(Permanent))}, Actions: takeOverTogether()},
	}
}

// takeOverTogether lets all roles try the lock of a crashed holder at the same instant. Each lock is one chance
// to hit a race, and their leases expire side by side. Without a server, a race may last for one system call.
// A client may have room for only a few locks at once, such as one for each connection of its pool.
func takeOverTogether() []Action {
	const few, many = 24, 240
	var takes, turns []Action
	for i := range many {
		var tries, finishes, releases []Action
		for role := range Roles {
			h := Handle("try of the " + RoleName(role))
			tries, finishes, releases = append(tries, Try(role, h).OnLock(i).For(NoWait)), append(finishes, Finish(h)), append(releases, Release(h))
		}
		take := Do(Acquire(Victim, "a").OnLock(i).For(Expiry).If(Not(Waiting.Of("a"))))
		turn := Do(Do(tries...), Do(finishes...), Wait(Instant), Do(releases...))
		if i >= few {
			take, turn = take.If(Is(Serverless)), turn.If(Is(Serverless))
		}
		takes, turns = append(takes, take), append(turns, turn)
	}
	return []Action{Do(takes...), Crash(Victim), Wait(Expiry), Do(turns...)}
}

const tooSlow = "a lease ended too soon to test it; a try or a canceled acquire may block, or the host is overloaded"

// challenge lets the observer try the lock that the holder should have.
func challenge(holder Handle) Action {
	return Do(Try(Observer, "challenge"), Release("challenge"), Skip(tooSlow).If(Outlived.Of(holder)))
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

// tryFor lets the observer try until it is granted the lock, and release it.
func tryFor(s Span) Action {
	return Do(
		Try(Observer, "free"),
		Repeat(Wait(LeaseBound.Times(1.0/12)), Try(Observer, "free")).For(s).Until(Granted.Of("free")),
		Try(Observer, "free").If(Not(Granted.Of("free"))),
		Release("free"),
	)
}

// fallSilent waits until the victim has stopped sending requests for the lock.
func fallSilent() Action {
	return Do(Wait(Gap.Times(1)), Wait(Beyond(SilenceBound)).Until(Is(Silent)))
}
