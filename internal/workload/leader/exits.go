package leader

// This file decides whether a replica that has exited with an error did so only because another
// replica held the lock.
//
// An exit with an error is normally a violation if no fault came before it. But some correct
// applications do not wait for a lock that is held, and exit with an error instead, as "flock
// --nonblock" does. The functions here recognize these applications from their exits and their
// requests. The answer is stored in history.Work.FailsIfHeld, and makes the checker excuse a replica
// that fails before it has worked, unless that failure has another cause; see markExits.

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/wire"
)

// A lifetime is what one process of a replica did, from its start to its exit. Times are in
// nanoseconds since the start of the probe.
type lifetime struct {
	process
	// exit is the event of the process's exit. It is the zero Event if the process still runs.
	exit history.Event
	// firstWork and lastWork are the times of the process's first and last unit of work. Both are 0
	// if the process has not worked.
	firstWork, lastWork int64
}

// lifetimes returns the lifetimes of the processes in h, in the order of their starts. It stops
// reading h at the first fault other than a crash, because such a fault may make any later process
// fail. A crash only kills one process, and gives the others no reason to fail.
func lifetimes(h history.Events) (all []*lifetime) {
	current := map[int]*lifetime{}
	for _, e := range h {
		switch l := current[e.Client]; {
		case e.Op == history.OpFault && e.Fault.Effect != fault.Crash:
			return all
		case e.Op == history.OpStart:
			current[e.Client] = &lifetime{process: process{e.Client, e.At}}
			all = append(all, current[e.Client])
		case l != nil && e.Op == history.OpWork:
			l.firstWork = cmp.Or(l.firstWork, e.At)
			l.lastWork = e.At
		case l != nil && e.Op == history.OpExit:
			l.exit = e
		}
	}
	return all
}

// failed reports whether the process has exited with an error. A process that was killed has not
// failed.
func (l *lifetime) failed() bool { return l.exit.Phase == history.Fail }

// finished reports whether the process has worked, and has exited successfully.
func (l *lifetime) finished() bool { return l.firstWork > 0 && l.exit.Phase == history.OK }

// hasSent reports whether the process l has sent q. The process must have exited.
func (l *lifetime) hasSent(q wire.Request) bool {
	return q.Client == l.client && l.started <= int64(q.Sent) && int64(q.Sent) <= l.exit.At
}

// sentBeforeWork reports whether the process l has sent q, and has then begun to work.
func (l *lifetime) sentBeforeWork(q wire.Request) bool {
	return q.Client == l.client && l.started <= int64(q.Sent) && int64(q.Sent) < l.firstWork
}

// overlaps reports whether the processes l and o ran at the same time. l must have exited.
func (l *lifetime) overlaps(o *lifetime) bool {
	return o.started < l.exit.At && (o.exit.At == 0 || l.started < o.exit.At)
}

// workedAt reports whether any of the processes was at work at the given time: it had done its first
// unit of work, and had not exited yet. One that has finished was at work only until its last unit,
// because it may have released the lock long before its exit.
func workedAt(all []*lifetime, at int64) bool {
	return slices.ContainsFunc(all, func(l *lifetime) bool {
		until := l.exit.At
		if l.finished() {
			until = l.lastWork
		}
		return 0 < l.firstWork && l.firstWork < at && (until == 0 || at < until)
	})
}

// lastRequest returns the last request of the process l, which has exited, or the zero Request if it sent none.
func (l *lifetime) lastRequest(requests []wire.Request) wire.Request {
	for _, q := range slices.Backward(requests) {
		if l.hasSent(q) && !q.Background {
			return q
		}
	}
	return wire.Request{}
}

// heldUntil returns the latest time at which the process l can have sent the release of its lock. That is
// the time of its last deletion or unlock after its work, or else of its last request.
func (l *lifetime) heldUntil(requests []wire.Request) time.Duration {
	for _, q := range slices.Backward(requests) {
		if l.hasSent(q) && int64(q.Sent) > l.lastWork && (q.Deletes != nil || q.Releases != wire.Hold{}) {
			return q.Sent
		}
	}
	return l.lastRequest(requests).Sent
}

// gaveUpDuringWork reports whether the failed process l gave up while another was at work. A process may
// take long to exit, so it also counts if l had got its last reply before the other released the lock.
func (l *lifetime) gaveUpDuringWork(all []*lifetime, requests []wire.Request) bool {
	last := l.lastRequest(requests)
	done := max(last.Sent, last.Answered)
	return workedAt(all, l.exit.At) || done > 0 && slices.ContainsFunc(all, func(o *lifetime) bool {
		return 0 < o.firstWork && o.firstWork < l.exit.At && done < o.heldUntil(requests)
	})
}

var (
	// sqlError matches an error of PostgreSQL or MySQL in a reply, and captures the error's code.
	sqlError = regexp.MustCompile(`\berror (\d[0-9A-Z]{3,4})\b`)
	// heldErrors are the codes that PostgreSQL and MySQL return if another client holds the requested
	// lock: the lock is not available, or the wait for it has timed out or been canceled.
	heldErrors = []string{"55P03", "57014", "1205", "1317", "1969", "3024", "3572"}
	// duplicateErrors are the codes for a duplicate key. If an application takes its lock by
	// inserting a row, they mean that the lock is held.
	duplicateErrors = []string{"23505", "1062"}
)

