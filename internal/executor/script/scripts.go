package script

import (
	"sync"

	"github.com/lockproof/lockproof/history"
)

// A Script names what the clients of a probe do until the probe's fault fires. A generated script
// consists of its Calls. A hand-written script is code in package library.
type Script struct {
	// Name identifies the script. It is also the name of the probe that runs the script without a
	// fault.
	Name string
	// Title begins the title of a finding that the script shows without a fault. For example, "A
	// long hold" begins "A long hold gives two holders". Title is empty for a generated script.
	Title string
	// Calls are the calls of a generated script.
	//
	// For a hand-written script, Calls is a short sequence that resembles the script. The sequence
	// is never played, and serves only to compare the script with other probes. For example,
	// suppose that the probe "A.acquire+B.wait" gives two holders without any fault. A script whose
	// Calls contain those two calls may then be skipped, because it would show the same bug again.
	Calls Sequence
}

// The names of the hand-written scripts. The first six, Once to Threads, measure the lock's
// profile. The remaining scripts need more time or more calls than a generated sequence has.
const (
	// Once acquires the lock once, which shows for how long a new lease claims to be valid.
	Once = "once"
	// Waiter hands the lock to a waiting client, which shows how long a hand-off takes.
	Waiter = "wait"
	// Hold holds the lock for several ttls, which shows whether and how often the lease is renewed.
	Hold = "hold"
	// Crashed lets a holder crash, which shows how long a takeover takes, or that there is none.
	Crashed = "expiry"
	// Idle leaves a client idle between two turns, which shows the requests that a client sends
	// while it has no lease.
	Idle = "idle"
	// Threads lets two threads of one client acquire the lock, which shows whether they exclude
	// each other.
	Threads = "threads"
	// Marathon is like Hold, but holds the lock for much longer.
	Marathon = "marathon"
	// MarathonCrash lets a holder crash after as long a hold as that of Marathon.
	MarathonCrash = "marathon-crash"
	// LongWait keeps a client waiting for longer than a fixed lease lasts, and then tests the lease
	// that the client gets. If a library counts the ttl from the start of the wait, that lease has
	// already expired.
	LongWait = "long-wait"
	// Burst lets three clients take turns as fast as they can, with blocking acquires.
	Burst = "burst"
	// TryBurst is like Burst, with acquires that only try the lock.
	TryBurst = "try-burst"
	// TakeoverBurst lets three clients try the lock of a crashed holder at the same instant.
	TakeoverBurst = "takeover-burst"
)

// Scripts returns the hand-written scripts. The caller must not modify the list.
var Scripts = sync.OnceValue(func() []Script {
	held := mustParse("A.acquire+B.wait+pass")
	contended := mustParse("A.acquire+B.wait+A.release")
	crashed := mustParse("A.acquire+A.crash+B.acquire")
	return []Script{
		{Once, "A single acquire", mustParse("A.acquire")},
		{Waiter, "A hand-off", contended},
		{Hold, "A long hold", held},
		{Crashed, "A holder's crash", crashed},
		{Idle, "A turn after an idle time", mustParse("A.acquire+A.release+A.acquire")},
		{Threads, "A second thread of the holder", mustParse("A.acquire+A2.try+A2.wait")},
		{Marathon, "A very long hold", held},
		{MarathonCrash, "A crash after a very long hold", crashed},
		{LongWait, "A long wait", mustParse("A.acquire+B.wait+A.release+A.try+pass")},
		{Burst, "Plain contention", contended},
		{TryBurst, "Plain contention", contended},
		{TakeoverBurst, "A contended takeover", mustParse("A.acquire+A.crash+B.acquire+A.try")},
	}
})

// Suits reports whether the script makes sense for a lock whose measured profile is m. For example,
// Marathon needs a lease that is renewed, and TakeoverBurst needs a lease that expires.
func (s Script) Suits(m history.Profile) bool {
	switch s.Name {
	case Marathon:
		return m.Renewed
	case MarathonCrash:
		return m.Renewed && !m.Permanent
	case LongWait:
		return !m.Renewed
	case TakeoverBurst:
		return !m.Permanent
	}
	return true
}
