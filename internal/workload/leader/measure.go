package leader

// This file has the first run of an application with a leader. The run has no fault. It serves to
// measure the profile, from which all later probes take their timing, and to find mistakes in the
// user's command and flags. firstRun is the script of the run, and the method measure evaluates its
// result.

import (
	"cmp"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/replica"
)

// settleTime is how long a replica may go on sending one-time requests, such as those that set up a
// connection or a schema. The time counts from when the replica first asked for the lock or worked.
// Any later request is assumed to be one that the replica keeps repeating.
const settleTime = time.Second

// firstRun is the script of the first run. It starts the victim as the leader and the contender as a
// standby, and watches them until the leader has renewed the lock and the standby is seen to wait for
// the lock. If the leader exits, as a job does, firstRun also gives the standby the time to work.
func (g *group) firstRun() {
	// leastWatch is how long the replicas are watched in any case, so that a short job can finish.
	const leastWatch = 3 * time.Second
	// longestWatch limits the wait for a renewal, because a lock that is tied to a connection is
	// never renewed.
	const longestWatch = 20 * time.Second
	victim, contender := g.Replicas()[script.Victim], g.Replicas()[script.Contender]
	g.lead(victim)
	g.standBy(contender)
	since := g.Now() + settleTime
	exited := func() bool { return victim.Status().Exits > 0 }
	g.Wait(max(leastWatch, g.lease))

	// A standby that waits for a lock which is built into the store may never ask again, because
	// its first request blocks. An advisory lock of PostgreSQL is an example.
	queued := slices.ContainsFunc(g.Driver().Requests(contender.Index(), 0), isKeptWaiting)
	// Wait until both replicas have sent one of the lock's requests after settleTime. A standby
	// that is queued need not send one.
	g.Until(longestWatch, func() bool {
		waits := queued || contender.Status().Asked > since
		steady := waits && victim.Status().Asked > since
		return !g.Driver().HasServer() || exited() || steady
	})
	// Check that the work goes on. The load may have run out, or --work may match only lines that the
	// application prints when it starts.
	for range replica.FirstUnits {
		working := g.Progressed(victim, contender)
		if !g.Until(replica.FirstStartLimit, func() bool { return working() || exited() }) {
			g.Stop(g.Failure(victim, "the program has stopped working without any fault; "+
				"give it something to do with --load, or check --work"+replica.EnvironmentNote))
		}
	}
	// If the standby has worked too, the replicas may be taking turns and have no leader. Wait for
	// the victim to work again, because takesTurns recognizes that case only after the work has
	// changed hands twice.
	if contender.Status().Units > 0 && !exited() {
		g.Until(longestWatch, g.Progressed(victim))
	}
	if exited() {
		// The application may be a job. Keep the victim from restarting, and see what the contender
		// does with a free lock. Wait until the contender works or has exited twice. One exit is
		// not enough, because its current process may have found the lock still held.
		g.Kill(victim)
		before := contender.Status().Exits
		g.Until(replica.FirstStartLimit, func() bool { return contender.Status().Units > 0 || contender.Status().Exits > before+1 })
	}
}

// isKeptWaiting reports whether q asks for a lock that is built into the store, such as an advisory
// lock, and has not been granted: the request is still blocked, or was turned down.
func isKeptWaiting(q wire.Request) bool { return q.Takes != wire.Hold{} && q.Outcome() != wire.Applied }

// firstWork looks at the victim's work, from its first unit until the exit of the process that did
// that unit. It returns the times of the first and the last unit, and the longest time between two
// consecutive units. All three are 0 if the victim never worked.
func firstWork(h history.Events) (began, last int64, every history.Duration) {
	for _, e := range h {
		switch {
		case e.Client != script.Victim:
		case e.Op == history.OpExit && began > 0:
			return began, last, every
		case e.Op == history.OpWork:
			began = cmp.Or(began, e.At)
			every = max(every, history.Duration(e.At-cmp.Or(last, e.At)))
			last = e.At
		}
	}
	return began, last, every
}

