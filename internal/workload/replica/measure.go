package replica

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
)

// settleTime is how long after its first request or unit of work a replica may still send requests that it never repeats.
const settleTime = time.Second

// firstRun watches an application of which nothing is known, until its leader has renewed the lock and its standby
// waits for it. A job gets the time to finish, and its successor too.
func (g *group) firstRun() {
	// A lock that is tied to a connection has no renewals.
	const leastWatch, longestWatch = 3 * time.Second, 20 * time.Second
	victim, contender := g.replicas[script.Victim], g.replicas[script.Contender]
	g.lead(victim)
	g.standBy(contender)
	since := g.d.Now() + settleTime
	exited := func() bool { return victim.status().exits > 0 }
	g.wait(max(leastWatch, g.lease))
	queued := slices.ContainsFunc(g.d.Requests(contender.index, 0), isKeptWaiting)
	g.until(longestWatch, func() bool {
		waits := queued || contender.status().asked > since
		steady := waits && victim.status().asked > since
		return !g.d.HasServer() || exited() || steady
	})
	for range firstUnits { // a load may have run out, or the pattern match only at the start
		working := g.progressed(victim, contender)
		if !g.until(firstStartLimit, func() bool { return working() || exited() }) {
			g.stop(g.failure(victim, "the program has stopped working without any fault; give it something to do with --load, or check --work"+reduced))
		}
	}
	if contender.status().units > 0 && !exited() { // they may be taking turns
		g.until(longestWatch, g.progressed(victim))
	}
	if exited() {
		g.kill(victim)
		before := contender.status().exits
		g.until(firstStartLimit, func() bool { return contender.status().units > 0 || contender.status().exits > before+1 })
	}
}

// isKeptWaiting reports whether q asks for a lock of the store's own, and has not got it.
func isKeptWaiting(q wire.Request) bool { return q.Takes != wire.Hold{} && q.Outcome() != wire.Applied }

// firstWork returns the first and last unit of work of the victim's first process, and the longest time between two.
func firstWork(h history.Events) (began, last int64, every history.Duration) {
	for _, e := range h {
		switch {
		case e.Client != script.Victim:
		case e.Op == history.OpExit && began > 0:
			return began, last, every
		case e.Op == history.OpWork:
			began, last, every = cmp.Or(began, e.At), e.At, max(every, history.Duration(e.At-cmp.Or(last, e.At)))
		}
	}
	return began, last, every
}

// measure sets the probe's profile from the first run, and removes from that what only seemed to be work. It returns
// an error if the run shows a wrong set-up.
func (g *group) measure(r *executor.Result) error {
	c, m, victim, contender := g.requests, &g.probe.Profile, g.replicas[script.Victim], g.replicas[script.Contender]
	work, exit := &m.Work, first(r.History, history.OpExit, victim.index)
	work.Job = exit.Phase == history.OK
	g.measureLock(r)
	r.History = c.withoutFalseWork(r.History, r.Requests)
	began, last, every := firstWork(r.History)
	if time.Duration(last-began) <= 2*limits.WorkSlack {
		return g.failure(victim, "the program works only for an instant, in which no overlap could show; "+
			"--work must match at its beginning and at its end, at least 0.2s apart")
	}
	events := c.leaseEvents(r.History, r.Requests)
	asked, succeeds := first(events, history.OpRequest, contender.index), first(r.History, history.OpWork, contender.index).At > 0
	m.RenewEvery = renewalInterval(events, victim.index, began, last)
	work.Every, work.Startup = every, history.Duration(began-first(r.History, history.OpStart, victim.index).At)
	work.Ready = max(work.Startup, history.Duration(asked.At-first(r.History, history.OpStart, contender.index).At))
	work.AmbiguousWork, work.FailsIfHeld = g.secrets.String(c.learned()), c.failsIfHeld(r.History, r.Requests, work.Job)
	if work.Job {
		work.Leader = c.traffic(r.Requests, victim.index, time.Duration(began)+2*limits.WorkSlack, exit.Time())
	} else {
		work.Leader = c.traffic(r.Requests, victim.index, time.Duration(began)+settleTime, r.Params.End)
		work.Standby = c.traffic(r.Requests, contender.index, asked.Time()+settleTime, r.Params.End)
	}
	switch {
	case contender.status().asked == 0 && !succeeds:
		return g.failure(contender, neverAsks)
	case work.Job && !succeeds:
		work.Once = history.Duration(last - began)
	case !work.Job && succeeds:
		return g.explainTwoWorkers(r)
	}
	return nil
}