// abortedTransaction is the code that PostgreSQL returns for every statement in a transaction after
// an earlier statement has failed. The code says nothing about why that statement failed.
const abortedTransaction = "25P02"

// failedOtherwise reports whether the requests of the failed process l show a cause of its failure
// other than a held lock. It judges by the last request of l that the store rejected. If the store
// rejected none, the result is false.
func (c *classifier) failedOtherwise(l *lifetime, requests []wire.Request) bool {
	for _, q := range slices.Backward(requests) {
		// Skip the requests of other processes. Also skip releases. A process that is already
		// failing may try to unlock before it exits, and the store may reject that too. The rejected
		// release is then a result of the failure, and would hide its cause.
		if !l.hasSent(q) || q.Releases != (wire.Hold{}) {
			continue
		}
		code := sqlError.FindStringSubmatch(q.Reply)
		// NATS also has numeric error codes. A NATS operation has a dot in its name, which an SQL
		// operation does not.
		isSQL := code != nil && !strings.Contains(q.Op, ".")
		switch {
		case !isSQL && q.Op == "COMMIT":
			// If the commit was rolled back, an earlier error has the cause.
		case !isSQL && q.Outcome() == wire.Refused:
			// c.Attempts reports whether q was meant as work. If it was, the process failed in its
			// work, which is another cause. If not, assume that q asked for the lock. The SQL cases
			// below call c.Attempts for the same reason.
			return c.Attempts(q)
		case !isSQL || code[1] == abortedTransaction:
			// The request succeeded, or its error merely follows from an earlier error. Look further
			// back.
		case slices.Contains(duplicateErrors, code[1]):
			// A duplicate key may mean a held lock only if the request was an INSERT. Other statements
			// get the same error for other reasons, for example if replicas race to create a table.
			return q.Op != "INSERT" || c.Attempts(q)
		default:
			// An error that a held lock does not produce, such as a deadlock, is another cause.
			return !slices.Contains(heldErrors, code[1]) || c.Attempts(q)
		}
	}
	return false
}

// heldOut reports whether the process l may have failed because another process held the lock. That
// is the case if l never worked, its requests show no other cause and no grant of the lock, and a
// possible holder ran at the same time as l.
func (c *classifier) heldOut(l *lifetime, all []*lifetime, requests []wire.Request) bool {
	// A possible holder ran at the same time as l, and has worked or has not failed. A migration takes
	// its lock even to find that nothing is left to do.
	holds := func(o *lifetime) bool { return (o.firstWork > 0 || !o.failed()) && l.overlaps(o) }
	return l.firstWork == 0 && slices.ContainsFunc(all, holds) && !c.failedOtherwise(l, requests) && !l.gotLock(all, requests)
}

// gotLock reports whether the process l was granted an advisory lock with which another process began to
// work. Other native locks prove nothing, because a client creates its node even while it is waiting.
func (l *lifetime) gotLock(all []*lifetime, requests []wire.Request) bool {
	return slices.ContainsFunc(requests, func(q wire.Request) bool {
		guards := func(o *lifetime) bool { return o.worksWith(q.Takes.Name, requests) }
		return l.hasSent(q) && q.Takes.Counted && q.Outcome() == wire.Applied && slices.ContainsFunc(all, guards)
	})
}

// worksWith reports whether the process l had the native lock with the given name when it began to work.
func (l *lifetime) worksWith(name string, requests []wire.Request) (has bool) {
	for _, q := range requests {
		if l.sentBeforeWork(q) && q.Outcome() == wire.Applied {
			releases := q.Releases != wire.Hold{} && cmp.Or(q.Releases.Name, name) == name
			has = has && !releases || q.Takes.Name == name
		}
	}
	return has
}

// wasRefusedLock reports whether the process l failed because the store refused its last request
// for a lock or a lease. That is the case only if l never worked, and its requests show no other
// cause.
//
// Unlike heldOut, this method does not look for a holder that ran at the same time as l. The
// refusal is evidence enough, and the holder may have exited earlier and left its lease behind.
func (c *classifier) wasRefusedLock(l *lifetime, all []*lifetime, requests []wire.Request) bool {
	if l.firstWork > 0 || c.failedOtherwise(l, requests) {
		return false
	}
	for _, q := range slices.Backward(requests) {
		if l.hasSent(q) && (q.Lease > 0 || q.Takes != wire.Hold{}) {
			return q.Outcome() == wire.Refused
		}
	}
	// A lease in a row is not recognized as one. But a write whose condition failed is likely to be
	// the request for it, if nothing followed that write, and it has let another process begin to work.
	for _, q := range slices.Backward(requests) {
		tidiesUp := q.Deletes != nil || q.Op == "COMMIT" || q.Op == "ROLLBACK"
		if l.hasSent(q) && !q.Background && !tidiesUp {
			return q.Outcome() == wire.Refused && !q.Failed() && precededWork(q, all, requests)
		}
	}
	return false
}