// measure fills in g.probe.Profile from r, the result of the first run. It returns a set-up error
// if the run shows a mistake in the user's command or flags.
//
// measure also changes r.History: it removes the units of work that turn out not to be work, such
// as the lock's requests.
func (g *group) measure(r *executor.Result) error {
	c := g.requests
	m := &g.probe.Profile
	victim, contender := g.Replicas()[script.Victim], g.Replicas()[script.Contender]
	work := &m.Work
	exit := first(r.History, history.OpExit, victim.Index())
	work.Job = exit.Phase == history.OK
	g.measureLock(r)
	r.History = c.withoutFalseWork(r.History, r.Requests)
	began, last, every := firstWork(r.History)
	// A unit of work may be recorded up to WorkSlack late. If the time from the first unit to the
	// last is not much longer than WorkSlack, the checker could never be sure that two replicas
	// overlapped.
	if time.Duration(last-began) <= 2*limits.WorkSlack {
		return g.Failure(victim, "the program works only for an instant, in which no overlap could show; "+
			"--work must match at its beginning and at its end, at least 0.2s apart")
	}

	// Measure how often the leader renews and works, and how long a replica needs to start.
	events := c.leaseEvents(r.History, r.Requests)
	asked := first(events, history.OpRequest, contender.Index())
	succeeds := first(r.History, history.OpWork, contender.Index()).At > 0 // the contender has worked too
	m.RenewEvery = renewalInterval(events, victim.Index(), began, last)
	work.Every = every
	work.Startup = history.Duration(began - first(r.History, history.OpStart, victim.Index()).At)
	work.Ready = max(work.Startup, history.Duration(asked.At-first(r.History, history.OpStart, contender.Index()).At))
	work.AmbiguousWork = g.Secrets().String(c.Learned())
	work.FailsIfHeld = c.failsIfHeld(r.History, r.Requests, work.Job)

	// Find the classes of requests that the leader keeps sending, and those that a standby keeps
	// sending. Later probes aim their faults only at requests of these classes.
	if work.Job {
		work.Leader = c.traffic(r.Requests, victim.Index(), time.Duration(began)+2*limits.WorkSlack, exit.Time())
	} else {
		work.Leader = c.traffic(r.Requests, victim.Index(), time.Duration(began)+settleTime, r.Params.End)
		work.Standby = c.traffic(r.Requests, contender.Index(), asked.Time()+settleTime, r.Params.End)
	}
	switch {
	case contender.Status().Asked == 0 && !succeeds:
		return g.Failure(contender, replica.NeverAsksMessage)
	case work.Job && !succeeds:
		// The second replica found nothing left to do, as after a migration.
		work.Once = history.Duration(last - began)
	case !work.Job && succeeds:
		// Two replicas of a service have worked without a fault. Unless a mistake in the set-up
		// explains that, the checker will report a violation.
		return g.explainTwoWorkers(r)
	}
	return nil
}

// measureLock finds the pattern that matches the lock's requests, and the length of the lease, and
// stores both in g.probe.Profile. It also gives the pattern to g.requests. The length is the expiry
// that the requests ask for, as in SET NX PX 5000. If they ask for none, the length is what the
// user declared with --ttl, or 0.
func (g *group) measureLock(r *executor.Result) {
	c := g.requests
	m := &g.probe.Profile
	_, last, _ := firstWork(r.History)
	// Drop the units of work, and the requests that only maintain a connection, such as pings.
	// IsLockRequest is true for all other requests, because the lock's pattern is not known yet.
	requests := slices.DeleteFunc(slices.Clone(r.Requests), func(q wire.Request) bool { return !c.IsLockRequest(q) })
	// Select the standby's requests. In a service, the most frequent of them should be the lock's
	// requests.
	polls := slices.DeleteFunc(slices.Clone(requests), func(q wire.Request) bool {
		// For a job, keep only the requests that ask for an expiry and were sent before the
		// leader's work ended. The most frequent request would otherwise mislead: a job's standby
		// may exit and repeat all its start-up requests, and may later run the job itself.
		incidental := m.Work.Job && (q.Lease == 0 || int64(q.Sent) > last)
		return q.Client != script.Contender || incidental
	})
	m.Work.LockRequests = g.ForAnyProbe(c.lockPattern(requests, polls))
	c.SetLock(regexp.MustCompile(m.Work.LockRequests))
	m.Lease = g.app.TTL
	m.Renewed = true
	// Take the length of the lease from the last of the leader's lock requests that asks for an
	// expiry.
	for _, q := range requests {
		// If no pattern was found, q may set the expiry of a key that is not the lock. In that
		// case, trust q only if the standby has also sent the same operation with an expiry.
		polled := slices.ContainsFunc(polls, func(poll wire.Request) bool { return poll.Lease > 0 && poll.Op == q.Op })
		ofLock := c.NamesLock(q) && (polled || m.Work.LockRequests != "")
		if q.Client == script.Victim && q.Lease > 0 && ofLock {
			m.Lease = history.Duration(q.Lease)
			m.Deadline = true
		}
	}
}

// lockFunction matches SQL that takes, releases or inspects a lock which the server itself keeps: an
// advisory lock of PostgreSQL, or a named lock of MySQL.
var lockFunction = regexp.MustCompile(`(?i)\b(pg_\w*advisory_|pg_locks\b|(GET|RELEASE|IS)_\w*LOCKS?\b)`)

