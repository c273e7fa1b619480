package replica

import (
	"cmp"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/script"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/wire"
)

// watchFirstRun watches an application of which nothing is known. A job gets the time to finish, and its successor too.
func (p *player) watchFirstRun(victim, contender *replica) {
	// The requests that follow a grant at once are no renewals. A lock that is tied to a connection has none.
	const longestRenewal = 20 * time.Second
	since := p.now() + leastWatch/3
	renews := func(q wire.Request) bool { return q.Client == victim.index && p.isLockRequest(q) }
	p.wait(max(leastWatch, p.lease))
	p.until(longestRenewal, func() bool {
		return len(victim.proxies) == 0 || victim.exits > 0 || slices.ContainsFunc(p.log.Since(since), renews)
	})
	for range firstUnits { // a load may have run out, or the pattern match only at the start
		working := p.progressed(victim, contender)
		if !p.until(startLimit, func() bool { return working() || victim.exits > 0 }) {
			p.fail(p.failure(victim, "the program has stopped working without any fault; give it something to do with --load, or check --work"+reduced))
		}
	}
	if p.locked(func() bool { return victim.exits > 0 }) {
		victim.kill()
		before := contender.exits // only this goroutine changes it
		p.until(startLimit, func() bool { return contender.units > 0 || contender.exits > before+1 })
	}
}

// measure sets the profile of the world's scenario from its first run. It returns an error if that shows a wrong set-up.
func (w *world) measure(victim, contender *replica) error {
	r := w.record()
	start, exit := first(r.History, history.OpStart, victim.index), first(r.History, history.OpExit, victim.index)
	work := history.Work{Job: exit.Phase == history.OK}
	began := first(r.History, history.OpWork, victim.index).At
	last := began
	for _, e := range r.History {
		if e.Op == history.OpWork && e.Client == victim.index && (exit.At == 0 || e.At <= exit.At) {
			work.Every, last = max(work.Every, history.Duration(e.At-last)), e.At
		}
	}
	if time.Duration(last-began) <= 2*history.WorkSlack {
		return w.failure(victim, "the program works only for an instant, in which no overlap could show; "+
			"--work must match at its beginning and at its end, at least 0.2s apart")
	}
	succeeds := first(r.History, history.OpWork, contender.index).At > 0
	work.Startup = history.Duration(began - start.At)
	if work.Job && !succeeds {
		work.Once = history.Duration(last - began)
	}
	// A job's standbys repeat all the requests of their start, and go on to work once it has ended.
	polls := slices.DeleteFunc(slices.Clone(r.Requests), func(q wire.Request) bool {
		return q.Client != contender.index || work.Job && (q.Lease == 0 || int64(q.Sent) > last)
	})
	exact, masked := w.lockPattern(r.Requests, polls)
	work.LockRequests = masked
	work.AmbiguousWork, work.FailsIfHeld = w.secrets.String(w.work.learned()), w.failsIfHeld(r.History, work.Job)
	m := history.Profile{Lease: w.app.TTL, Renewed: true, Work: work}
	w.ofLock = regexp.MustCompile(exact)
	for _, q := range r.Requests {
		polled := slices.ContainsFunc(polls, func(poll wire.Request) bool { return poll.Lease > 0 && poll.Op == q.Op })
		if q.Client == victim.index && q.Lease > 0 && w.namesLock(q) && (polled || work.LockRequests != "") {
			m.Lease, m.Deadline = history.Duration(q.Lease), true
		}
	}
	m.RenewEvery = renewalInterval(w.leaseEvents(r.History, w.log.Since(0)), victim.index, began, last)
	w.mu.Lock()
	w.scenario.Probe = &script.Probe{Script: InTurn, Profile: m}
	w.mu.Unlock()
	asked := slices.ContainsFunc(r.Requests, func(q wire.Request) bool { return q.Client == contender.index })
	switch {
	case len(contender.proxies) > 0 && !asked && !succeeds:
		return w.failure(contender, neverAsks)
	case work.Job || !succeeds:
		return nil
	}
	return w.explainTwoWorkers(r)
}

// first returns a client's first event with an operation, or the zero Event.
func first(h history.Events, op history.Op, client int) history.Event {
	for _, e := range h {
		if e.Op == op && e.Client == client {
			return e
		}
	}
	return history.Event{}
}

// lockPattern returns a regular expression for the lock's requests, or "", and the same without secrets. On Kubernetes
// they are the requests for Leases.
// Elsewhere they have the lock's name: the word that a standby sends most often, of those that the leader sends too.
// One request is enough if it asks for a lease, and if that is refused, it outweighs all heartbeats.
func (w *world) lockPattern(requests, polls []wire.Request) (exact, masked string) {
	if slices.ContainsFunc(requests, func(q wire.Request) bool { return leaseWrite.MatchString(q.Text) }) {
		const leases = `^(get|create|update|patch|delete) leases `
		return leases, leases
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
			if led[word] && isName.MatchString(word) && (q.Lease > 0 || counts[word] >= firstUnits) && counts[word] > counts[name] {
				name = word
			}
		}
	}
	if name == "" {
		return "", ""
	}
	pattern := func(name string) string {
		return strings.NewReplacer(w.lock, `lock-\d+`, w.namespace, `lockproof-\w+`).Replace(regexp.QuoteMeta(name)) + `(\s|$)`
	}
	return pattern(name), pattern(w.secrets.String(name))
}

var (
	// isName matches what can name a lock: no number, and no keyword of SQL or Redis.
	isName = regexp.MustCompile(`[a-z]{2}`)
	// remark matches what the log adds to a request: its size, or the commands of its script.
	remark = regexp.MustCompile(`^ \([^)]*\)`)
	// varying matches a word that differs between lines of one kind.
	varying = regexp.MustCompile(`\S*\d\S*`)
	holder  = regexp.MustCompile(`holder=\S+`)
)

// explainTwoWorkers returns an error if the set-up is why both replicas of a service seem to work without a fault.
func (w *world) explainTwoWorkers(r *harness.Result) error {
	contender := w.replicas[script.Contender]
	host, _ := os.Hostname() // without one, nothing contains it
	identities := [2]string{}
	for _, q := range r.Requests {
		if q.TookEffect() > 0 && q.Lease > 0 {
			identities[q.Client] = cmp.Or(holder.FindString(q.Text), identities[q.Client])
		}
		if host != "" && slices.Contains(strings.FieldsFunc(q.Text, func(c rune) bool { return strings.ContainsRune(` ='",`, c) }), host) {
			identities[q.Client] = cmp.Or(identities[q.Client], host)
		}
	}
	if identities[0] != "" && identities[0] == identities[1] {
		return w.failure(contender, "the replicas collide on the identity %s, since they share a host; give each its own with {name}", identities[0])
	}
	// Replicas that both work do the same. A line that only one of them repeats belongs to its role.
	kinds := map[string]*[2]int{}
	for _, e := range r.History {
		if kind := varying.ReplaceAllString(e.Detail, "#"); e.Op == history.OpWork {
			kinds[kind] = cmp.Or(kinds[kind], new([2]int))
			kinds[kind][e.Client]++
		}
	}
	for _, e := range r.History {
		if n := kinds[varying.ReplaceAllString(e.Detail, "#")]; e.Op == history.OpWork && n[e.Client] >= firstUnits && n[1-e.Client] == 0 {
			standby := first(r.History, history.OpWork, script.Contender)
			return w.failure(contender, "--work matches the standby too, as in %q; let it match only what the leader does. "+
				"If both really work, let their lines differ only in words with digits", standby.Detail)
		}
	}
	return nil
}