// precededWork reports whether a request like q succeeded for some process before that began to work.
// Requests are alike if their first three words are, as in "UPDATE locks SET".
func precededWork(q wire.Request, all []*lifetime, requests []wire.Request) bool {
	head := func(q wire.Request) []string {
		words := strings.Fields(q.Text)
		return words[:min(3, len(words))]
	}
	return slices.ContainsFunc(requests, func(o wire.Request) bool {
		prepares := func(l *lifetime) bool { return l.sentBeforeWork(o) }
		return o.TookEffect() > 0 && slices.ContainsFunc(all, prepares) && slices.Equal(head(o), head(q))
	})
}

// markExits records in h why each process failed, as far as the requests show it. It sets Refused
// on the exit if they show a cause other than a held lock, and Held if a held lock may be the cause.
// An application that fails on a held lock is thus still blamed for a deadlock, for example.
func (c *classifier) markExits(h history.Events, requests []wire.Request) {
	all := lifetimes(h)
	for _, l := range all {
		if l.failed() {
			exit := &h[slices.Index(h, l.exit)]
			exit.Refused = c.failedOtherwise(l, requests)
			exit.Held = c.wasRefusedLock(l, all, requests) || c.heldOut(l, all, requests)
		}
	}
}

// failsIfHeld reports whether the application exits with an error when another replica holds the
// lock. It judges by the first run, which measures the application. A held lock must be able to
// explain every failure before work in that run; the checker blames a failure at work in any case. A
// timeout that no held lock explains is ignored, because a slow host can cause it in any application.
// The argument job says whether a replica exits when it has done its work.
func (c *classifier) failsIfHeld(h history.Events, requests []wire.Request, job bool) bool {
	all := lifetimes(h)
	var failed bool    // a process has failed while the lock was held
	var confirmed bool // the store has refused the lock, or a later process has succeeded
	for _, l := range all {
		switch {
		case !l.failed(), l.firstWork > 0:
			succeeded := l.firstWork > 0 || l.exit.Phase == history.OK
			confirmed = confirmed || failed && succeeded
		case c.wasRefusedLock(l, all, requests):
			failed = true
			confirmed = true
		case c.heldOut(l, all, requests):
			// A held lock is a possible cause. Count it as the cause only if another process was
			// still at work. Otherwise l may have waited until the lock was free, got it, and then
			// failed for another reason.
			failed = failed || l.gaveUpDuringWork(all, requests)
		case !l.exit.TimedOut:
			return false
		}
	}
	// A job needs further evidence, because some jobs simply cannot run twice. For example, c0 runs
	// a migration, and c1 then fails because the new table exists already. That explanation is ruled
	// out if the store refused c1 the lock, or if a process that started later succeeded.
	return failed && (confirmed || !job)
}

// failsIfHeldLater is like failsIfHeld, but judges by any run of a job. It is needed because the
// first run may show no failure even if the job does fail on a held lock. For example, c0 finishes
// its work and releases the lock while c1 is still starting, so c1 never finds the lock held.
//
// A held lock must be able to explain every failure in the run whose requests show no other cause,
// and at least one failure must clearly be due to the lock. The startup parameter is the time from the
// start of a process to its first unit of work.
func (c *classifier) failsIfHeldLater(h history.Events, requests []wire.Request, startup time.Duration) bool {
	all := lifetimes(h)
	shown := false
	for _, l := range all {
		switch {
		case !l.failed():
		case l.firstWork > 0, c.failedOtherwise(l, requests):
			// The checker blames this failure in any case; see markExits.
		case c.wasRefusedLock(l, all, requests):
			shown = true
		case c.heldOut(l, all, requests):
			shown = shown || l.lostNoRace(all, requests, startup)
		case !l.exit.TimedOut:
			return false
		}
	}
	return shown
}

// lostNoRace reports whether the failed process l counts as having found the lock held, rather than
// as having lost a race between replicas that start together. The difference matters because failing
// in such a race, for example to create a table, is a bug that must be reported.
func (l *lifetime) lostNoRace(all []*lifetime, requests []wire.Request, startup time.Duration) bool {
	// Replicas race only while they are starting, before any of them works. So it was no race if l
	// failed while another process was at work, and one of these is true too:
	//   - Some process was already at work when l started, so l came too late for a race.
	//   - Some process that had worked exited while l ran, so l failed long after any race.
	outlived := func(o *lifetime) bool { return o.firstWork > 0 && l.started < o.exit.At && o.exit.At < l.exit.At }
	if l.gaveUpDuringWork(all, requests) && (workedAt(all, l.started) || slices.ContainsFunc(all, outlived)) {
		return true
	}
	// A job whose work is short may never meet those conditions. For example, c0 works for 1s, and a
	// process needs 2s to start. If c1 starts after c0 has begun to work, c0 is done before c1 can
	// fail. So for such a job, a held lock cannot be told from a race, and the job gets the benefit
	// of the doubt. Work is short if a successful process worked for less than twice the start-up
	// time.
	return slices.ContainsFunc(all, func(o *lifetime) bool {
		return o.finished() && 2*startup > time.Duration(o.lastWork-o.firstWork)
	})
}