// lockPattern returns a regular expression that matches the lock's requests, with any secret
// masked. "requests" has the requests of both replicas, without their work. "polls" has the
// standby's part of them.
//
// The result is "" if no pattern is found. Every request other than work then counts as one of the
// lock's requests.
func (c *classifier) lockPattern(requests, polls []wire.Request) string {
	switch {
	case len(requests) > 0 && requests[0].File:
		// A lock may consist of several files, so no single name covers its system calls.
		return ""
	case slices.ContainsFunc(requests, func(q wire.Request) bool { return leaseWrite.MatchString(q.Text) }):
		// The application writes Kubernetes Leases, so match all requests on Leases.
		return `^(get|create|update|patch|delete) leases `
	case slices.ContainsFunc(polls, func(q wire.Request) bool { return isKeptWaiting(q) && lockFunction.MatchString(q.Text) }):
		// An SQL lock function keeps the standby waiting, so match the calls of all such functions.
		return lockFunction.String()
	}
	// Match the requests that contain the lock's name. Take the name to be the word that the
	// standby sends most often, among the words that the leader sends too.
	led := map[string]bool{}   // whether the leader has sent a word
	counts := map[string]int{} // how often the standby has sent a word
	name := ""                 // the best guess at the lock's name so far
	for _, q := range requests {
		for word := range strings.FieldsSeq(q.Text) {
			led[word] = led[word] || q.Client == script.Victim
		}
	}
	for _, q := range polls {
		arguments := remark.ReplaceAllString(strings.TrimPrefix(q.Text, q.Op), "")
		for word := range strings.FieldsSeq(arguments) {
			counts[word]++
			// A refused request for a lease, such as a failed SET NX PX, very likely contains the
			// lock's name. So let its words outweigh those of any other request that the standby
			// repeats, such as a report that the standby is alive.
			if q.Lease > 0 && q.Reply == "nil" {
				counts[word] += len(polls)
			}
			candidate := led[word] && isName.MatchString(word)
			// A word must be sent several times, unless its request asks for a lease.
			often := q.Lease > 0 || counts[word] >= replica.FirstUnits
			if candidate && often && counts[word] > counts[name] {
				name = word
			}
		}
	}
	if name == "" {
		return ""
	}
	return regexp.QuoteMeta(c.secrets.String(name)) + `(\s|$)`
}

var (
	// isName matches a word that may be the name of a lock. It asks for two lower-case letters in a
	// row, which rules out numbers and the upper-case keywords of SQL and Redis.
	isName = regexp.MustCompile(`[a-z]{2}`)
	// "remark" matches the note in parentheses that the log may put after a request's operation,
	// such as the request's size or the commands of a Redis script. The note is not a part of the
	// request.
	remark = regexp.MustCompile(`^ \([^)]*\)`)
	// "holder" matches the identity of the holder in the logged write of a Kubernetes Lease.
	holder = regexp.MustCompile(`holder=\S+`)
)

// explainTwoWorkers is called if both replicas of a service have worked in the first run. It returns
// a set-up error if one of two common mistakes explains that: the replicas use the same identity, so
// that each believes that the lock is its own; or --work also matches something that a standby does.
// Otherwise it returns nil.
func (g *group) explainTwoWorkers(r *executor.Result) error {
	contender := g.Replicas()[script.Contender]
	host, _ := os.Hostname() // after an error, host is "" and is not searched for
	// Find the identity of each replica, which is the name under which the replica takes the lock.
	identities := [2]string{}
	for _, q := range r.Requests {
		if q.Background || g.requests.Attempts(q) {
			continue
		}
		if q.TookEffect() > 0 && q.Lease > 0 {
			// A write of a Kubernetes Lease has the identity in its field "holder".
			identities[q.Client] = cmp.Or(holder.FindString(q.Text), identities[q.Client])
		}
		isSeparator := func(c rune) bool { return strings.ContainsRune(` ='",`, c) }
		if host != "" && slices.Contains(strings.FieldsFunc(q.Text, isSeparator), host) {
			// Failing that, take the host's name for the identity, since the request contains it.
			identities[q.Client] = cmp.Or(identities[q.Client], host)
		}
	}
	if identities[0] != "" && identities[0] == identities[1] {
		return g.Failure(contender, "the replicas collide on the identity %s, since they share a host; "+
			"give each its own with {name}", identities[0])
	}

	// Count each kind of work (see kindOfWork) for each replica. Two replicas that really worked
	// would print the same kinds of lines. If one replica repeats a kind that the other never
	// prints, only one of them is the leader. For example, --work may match both "leading" and "not
	// leading".
	kinds := map[string]*[2]int{}
	for _, e := range r.History {
		if kind := kindOfWork(e); e.Op == history.OpWork {
			kinds[kind] = cmp.Or(kinds[kind], new([2]int))
			kinds[kind][e.Client]++
		}
	}
	for _, e := range r.History {
		if n := kinds[kindOfWork(e)]; e.Op == history.OpWork && n[e.Client] >= replica.FirstUnits && n[1-e.Client] == 0 {
			standby := first(r.History, history.OpWork, script.Contender)
			return g.Failure(contender, "--work matches the standby too, as in %q; let it match only what the leader does. "+
				"If both really work, let their lines differ only in words with digits", standby.Detail)
		}
	}
	return nil
}

// kindOfWork returns the text of a unit of work without the parts that change from one unit to the
// next: the reply is removed, and each word with a digit becomes #. For example, "tick 17" and "tick
// 18" are both of the kind "tick #".
func kindOfWork(e history.Event) string {
	text, _, _ := strings.Cut(e.Detail, replica.Arrow)
	return replica.WithoutNumbers(text)
}
