package replica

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

// A lastWords keeps the line with which a process explains its failure.
type lastWords struct{ line, errorLine string }

var errorWord = regexp.MustCompile(`(?i)error|exception|fail|fatal|panic`)

func (l *lastWords) add(line string) {
	l.line = strings.TrimSpace(line)
	if errorWord.MatchString(line) {
		l.errorLine = l.line
	}
}

// String returns the last line that looks like an error, or else the last one.
func (l *lastWords) String() string { return cmp.Or(l.errorLine, l.line) }

// A lifetime is what one process did. exit is the zero Event while it runs, and the times of its work are 0 if it did none.
type lifetime struct {
	process
	exit                history.Event
	firstWork, lastWork int64
}

// lifetimes returns the processes that started before the first fault other than a crash, and what they did until then.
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
			l.firstWork, l.lastWork = cmp.Or(l.firstWork, e.At), e.At
		case l != nil && e.Op == history.OpExit:
			l.exit = e
		}
	}
	return all
}

func (l *lifetime) failed() bool { return l.exit.Phase == history.Fail }

func (l *lifetime) sent(q wire.Request) bool {
	return q.Client == l.client && l.started <= int64(q.Sent) && int64(q.Sent) <= l.exit.At
}

func (l *lifetime) overlaps(o *lifetime) bool {
	return o.started < l.exit.At && (o.exit.At == 0 || l.started < o.exit.At)
}

// workedAt reports whether some process had begun its work by a time, and still ran.
func workedAt(all []*lifetime, at int64) bool {
	return slices.ContainsFunc(all, func(l *lifetime) bool {
		runs := l.exit.At == 0 || at < l.exit.At
		return runs && 0 < l.firstWork && l.firstWork < at
	})
}

var (
	sqlError = regexp.MustCompile(`\berror (\d[0-9A-Z]{3,4})\b`)
	// heldErrors are the codes by which PostgreSQL and MySQL turn down a request for a lock: it is not available, or the
	// wait for it has timed out. duplicateErrors do so if the lock is a row.
	heldErrors      = []string{"55P03", "57014", "1205", "1317", "1969", "3024", "3572"}
	duplicateErrors = []string{"23505", "1062"}
)

// abortedTransaction is the error of each statement that follows another error in PostgreSQL.
const abortedTransaction = "25P02"

// failedOtherwise reports whether the last request that the store refused a process shows another cause for its
// failure than a lock that is held: it was work, or it got an SQL error such as a deadlock.
func (c *classifier) failedOtherwise(l *lifetime, requests []wire.Request) bool {
	for _, q := range slices.Backward(requests) {
		if !l.sent(q) || q.Releases != (wire.Hold{}) {
			continue
		}
		code := sqlError.FindStringSubmatch(q.Reply)
		isSQL := code != nil && !strings.Contains(q.Op, ".") // the errors of NATS are numbers too
		switch {
		case !isSQL && q.Outcome() == wire.Refused:
			return c.attempts(q)
		case !isSQL || code[1] == abortedTransaction:
		case slices.Contains(duplicateErrors, code[1]):
			return q.Op != "INSERT" || c.attempts(q)
		default:
			return !slices.Contains(heldErrors, code[1]) || c.attempts(q)
		}
	}
	return false
}

// heldOut reports whether the lock of another process can explain why l failed. One that still runs may work yet.
func (c *classifier) heldOut(l *lifetime, all []*lifetime, requests []wire.Request) bool {
	holds := func(o *lifetime) bool {
		works := o.firstWork > 0 || o.exit.At == 0
		return works && !o.failed() && l.overlaps(o)
	}
	return l.firstWork == 0 && slices.ContainsFunc(all, holds) && !c.failedOtherwise(l, requests)
}

// wasRefusedLock reports whether l has failed because the store refused its last request for a lock or a lease.
// That needs no other evidence: the holder may have exited since, and a lease may outlast it.
func (c *classifier) wasRefusedLock(l *lifetime, requests []wire.Request) bool {
	for _, q := range slices.Backward(requests) {
		if l.sent(q) && (q.Lease > 0 || q.Takes != wire.Hold{}) {
			return l.firstWork == 0 && q.Outcome() == wire.Refused && !c.failedOtherwise(l, requests)
		}
	}
	return false
}

// failsIfHeld reports whether the first run shows that the program exits with an error while another holds the lock.
// Every failure must be of that kind. A job must succeed once the lock is free, unless the store shows that it is not.
func (c *classifier) failsIfHeld(h history.Events, requests []wire.Request, job bool) bool {
	all := lifetimes(h)
	var failed, confirmed bool
	for _, l := range all {
		switch {
		case !l.failed():
			succeeded := l.firstWork > 0 || l.exit.Phase == history.OK
			confirmed = confirmed || failed && succeeded
		case c.wasRefusedLock(l, requests):
			failed, confirmed = true, true
		case c.heldOut(l, all, requests):
			failed = failed || workedAt(all, l.exit.At) // or it may have waited for the lock, and failed with it
		default:
			return false
		}
	}
	return failed && (confirmed || !job)
}

// failsIfHeldLater is like failsIfHeld, for a later run of a job: in the first one, the second replica may have come
// too late, or not have waited long enough to give up. Every failure must be of that kind, and one must show it.
func (c *classifier) failsIfHeldLater(h history.Events, requests []wire.Request, startup time.Duration) bool {
	all := lifetimes(h)
	shown := false
	for _, l := range all {
		switch {
		case !l.failed():
		case c.wasRefusedLock(l, requests):
			shown = true
		case c.heldOut(l, all, requests):
			shown = shown || l.lostNoRace(all, startup)
		default:
			return false
		}
	}
	return shown
}

// lostNoRace reports whether the failure of l is more than a race of replicas that start together. It failed while
// another worked, and it had started during such work or waited for its end. A job that needs about as long to start
// as to work cannot show that, and gets the benefit of the doubt.
func (l *lifetime) lostNoRace(all []*lifetime, startup time.Duration) bool {
	outlived := func(o *lifetime) bool { return o.firstWork > 0 && l.started < o.exit.At && o.exit.At < l.exit.At }
	if workedAt(all, l.exit.At) && (workedAt(all, l.started) || slices.ContainsFunc(all, outlived)) {
		return true
	}
	return slices.ContainsFunc(all, func(o *lifetime) bool {
		finished := o.firstWork > 0 && o.exit.Phase == history.OK
		return finished && 2*startup > time.Duration(o.lastWork-o.firstWork)
	})
}
