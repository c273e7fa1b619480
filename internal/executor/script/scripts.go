package script

import (
	"sync"

	"github.com/lockproof/lockproof/history"
)

// A Script is what the clients of a probe do until its fault fires.
type Script struct {
	// Name is that of the probe without a fault.
	Name string
	// Title begins the title of a finding without a fault, as in "A long hold gives two holders". A generated
	// script has none.
	Title string
	// Calls are those of a generated script. For another, they are the shortest sequence that it contains: once a
	// part of that has failed, the script is skipped.
	Calls Sequence
}

// The scripts that are not generated: those from which a lock is measured, and those that need more time or more
// calls than a sequence has.
const (
	Once          = "once"
	Waiter        = "wait"
	Hold          = "hold"
	Crashed       = "expiry"
	Idle          = "idle"
	Threads       = "threads"
	Marathon      = "marathon"
	MarathonCrash = "marathon-crash"
	LongWait      = "long-wait"
	Burst         = "burst"
	TryBurst      = "try-burst"
	TakeoverBurst = "takeover-burst"
)

// Scripts returns the scripts that are not generated. The list must not be modified.
var Scripts = sync.OnceValue(func() []Script {
	held, contended, crashed := calls("A.acquire+B.wait+pass"), calls("A.acquire+B.wait+A.release"), calls("A.acquire+A.crash+B.acquire")
	return []Script{
		{Once, "A single acquire", calls("A.acquire")},
		{Waiter, "A hand-off", contended},
		{Hold, "A long hold", held},
		{Crashed, "A holder's crash", crashed},
		{Idle, "A turn after an idle time", calls("A.acquire+A.release+A.acquire")},
		{Threads, "A second thread of the holder", calls("A.acquire+A2.try+A2.wait")},
		{Marathon, "A very long hold", held},
		{MarathonCrash, "A crash after a very long hold", crashed},
		{LongWait, "A long wait", calls("A.acquire+B.wait+A.release+A.try+pass")},
		{Burst, "Plain contention", contended},
		{TryBurst, "Plain contention", contended},
		{TakeoverBurst, "A contended takeover", calls("A.acquire+A.crash+B.acquire+A.try")},
	}
})

// Suits reports whether s is run for a lock with the given contract and measurements.
func (s Script) Suits(c history.Contract, m history.Profile) bool {
	switch s.Name {
	case Crashed:
		return c.Lease != history.Permanent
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