// measureLock finds the lock's requests, and the lease that they state.
func (g *group) measureLock(r *executor.Result) {
	c, m := g.requests, &g.probe.Profile
	_, last, _ := firstWork(r.History)
	requests := slices.DeleteFunc(slices.Clone(r.Requests), func(q wire.Request) bool { return !c.isLockRequest(q) })
	// A job's standbys repeat all the requests of their start, and go on to work once it has ended.
	polls := slices.DeleteFunc(slices.Clone(requests), func(q wire.Request) bool {
		incidental := m.Work.Job && (q.Lease == 0 || int64(q.Sent) > last)
		return q.Client != script.Contender || incidental
	})
	anyName := strings.NewReplacer(g.lock, `lock-\d+`, g.direct.Namespace, `lockproof-\w+`)
	m.Work.LockRequests = anyName.Replace(c.lockPattern(requests, polls))
	c.ofLock = regexp.MustCompile(m.Work.LockRequests)
	m.Lease, m.Renewed = g.app.TTL, true
	for _, q := range requests {
		polled := slices.ContainsFunc(polls, func(poll wire.Request) bool { return poll.Lease > 0 && poll.Op == q.Op })
		ofLock := c.namesLock(q) && (polled || m.Work.LockRequests != "")
		if q.Client == script.Victim && q.Lease > 0 && ofLock {
			m.Lease, m.Deadline = history.Duration(q.Lease), true
		}
	}
}

// lockFunction matches the SQL that takes, releases or inspects a lock of the server's own.
var lockFunction = regexp.MustCompile(`(?i)\b(pg_\w*advisory_|pg_locks\b|(GET|RELEASE|IS)_\w*LOCKS?\b)`)

// lockPattern returns a regular expression without secrets for the lock's requests, or "". Where the store has locks,
// they are the requests for those: Kubernetes' Leases, and SQL's lock functions if one keeps the standby waiting.
// Elsewhere they have the lock's name: the word that a standby sends most often, of those that the leader sends too.
// One request is enough if it asks for a lease, and if that is refused, it outweighs all heartbeats.
func (c *classifier) lockPattern(requests, polls []wire.Request) string {
	switch {
	case len(requests) > 0 && requests[0].File: // a lock may consist of several files
		return ""
	case slices.ContainsFunc(requests, func(q wire.Request) bool { return leaseWrite.MatchString(q.Text) }):
		return `^(get|create|update|patch|delete) leases `
	case slices.ContainsFunc(polls, func(q wire.Request) bool { return isKeptWaiting(q) && lockFunction.MatchString(q.Text) }):
		return lockFunction.String()
	}
	led, counts, name := map[string]bool{}, map[string]int{}, ""
	for _, q := range requests {
		for word := range strings.FieldsSeq(q.Text) {
			led[word] = led[word] || q.Client == script.Victim
		}
	}
	for _, q := range polls {
		arguments := remark.ReplaceAllString(strings.TrimPrefix(q.Text, q.Op), "")
		for word := range strings.FieldsSeq(arguments) {
			counts[word]++
			if q.Lease > 0 && q.Reply == "nil" {
				counts[word] += len(polls)
			}
			candidate, often := led[word] && isName.MatchString(word), q.Lease > 0 || counts[word] >= firstUnits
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
	// isName matches what can name a lock: no number, and no keyword of SQL or Redis.
	isName = regexp.MustCompile(`[a-z]{2}`)
	// remark matches what the log adds to a request: its size, or the commands of its script.
	remark = regexp.MustCompile(`^ \([^)]*\)`)
	holder = regexp.MustCompile(`holder=\S+`)
)

// explainTwoWorkers returns an error if the set-up is why both replicas of a service seem to work without a fault.
func (g *group) explainTwoWorkers(r *executor.Result) error {
	contender := g.replicas[script.Contender]
	host, _ := os.Hostname() // without one, nothing contains it
	identities := [2]string{}
	for _, q := range r.Requests {
		if q.Background || g.requests.attempts(q) {
			continue
		}
		if q.TookEffect() > 0 && q.Lease > 0 {
			identities[q.Client] = cmp.Or(holder.FindString(q.Text), identities[q.Client])
		}
		if host != "" && slices.Contains(strings.FieldsFunc(q.Text, func(c rune) bool { return strings.ContainsRune(` ='",`, c) }), host) {
			identities[q.Client] = cmp.Or(identities[q.Client], host)
		}
	}
	if identities[0] != "" && identities[0] == identities[1] {
		return g.failure(contender, "the replicas collide on the identity %s, since they share a host; give each its own with {name}", identities[0])
	}
	// Replicas that both work do the same. A line that only one of them repeats belongs to its role.
	kinds := map[string]*[2]int{}
	for _, e := range r.History {
		if kind := kindOfWork(e); e.Op == history.OpWork {
			kinds[kind] = cmp.Or(kinds[kind], new([2]int))
			kinds[kind][e.Client]++
		}
	}
	for _, e := range r.History {
		if n := kinds[kindOfWork(e)]; e.Op == history.OpWork && n[e.Client] >= firstUnits && n[1-e.Client] == 0 {
			standby := first(r.History, history.OpWork, script.Contender)
			return g.failure(contender, "--work matches the standby too, as in %q; let it match only what the leader does. "+
				"If both really work, let their lines differ only in words with digits", standby.Detail)
		}
	}
	return nil
}

// kindOfWork returns what the repetitions of a unit of work have in common.
func kindOfWork(e history.Event) string {
	text, _, _ := strings.Cut(e.Detail, arrow)
	return varying.ReplaceAllString(text, "#")
}
