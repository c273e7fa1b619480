package advice

// This file has the premises that follow a library's writes: which call sent each, and when it took effect.

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// writes returns the writes of a client that are known to have taken effect after from, and until to. It leaves out
// those for other locks.
func (x *scene) writes(client int, from, to time.Duration) []wire.Request {
	return slices.DeleteFunc(slices.Clone(x.run.Requests), func(q wire.Request) bool {
		names := func(lock string) bool { return strings.Contains(q.Text, lock) }
		return q.Client != client || q.Class != fault.Writes || q.TookEffect() <= from || q.TookEffect() > to ||
			!names(x.Lock) && slices.ContainsFunc(x.locks, names)
	})
}

// asked returns when the call began that granted h.
func (x *scene) asked(h span) time.Duration {
	if call := x.acquireOf(h); call.Op == history.OpAcquire {
		return call.from
	}
	return h.from
}

// classified reports whether the run tells its writes from its reads. A saved run does not, nor does an unknown protocol.
func (x *scene) classified() bool {
	return slices.ContainsFunc(x.run.Requests, func(q wire.Request) bool { return q.Class == fault.Writes })
}

// mayHaveWritten reports whether a write of a client may have reached the server between two times, and not been refused.
func (x *scene) mayHaveWritten(client int, from, to time.Duration) bool {
	return !x.classified() || slices.ContainsFunc(x.run.Requests, func(q wire.Request) bool {
		return q.Client == client && q.Class == fault.Writes && q.Outcome() != wire.Refused && from < q.Delivered && q.Delivered <= to
	})
}

// callOf returns the call that sent q. It is zero for a request in the background.
func (x *scene) callOf(q wire.Request) span {
	call, _ := last(x.calls, func(c span) bool {
		return c.Client == q.Client && c.from <= q.Sent && q.Sent < c.to && callNames[c.Op] != ""
	})
	return call
}

var callNames = map[history.Op]string{
	history.OpAcquire: "acquire", history.OpRenew: "renewal", history.OpExtend: "manual renewal", history.OpRelease: "release",
	history.OpRepeat: "repeated release", history.OpReenter: "reentrant acquire", history.OpLeave: "inner release",
	history.OpDowngrade: "downgrade", history.OpClose: "close",
}

// one begins a title with a noun and its article.
func one(noun string) string {
	if strings.ContainsAny(noun[:1], "aeiou") {
		return "An " + noun
	}
	return "A " + noun
}

// describe begins a title with an acquire that a fault has hit, and how that ended.
func (x *scene) describe(c span) string {
	switch {
	case x.did(c.Client, history.OpGiveUp, c.from, c.to), x.did(c.Client, history.OpCancel, c.from, c.to):
		return "A canceled acquire"
	case c.to >= x.At:
		return "An acquire that misses a reply"
	}
	return "A failed acquire"
}

func (x *scene) effect() string { return x.Kind.Describe().Effect }

// undisturbedHold returns the hold that has come to harm, unless a fault has hit its client during it.
func (x *scene) undisturbedHold() (h span, ok bool) {
	h, _, ok = x.holders()
	_, hit := x.faultIn(h)
	return h, ok && !hit
}

// intruder returns the first write that changed the record of an undisturbed hold, and had no business to.
func (x *scene) intruder() (first wire.Request, found bool) {
	h, ok := x.undisturbedHold()
	asked := x.asked(h)
	own := slices.DeleteFunc(x.writes(h.Client, asked, h.from), func(q wire.Request) bool { return q.Sent < asked || q.Deletes != nil })
	if !ok || len(own) == 0 || x.run.Params.Promises.Holders > 1 {
		return first, false
	}
	// A client that waits may have a record of its own, whose key also has the name of the lock.
	key := regexp.MustCompile(`[\w./:-]*` + regexp.QuoteMeta(x.Lock) + `([\w./:#-]*\w)?`)
	taken, ok := last(own, func(q wire.Request) bool { return key.MatchString(q.Text) })
	for _, q := range x.run.Requests {
		at := q.TookEffect()
		during := ok && q.Class == fault.Writes && taken.TookEffect() < at && at <= min(h.to, x.At)
		if !during || found && first.TookEffect() <= at || key.FindString(q.Text) != key.FindString(taken.Text) {
			continue
		}
		call := x.callOf(q)
		shares := slices.ContainsFunc(x.holds, func(o span) bool { return o.Client == q.Client && o.Mode == history.Shared && o.to >= q.Sent })
		switch {
		case q.Client == h.Client && q.Sent >= asked:
			during = q.Deletes != nil
		case shares && h.Mode == history.Shared:
			during = false
		case call.Op == history.OpAcquire && call.has(at) && q.Client != h.Client:
			// It may join a queue, or remove a lease that has expired.
			during = q.Deletes != nil && len(x.writes(h.Client, max(0, at-x.ttl/2), at)) > 0
		}
		if during {
			first, found = q, true
		}
	}
	return first, found
}

