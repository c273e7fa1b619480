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
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/replica"
)

// settleTime is how long a replica may go on sending one-time requests, such as those that set up a
// connection or a schema. It counts from a leader's first unit of work, or from a standby's first
// request for the lock. Any later request is assumed to be one that the replica keeps repeating.
const settleTime = time.Second

// firstRun is the script of the first run. It starts the victim as the leader and the contender as a
// standby, and watches them until the leader has renewed the lock and the standby is seen to wait for
// the lock.
func (g *group) firstRun() {
	// leastWatch is how long the replicas are watched in any case, so that a short job is recognized.
	const leastWatch = 3 * time.Second
	// longestWatch limits the wait for a renewal, because one may never come. For example, a lock
	// that lasts as long as its connection needs no renewals.
	const longestWatch = 20 * time.Second
	victim, contender := g.Replicas()[script.Victim], g.Replicas()[script.Contender]
	g.startLeader(victim)
	g.standBy(contender)
	since := g.Now() + settleTime
	exited := func() bool { return victim.Status().Exits > 0 }
	g.WaitFor(max(leastWatch, g.lease), func() bool { return victim.Status().Exits > victim.Status().Failures })
	if g.app.Lease == history.Fixed {
		// The declaration is wrong if the standby is still kept out well after the lease; see extendsLease.
		g.WaitFor(g.lease, func() bool { return exited() || contender.Status().Units > 0 })
	}

	// A standby that waits for a lock which is built into the store may never ask again, because
	// its first request blocks. An advisory lock of PostgreSQL is an example.
	queued := slices.ContainsFunc(g.Driver().Requests(contender.Index(), 0), isKeptWaiting)
	// Wait until each replica has sent one of the lock's requests after settleTime has passed, which
	// shows that the leader renews and the standby polls. A standby that is queued need not poll. Do
	// not wait if there is no server, or if the leader has exited.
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
	// If the contender has worked too, there may be no leader at all: the replicas may share the
	// work by taking turns. The function takesTurns looks for that after the run. It needs to see
	// the work pass from the victim to the contender and back, so wait for the victim to work again.
	if contender.Status().Units > 0 && !exited() {
		g.Until(longestWatch, g.Progressed(victim))
	}
	if victim.Status().Failures > 0 {
		// A bug may make the replicas of a job fail beside each other. Alone, the contender can finish it.
		g.Kill(victim)
		g.Until(2*leastWatch, func() bool { return contender.Status().Exits > contender.Status().Failures })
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
// The method also changes r.History. During the run, some requests may have been recorded as units
// of work that now turn out to be the lock's requests, or to have been rolled back. It removes
// those.
func (g *group) measure(r *executor.Result) error {
	c := g.requests
	m := &g.probe.Profile
	victim, contender := g.Replicas()[script.Victim], g.Replicas()[script.Contender]
	work := &m.Work
	g.measureLock(r)
	r.History = c.withoutFalseWork(r.History, r.Requests)
	began, last, every := firstWork(r.History)

	// Measure how often the leader renews and works, and how long a replica needs to start.
	events := c.leaseEvents(r.History, r.Requests)
	asked := first(events, history.OpRequest, contender.Index())
	succeeds := first(r.History, history.OpWork, contender.Index()).At > 0 // the contender has worked too
	m.RenewEvery = renewalInterval(events, victim.Index(), began, last)
	work.Every = every
	work.Startup = history.Duration(began - first(r.History, history.OpStart, victim.Index()).At)
	work.Ready = max(work.Startup, history.Duration(asked.At-first(r.History, history.OpStart, contender.Index()).At))
	// A service is taken to renew its lease, unless the user says otherwise.
	m.Renewed = g.app.Lease != history.Fixed || extendsLease(*m, r.History, events, began, last)
	work.AmbiguousWork = g.Secrets().String(c.Learned())
	// A standby that is refused may exit with an error, and leave the retry to its supervisor.
	if !succeeds {
		replica.LearnHeldError(work, r.History)
	}

	// Find out whether the leader keeps sending the lock's requests, other requests, or both, and
	// the same for a standby. Later probes aim faults only at such requests, because a fault that
	// waits for a request which never comes would not fire.
	work.Leader = c.traffic(r.Requests, victim.Index(), time.Duration(began)+settleTime, r.Params.End)
	work.Standby = c.traffic(r.Requests, contender.Index(), asked.Time()+settleTime, r.Params.End)
	switch {
	case contender.Status().Asked == 0 && !succeeds:
		return g.Failure(contender, replica.NeverAsksMessage)
	case succeeds:
		// Two replicas of a service have worked without a fault. Unless a mistake in the set-up
		// explains that, the checker will report a violation.
		return g.explainTwoWorkers(r)
	}
	return nil
}

// measureLock finds the pattern that matches the lock's requests, and the length of the lease, and
// stores both in g.probe.Profile. It also gives the pattern to the classifier g.requests.
func (g *group) measureLock(r *executor.Result) {
	c := g.requests
	m := &g.probe.Profile
	// Drop the units of work, and the requests that only maintain a connection, such as pings.
	// IsLockRequest is true for all other requests, because the lock's pattern is not known yet.
	requests := slices.DeleteFunc(slices.Clone(r.Requests), func(q wire.Request) bool { return !c.IsLockRequest(q) })
	// Select the standby's requests, from which lockPattern guesses the lock's name. The standby of
	// a service does little but poll the lock, so its most frequent request should contain that
	// name.
	polls := slices.DeleteFunc(slices.Clone(requests), func(q wire.Request) bool { return q.Client != script.Contender })
	m.Work.LockRequests = g.ForAnyProbe(c.lockPattern(requests, polls))
	c.SetLock(regexp.MustCompile(m.Work.LockRequests))
	m.Work.EndsWithProcess = slices.ContainsFunc(requests, mayEndWithProcess)
	c.measureLease(m, g.app.TTL, r, requests, polls)
}

// measureLease sets the length of the lease in m, and what is only guessed of the lock. The length is the
// expiry that the lock's requests ask for, such as 5000ms in Redis's "SET key value NX PX 5000". But if
// they ask for none, or it is a guess, then the length that the user has declared counts. The last two
// arguments are those of lockPattern.
func (c *classifier) measureLease(m *history.Profile, declared history.Duration, r *executor.Result, requests, polls []wire.Request) {
	// Use the longest expiry. A leader may extend a short first lease, or have a shorter one for a heartbeat.
	var stated history.Duration
	for _, q := range requests {
		// If no pattern was found, any request passes for the lock's, even one that sets the expiry of a
		// cache entry. A standby would not write such an entry, but would ask for the lock. So in that
		// case, use q only if the standby has sent the same operation, also with an expiry.
		polled := func(poll wire.Request) bool { return poll.Lease > 0 && poll.Op == q.Op }
		if q.Client == script.Victim && q.Lease > 0 && (c.KnowsLock() || slices.ContainsFunc(polls, polled)) {
			stated = max(stated, history.Duration(c.statedLease(q)))
		}
	}
	// A native lock expires only with a session, whose length the server is told, as in etcd and Consul.
	// A pattern with the lock's name would miss the renewals of that session.
	kubernetes, native := slices.ContainsFunc(requests, writesLease), c.leadsByNativeLock(r.History, r.Requests)
	m.Work.GuessedRelease = !kubernetes && !native
	m.Work.GuessedExpiry = !kubernetes && (!native || stated == 0 || c.KnowsLock())
	outranked := m.Work.GuessedExpiry && declared > 0 && declared != stated
	m.Lease, m.Deadline = declared, stated > 0 && !outranked
	if m.Deadline {
		m.Lease = stated
	}
}

func writesLease(q wire.Request) bool { return writtenLease(q) != "" }

// mayEndWithProcess reports whether q may have taken a lock that is freed at once when its holder
// dies: a native lock, a file, or a row in a transaction that is still open. A request in an unknown
// protocol may be any of those.
func mayEndWithProcess(q wire.Request) bool {
	inTransaction := q.Outcome() == wire.Applied && q.TookEffect() == 0
	return q.Takes != wire.Hold{} || q.File || q.Opaque || inTransaction
}

// lockFunction matches SQL that takes, releases or inspects a lock which the server itself keeps: an
// advisory lock of PostgreSQL, or a named lock of MySQL.
var lockFunction = regexp.MustCompile(`(?i)\b(pg_\w*advisory_|pg_locks\b|(GET|RELEASE|IS)_\w*LOCKS?\b)`)

// lockPattern returns a regular expression that matches the lock's requests, with any secret masked.
// The requests parameter has the requests of both replicas, other than work. The polls parameter
// has those of them with which the standby may have asked for the lock.
//
// The result is "" if no pattern is found. Every request other than work then counts as one of the
// lock's requests.
func (c *classifier) lockPattern(requests, polls []wire.Request) string {
	switch {
	case len(requests) > 0 && requests[0].File:
		// The lock is kept in files, so its requests are file calls. It may use several files, so no
		// single name is sure to match all of those calls.
		return ""
	case slices.ContainsFunc(requests, writesLease):
		return `^(get|create|update|patch|delete) leases ` + c.contendedLeases(requests, polls)
	case slices.ContainsFunc(polls, func(q wire.Request) bool { return isKeptWaiting(q) && lockFunction.MatchString(q.Text) }):
		// An SQL lock function keeps the standby waiting, so match the calls of all such functions.
		return lockFunction.String()
	}
	// Match the requests that contain the lock's name. Take the name to be the word that the
	// standby sends most often, among the words that the leader sends too.
	led := map[string]bool{}     // whether the leader has sent a word
	counts := map[string]int{}   // how often the standby has sent a word
	declined := map[string]int{} // how often the store has turned down a kind of request of the standby
	name := ""                   // the best guess at the lock's name so far
	for _, q := range requests {
		for word := range strings.FieldsSeq(q.Text) {
			led[word] = led[word] || q.Client == script.Victim
		}
	}
	for _, q := range polls {
		kind := replica.WithoutNumbers(q.Text)
		if isDeclined(q) {
			declined[kind]++
		}
		arguments := remarkPattern.ReplaceAllString(strings.TrimPrefix(q.Text, q.Op), "")
		for word := range strings.FieldsSeq(arguments) {
			counts[word]++
			// A request that is turned down again and again very likely contains the lock's name, and so
			// does a single failed SET NX PX. Let their words outweigh those of any other request that the
			// standby repeats, such as the read of a cache entry.
			if declined[kind] > 1 || q.Lease > 0 && q.Reply == "nil" {
				counts[word] += len(polls)
			}
			candidate := led[word] && isName.MatchString(word)
			// A single mention may come from a start-up request, so require several. One is enough
			// if the request asks for a lease, because such a request is likely to be for the lock.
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

// contendedLeases returns the end of the pattern for a lock on Kubernetes. It is "" unless the leader also
// writes a Lease that the standby never names, such as its own heartbeat. It then matches the names of
// the other Leases.
func (c *classifier) contendedLeases(requests, polls []wire.Request) string {
	names := map[bool][]string{} // by whether the standby has sent the name
	for _, q := range requests {
		if lease := writtenLease(q); lease != "" && q.Client == script.Victim {
			asked := slices.ContainsFunc(polls, func(poll wire.Request) bool { return mentions(poll.Text, lease) })
			if name := regexp.QuoteMeta(c.secrets.String(lease)); !slices.Contains(names[asked], name) {
				names[asked] = append(names[asked], name)
			}
		}
	}
	if len(names) < 2 {
		return ""
	}
	return "(" + strings.Join(names[true], "|") + `)(\s|$)`
}

var (
	// isName matches a word that may be the name of a lock. It asks for two lower-case letters in a
	// row, which rules out numbers and the upper-case keywords of SQL and Redis.
	isName = regexp.MustCompile(`[a-z]{2}`)
	// remarkPattern matches the note in parentheses that the log may put after a request's operation,
	// such as the request's size or the commands of a Redis script. The note is not a part of the
	// request.
	remarkPattern = regexp.MustCompile(`^ \([^)]*\)`)
	// holderPattern matches the identity of the holder in the logged write of a Kubernetes Lease.
	holderPattern = regexp.MustCompile(`holder=\S+`)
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
			identities[q.Client] = cmp.Or(holderPattern.FindString(q.Text), identities[q.Client])
		}
		isSeparator := func(c rune) bool { return strings.ContainsRune(` ='",`, c) }
		if host != "" && slices.Contains(strings.FieldsFunc(q.Text, isSeparator), host) {
			// Many applications use the host's name as their identity. So if a request contains that
			// name, and no identity has been found yet, take the name for the identity.
			identities[q.Client] = cmp.Or(identities[q.Client], host)
		}
	}
	if identities[0] != "" && identities[0] == identities[1] {
		return g.Failure(contender, "the replicas collide on the identity %s, since they share a host; "+
			"give each its own with {name}", identities[0])
	}

	// See whether --work also matches something that a standby does. For example, the leader prints
	// "leading", and the standby prints "not leading". Two replicas that really worked would print
	// the same kinds of lines (see kindOfWork). So count each kind for each replica, and report the
	// mistake if one replica repeats a kind that the other never prints.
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
