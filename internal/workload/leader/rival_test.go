package leader

import (
	"cmp"
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

const ms = time.Millisecond

// works returns a unit of work for every 100ms.
func works(client int, from, to time.Duration) (h history.Events) {
	for at := from; at <= to; at += 100 * ms {
		h = append(h, history.Event{At: int64(at), Client: client, Op: history.OpWork, Phase: history.Info})
	}
	return h
}

// asks returns a request that states the given lease.
func asks(client int, at, lease time.Duration) history.Events {
	return history.Events{{At: int64(at), Client: client, Op: history.OpRequest, Phase: history.Info, TTL: lease}}
}

// guessedRun returns a run without a fault, in which c0 seems to take a lease of 2s at the start.
func guessedRun(parts ...history.Events) *executor.Result {
	h := slices.Concat(append(parts, asks(0, ms, 2*time.Second))...)
	slices.SortStableFunc(h, func(a, b history.Event) int { return cmp.Compare(a.At, b.At) })
	m := history.Profile{Work: history.Work{Every: history.Duration(100 * ms), GuessedRelease: true, GuessedExpiry: true}}
	r := &executor.Result{History: h, Outcome: new(executor.Outcome)}
	r.Params = history.Params{Kind: history.KindLeader, TTL: 2 * time.Second, Profile: &m}
	r.Scenario.Probe = &script.Probe{Script: replica.InTurn, Profile: m}
	return r
}

func TestFollowLead(t *testing.T) {
	late := works(0, 100*ms, 2500*ms)
	for name, c := range map[string]struct {
		first, again *executor.Result // again is nil if the second run fails
		want         string
	}{
		"no late work":             {guessedRun(works(0, 100*ms, 1900*ms)), nil, "no rival"},
		"a standby is there":       {guessedRun(late, works(1, 2100*ms, 3000*ms)), nil, "no rival"},
		"the rival works too":      {guessedRun(late), guessedRun(late, asks(2, 2010*ms, 0), works(2, 2100*ms, 3000*ms)), "proved"},
		"the rival is refused":     {guessedRun(late), guessedRun(late, asks(2, 2010*ms, 0)), "dropped"},
		"the leader is fenced":     {guessedRun(late), guessedRun(works(0, 100*ms, 2000*ms), works(2, 2050*ms, 3000*ms)), "dropped"},
		"the rival comes late":     {guessedRun(late), guessedRun(late, asks(2, 2900*ms, 0), works(2, 3000*ms, 3500*ms)), "lost"},
		"the second run is spoilt": {guessedRun(late), nil, "lost"},
	} {
		got := "no rival"
		r := followLead(t.Context(), c.first, func(*lead) (*executor.Result, error) {
			if got = "dropped"; c.again == nil {
				return nil, errors.New("the server has not started")
			}
			return c.again, nil
		})
		if r == c.again {
			got = "proved"
		} else if r.Outcome.LeadLost {
			got = "lost"
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestMeasureLease(t *testing.T) {
	const (
		takes   = "0 set leader a nx px 3000 -> +OK"
		refused = "1 set leader b nx px 3000 -> $-1"
		reads   = "1 get report -> $-1"
		script  = "1 eval return_redis.call('set',KEYS[1],ARGV[1],'nx')_and_1_or_0 1 leader b -> :0"
		s       = history.Duration(time.Second)
	)
	for name, c := range map[string]struct {
		lines           []string
		declared, lease history.Duration
		pattern         string
		knownRelease    bool
	}{
		"a stated lease":    {lines: []string{takes, refused}, lease: 3 * s, pattern: "leader"},
		"a declared lease":  {lines: []string{takes, refused}, declared: 5 * s, lease: 5 * s, pattern: "leader"},
		"a short heartbeat": {lines: []string{takes, refused, "0 set node:a leader px 1000 -> +OK"}, lease: 3 * s, pattern: "leader"},
		"a long heartbeat":  {lines: []string{takes, refused, "0 set node:a leader px 9000 -> +OK"}, lease: 3 * s, pattern: "leader"},
		"a cache beside it": {lines: []string{takes, "0 del report -> :1", reads, reads, script, reads, reads, script, reads, reads, reads, script, reads}, lease: 3 * s, pattern: "leader"},
		"an advisory lock":  {lines: []string{"0 SELECT pg_try_advisory_lock(1) -> t", "1 SELECT pg_try_advisory_lock(1) -> f"}, pattern: "pg_advisory_unlock", knownRelease: true},
	} {
		w := converse("tick", c.lines...)
		r := &executor.Result{Requests: w.log.Since(0), History: works(0, ms, ms)}
		requests := slices.DeleteFunc(w.log.Since(0), func(q wire.Request) bool { return q.Background })
		polls := slices.DeleteFunc(slices.Clone(requests), func(q wire.Request) bool { return q.Client != 1 })
		pattern := regexp.MustCompile(w.lockPattern(requests, polls))
		w.SetLock(pattern)
		var m history.Profile
		w.measureLease(&m, c.declared, r, requests, polls)
		if !pattern.MatchString(c.pattern) || m.Lease != c.lease || m.Work.GuessedRelease == c.knownRelease || !m.Work.GuessedExpiry {
			t.Errorf("%s: got %s, and %+v", name, pattern, m)
		}
	}
}

// Each replica has a Lease of its own for its heartbeat.
func TestOnlyContendedLeaseIsLock(t *testing.T) {
	requests := []wire.Request{
		{Op: "update leases", Text: "update leases job holder=a", Lease: 3 * time.Second},
		{Op: "update leases", Text: "update leases node-a holder=a", Lease: 9 * time.Second},
		{Client: 1, Op: "get leases", Text: "get leases job"},
		{Client: 1, Op: "update leases", Text: "update leases node-b holder=b", Lease: 9 * time.Second},
	}
	w := converse("tick")
	w.SetLock(regexp.MustCompile(w.lockPattern(requests, requests[2:])))
	var m history.Profile
	w.measureLease(&m, history.Duration(time.Second), &executor.Result{Requests: requests}, requests, requests[2:])
	if w.NamesLock(requests[1]) || m.Lease.D() != 3*time.Second || m.Work.GuessedRelease || m.Work.GuessedExpiry {
		t.Errorf("got %+v", m)
	}
}

func TestTableNamedLeasesIsAnOrdinaryRecord(t *testing.T) {
	for _, texts := range [][2]string{
		{"update leases updates: [{q: {_id: job}}]", "find leases filter: {_id: job}"},
		{"update leases set owner = a where name = job", "select owner from leases where name = job"},
	} {
		request := func(client int) wire.Request {
			return wire.Request{Client: client, Op: strings.Fields(texts[client])[0], Text: texts[client], Delivered: 1}
		}
		requests := []wire.Request{request(0), request(1), request(1), request(1)}
		w := converse("tick")
		w.SetLock(regexp.MustCompile(w.lockPattern(requests, requests[1:])))
		var m history.Profile
		w.measureLease(&m, history.Duration(time.Second), &executor.Result{Requests: requests}, requests, requests[1:])
		claims := slices.ContainsFunc(w.leaseEvents(nil, requests), func(e history.Event) bool { return e.Op == history.OpClaim })
		if !w.NamesLock(requests[1]) || !m.Work.GuessedExpiry || claims {
			t.Errorf("%s is taken for the write of a Kubernetes Lease: %+v", texts[0], m.Work)
		}
	}
}

func TestCrashRefutesGuessedLease(t *testing.T) {
	for name, c := range map[string]struct {
		standby history.Events
		want    bool
	}{
		"a prompt standby":    {slices.Concat(asks(1, 1900*ms, 0), asks(1, 2100*ms, 0), works(1, 2200*ms, 2200*ms)), false},
		"a slow standby":      {slices.Concat(asks(1, 1900*ms, 0), asks(1, 9000*ms, 0), works(1, 9100*ms, 9100*ms)), false},
		"a longer lease":      {slices.Concat(asks(1, 2500*ms, 0), asks(1, 9000*ms, 0), works(1, 9100*ms, 9100*ms)), true},
		"a far shorter lease": {slices.Concat(asks(1, 500*ms, 0), works(1, 600*ms, 600*ms)), true},
	} {
		r := guessedRun(c.standby, history.Events{{At: int64(2 * ms), Op: history.OpExit, Phase: history.Info}})
		m := *r.Params.Profile
		m.Lease, m.Deadline = history.Duration(2*time.Second), true
		takeover, _ := measureTakeover(r.History)
		if got := refutesLease(m, r, takeover); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
		r.Params.Stalls = []history.Stall{{From: 2500 * ms, To: 9000 * ms}}
		if name == "a longer lease" && refutesLease(m, r, takeover) {
			t.Error("a stall between a grant and the first work is taken for a refusal")
		}
	}
}

// c0 is killed, and its successor overstays a fixed lease.
func TestTitleBlamesNoFaultOfAnotherReplica(t *testing.T) {
	r := guessedRun(works(1, 1000*ms, 4000*ms), works(2, 3000*ms, 5000*ms))
	r.Scenario.Probe = &script.Probe{Point: script.Point{Step: Leader}, Fault: fault.Fault{Effect: fault.Crash}}
	if got := (Workload{}).Title(r, verdict.Symptom{Kind: verdict.StaleHolder, Client: 1}); strings.Contains(got, "crash") {
		t.Errorf("got %q", got)
	}
}

// A standby that counts the lease wrongly shows that in any takeover, whichever fault has stopped the leader.
func TestEarlyTakeoverIsNotBlamedOnTheLeadersFault(t *testing.T) {
	early := verdict.Symptom{Kind: verdict.Overwrite, Client: 1, At: 3000 * ms}
	for effect, want := range map[fault.Effect]string{
		fault.KillMain: atTakeover, fault.Partition: atTakeover, fault.ClockJump: workload.ClockReading,
	} {
		r := overwrittenRun(effect, time.Second)
		got, title := (Workload{}).Trace(r, early).Request, (Workload{}).Title(r, early)
		if got != want || strings.HasPrefix(title, "A standby") != (want == atTakeover) {
			t.Errorf("%s: %q arose at %q, want %q", effect, title, got, want)
		}
	}
	if title := (Workload{}).Title(overwrittenRun(fault.Partition, 0), early); strings.Contains(title, "takes over") {
		t.Errorf("a standby that only deletes the record has the title %q", title)
	}
}

// overwrittenRun returns a run in which the effect hits c0, and c1 writes the lock's record at 3s, with the given ttl.
func overwrittenRun(effect fault.Effect, ttl time.Duration) *executor.Result {
	claim := history.Event{At: int64(3000 * ms), Op: history.OpClaim, Phase: history.OK, Client: 1}
	claim.TTL = ttl
	r := guessedRun(works(0, 1000*ms, 2000*ms), history.Events{claim}, works(1, 3100*ms, 4000*ms))
	r.Scenario.Probe = &script.Probe{Point: script.Point{Step: Leader}, Fault: fault.Fault{Effect: effect}}
	return r
}