// restsOnOldRead reports whether the acquire of other wrote the lock between the last read and the write with which h was acquired.
func (x *scene) restsOnOldRead(h, other span) bool {
	own, others := x.writes(h.Client, x.asked(h), h.from), x.writes(other.Client, x.asked(other), other.from)
	if h.Op != history.OpAcquire || other.Op != history.OpAcquire || len(own) == 0 || len(others) == 0 {
		return false
	}
	write, between := own[len(own)-1], others[len(others)-1].TookEffect()
	read, ok := last(x.run.Requests, func(q wire.Request) bool {
		return q.Client == h.Client && q.Class == fault.Reads && x.asked(h) <= q.Sent && q.Sent < write.Sent
	})
	return ok && read.Delivered <= between && between <= write.TookEffect() && write.TookEffect()-between < x.ttl/2
}

func intrudes(x *scene) Cause {
	h, _ := x.undisturbedHold()
	q, ok := x.intruder()
	call := x.callOf(q)
	name, request, verb := cmp.Or(callNames[call.Op], "renewal"), script.Renewing, "overwrites"
	if q.Deletes != nil {
		name, request, verb = cmp.Or(callNames[call.Op], "deletion in the background"), script.Releasing, "removes"
	}
	if call.Op == history.OpAcquire {
		request = script.Acquiring
	}
	asked := x.asked(h)
	heldBefore := slices.ContainsFunc(x.holds, func(o span) bool { return o.Client == q.Client && o.from < h.from })
	whose := "another holder's"
	switch {
	case q.Client == h.Client && q.Sent >= asked:
		whose = "the holder's own"
	case q.Client == h.Client:
		name, whose = "late "+name, "the same client's next"
	case q.Sent < h.from, heldBefore && call.Op != history.OpAcquire:
		name, whose = "late "+name, "the next holder's"
	}
	return sayIf(ok, "A write of c%d took effect while c%d held the lock.", q.Client, h.Client).
		titled(request, "%s %s %s lock", one(name), verb, whose)
}

// lastWrite returns when the last write of h took effect, or 0, and whether that lease was certainly running at the symptom.
func (x *scene) lastWrite(h span) (at time.Duration, running bool) {
	end := min(h.to, x.At)
	q, wrote := last(x.writes(h.Client, x.asked(h), end), func(wire.Request) bool { return true })
	return q.TookEffect(), wrote && end-q.TookEffect() < x.ttl*3/4
}

// lapses says whether the lease of the harmed holder had run out, going by its last write.
func lapses(x *scene) Cause {
	h, second, ok := x.holders()
	lease, end := x.run.Params.Contract.Lease, min(h.to, x.At)
	if !ok || !x.classified() || lease == history.Connection || lease == history.Permanent {
		return Cause{}
	}
	seen := sayIf(true, "c%d held the lock.", h.Client)
	unwritten := func(o span) bool { return o.Op == history.OpAcquire && !x.mayHaveWritten(o.Client, x.asked(o), x.At) }
	since, running := x.lastWrite(h)
	_, hit := last(x.faults, func(f span) bool {
		return (f.hits(h.Client) || f.Fault.Target == fault.Store) && f.to > since && f.Fault.Impact() != fault.Skews
	})
	switch {
	case second.Op == history.OpResume:
		return seen.because("a lease that has ended becomes valid again")
	case unwritten(h) || unwritten(second):
		return seen.because("an acquire succeeds although it has written nothing")
	case since == 0, running && second.Op != history.OpAcquire:
		return Cause{}
	case running && second.Mode == history.Shared && h.Mode == history.Exclusive:
		return seen.because("a reader gets in beside the writer")
	case running && h.Mode == history.Shared && second.Mode == history.Exclusive:
		return seen.because("a writer gets in beside a reader")
	case running:
		return seen.because("the lock is taken while its lease is running")
	case hit || lease != history.Renewed && !x.did(h.Client, history.OpExtend, since, end):
		return seen.because("the holder relies on a lease that has expired")
	case x.did(h.Client, history.OpRequest, since+x.ttl/10, end):
		return seen.because("no renewal takes effect")
	}
	return seen.because("the holder sends no renewal")
}

// renewal returns the last write of the lock that a client has sent outside its calls since a time, other than a deletion.
func (x *scene) renewal(client int, since time.Duration) (wire.Request, bool) {
	return last(x.writes(client, since, x.At), func(q wire.Request) bool {
		return q.Deletes == nil && x.callOf(q).Op == 0 && strings.Contains(q.Text, x.Lock)
	})
}

// takesBack finds a client that has not released its lease, and renews that although another has had the lock since.
func takesBack(x *scene) Cause {
	next, _ := last(x.holds, func(span) bool { return true })
	h, ok := last(x.holds, func(h span) bool { return h.Client != next.Client && h.Mode == history.Exclusive && h.to > next.from })
	_, renewed := x.renewal(h.Client, next.from)
	return sayIf(ok && renewed && x.run.Params.Promises.Holders <= 1, "c%d wrote the lock after c%d had held it.", h.Client, next.Client).
		titled(script.Renewing, "A renewal takes back a lock that another client has held, and %s", x.effect())
}

// lastEnd returns the last call that should have left its client without the lock, unless that client has asked again.
func (x *scene) lastEnd(client int) (span, bool) {
	c, ok := last(x.calls, func(c span) bool {
		return c.Client == client && (c.Op == history.OpRelease || c.Op == history.OpAcquire && c.result != history.Fail && c.from < x.At)
	})
	return c, ok && c.to < x.At && (c.Op == history.OpRelease || c.result != history.OK)
}

// writesAfterEnd finds a client that still writes the lock after it has given that up.
func writesAfterEnd(x *scene) Cause {
	for client := range x.run.Params.Clients {
		c, ok := x.lastEnd(client)
		if _, renewed := x.renewal(client, c.to); ok && renewed {
			return sayIf(true, "c%d wrote the lock after that call.", client).
				because("a renewal takes effect after the " + callNames[c.Op] + " has ended")
		}
	}
	return Cause{}
}

// overtakesRelease finds that the last write of the last release was refused, just after one of the holder's own had taken effect.
func overtakesRelease(x *scene) Cause {
	h, _ := last(x.holds, func(span) bool { return true })
	c, _ := last(x.calls, func(c span) bool { return c.Op == history.OpRelease && c.Grant == h.Grant })
	q, ok := last(x.run.Requests, func(q wire.Request) bool { return q.Client == c.Client && q.Class == fault.Writes && c.has(q.Sent) })
	own := x.writes(c.Client, c.from, q.Delivered)
	renewed := len(own) > 0 && own[len(own)-1].Deletes == nil && x.profile.Renewed
	concerned := x.Kind != verdict.CallFails || x.Client == c.Client && c.has(x.At)
	return sayIf(ok && q.Outcome() == wire.Refused && renewed && concerned, "A write of c%d took effect during its release.", c.Client).
		titled(script.Releasing, "A renewal overtakes the release, whose write is then refused")
}

// releaseWritesNothing finds that the last holder's release has not changed the store, and says why.
func releaseWritesNothing(x *scene) Cause {
	h, _ := last(x.holds, func(span) bool { return true })
	c, ok := last(x.calls, func(c span) bool { return c.Op == history.OpRelease && c.Grant == h.Grant })
	why := "the release sends no write"
	for _, q := range x.run.Requests {
		switch {
		case q.Client != c.Client || q.Sent < c.from || q.Sent > x.At:
		case q.Class == fault.Writes && q.TookEffect() > 0:
			ok = false
		case q.Fault != "":
			why = "the release does not try again"
		case q.Class == fault.Writes:
			why = "the server refuses the release's write"
		}
	}
	return sayIf(ok && x.classified(), "No write of c%d's release took effect.", c.Client).
		because(why)
}
