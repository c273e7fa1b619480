package linearizability

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/oracle"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// recording builds a history of one lock. Times are in seconds.
type recording struct{ h history.Events }

func (l *recording) add(at float64, e history.Event, op history.Op, phase history.Phase) *history.Event {
	l.h = append(l.h, history.Event{At: int64(at * 1e9), Client: e.Client, Process: e.Process, Grant: e.Grant, Mode: e.Mode, Lock: "a", Op: op, Phase: phase})
	return &l.h[len(l.h)-1]
}

func (l *recording) invoke(client int, at float64) history.Event {
	return *l.add(at, history.Event{Client: client, Process: len(l.h)}, history.OpAcquire, history.Invoke)
}

func (l *recording) grant(client int, from, to float64, token uint64) history.Event {
	e := l.add(to, l.invoke(client, from), history.OpAcquire, history.OK)
	e.Grant, e.Token, e.Requests = int64(len(l.h)), token, 1
	return *e
}

func (l *recording) call(g history.Event, op history.Op, at float64, outcome history.Phase) {
	l.add(at, g, op, history.Invoke)
	l.add(at+0.1, g, op, outcome)
}

// use acquires the lock and releases it half a second later.
func (l *recording) use(client int, at float64, token uint64) {
	l.call(l.grant(client, at, at+0.1, token), history.OpRelease, at+0.5, history.OK)
}

func (l *recording) cancel(client int, at float64) {
	l.add(at+1, l.invoke(client, at), history.OpAcquire, history.Info)
}

func (l *recording) tamper(at float64) { l.add(at, history.Event{}, history.OpTamper, history.Info) }

func (l *recording) refuse(client int, at float64) {
	l.add(at+0.1, l.invoke(client, at), history.OpAcquire, history.Fail).Held = true
}

// steal grants the lock to c0, and a second later to c1.
func (l *recording) steal(at float64) {
	l.grant(0, at, at+0.1, 0)
	l.grant(1, at+1, at+1.1, 0)
}

// boundCase is a history in which a property is violated or, if exempt is set, exempt for that reason.
type boundCase struct {
	name, header, property, exempt string
	events                         func(*recording)
}

func (c boundCase) history(t *testing.T) (history.Params, history.Events) {
	t.Helper()
	var p history.Params
	if err := p.UnmarshalJSON([]byte(`{"ttl":"10s",` + c.header + `}`)); err != nil {
		t.Fatal(err)
	}
	var l recording
	c.events(&l)
	slices.SortStableFunc(l.h, func(a, b history.Event) int { return time.Unix(0, a.At).Compare(time.Unix(0, b.At)) })
	return p, l.h
}

const (
	bareHeader   = `"promises":{}`
	fencedHeader = `"promises":{"shortest_lease":"9s","fenced_only":true}`
	strictHeader = `"end":"200s","liveness_ttls":2,"promises":{"shortest_lease":"9s","shortest_hold":"9s","release":"held","no_retake":true,
		"tokens":true},"oracle":{"grants_free":true,"exact":true,"call_limit":"5s","wait_grants":1,"hand_off":"1s","fair_after":"1s"}`
)

var boundCases = []boundCase{
	{"second grant is the last event", bareHeader, verdict.MutualExclusion, "", func(l *recording) { l.steal(1) }},
	{"all events at time 0", bareHeader, verdict.MutualExclusion, "", func(l *recording) { l.grant(0, 0, 0, 0); l.grant(1, 0, 0, 0) }},
	{"third of two permits is the last event", `"promises":{"holders":2}`, verdict.MutualExclusion, "", func(l *recording) { l.steal(1); l.grant(2, 3, 4, 0) }},
	{"second grant is released at once", bareHeader, verdict.MutualExclusion, "", func(l *recording) {
		l.grant(0, 1, 2, 0)
		l.call(l.grant(1, 3, 4, 0), history.OpRelease, 4, history.OK)
	}},
	{"second grant arrives expired", bareHeader, verdict.MutualExclusion, "may-have-expired", func(l *recording) {
		l.grant(0, 1, 2, 0)
		l.add(4, l.grant(1, 0, 4, 0), history.OpExpire, history.Info)
	}},

	{"steal as a cancel settles", fencedHeader, verdict.LockLinearizability, "unknown-outcome", func(l *recording) { l.cancel(0, 1); l.steal(12) }},
	{"steal after a cancel settled", fencedHeader, verdict.LockLinearizability, "", func(l *recording) { l.cancel(0, 1); l.steal(12.001) }},
	{"steal before a cancel", fencedHeader, verdict.LockLinearizability, "", func(l *recording) { l.steal(1); l.cancel(0, 3) }},

	{"steal after a cancel and a partition", `"disturbed":[{"client":0,"from":"0s","to":"95s"}],` + fencedHeader, verdict.LockLinearizability, "unknown-outcome",
		func(l *recording) { l.cancel(0, 1); l.steal(100) }},
	{"steal of the first grant under unlisted faults", `"heal_at":"200s",` + fencedHeader, verdict.LockLinearizability, "unknown-outcome",
		func(l *recording) { l.cancel(0, 1); l.steal(100) }},
	{"steal of a later grant under unlisted faults", `"heal_at":"200s",` + fencedHeader, verdict.LockLinearizability, "",
		func(l *recording) { l.cancel(0, 1); l.use(0, 5, 0); l.use(2, 7, 0); l.use(2, 70, 0); l.steal(100) }},
	{"steal after a cancel and a renewal", fencedHeader, verdict.LockLinearizability, "", func(l *recording) {
		l.cancel(0, 1)
		l.call(l.grant(0, 8, 9, 0), history.OpRenew, 13, history.OK)
		l.grant(1, 14, 15, 0)
	}},
	{"steal soon after an unknown release", fencedHeader, verdict.LockLinearizability, "own-lease",
		func(l *recording) { l.call(l.grant(0, 1, 2, 0), history.OpRelease, 3, history.Info); l.steal(13) }},
	{"steal long after an unknown release", fencedHeader, verdict.LockLinearizability, "",
		func(l *recording) { l.call(l.grant(0, 1, 2, 0), history.OpRelease, 3, history.Info); l.steal(14) }},
	{"steal long after a cancel that never returns", fencedHeader, verdict.LockLinearizability, "",
		func(l *recording) { l.add(2, l.invoke(0, 1), history.OpGiveUp, history.Info); l.steal(12.001) }},
	{"steal soon after a cancel that never returns", fencedHeader, verdict.LockLinearizability, "unknown-outcome",
		func(l *recording) { l.add(2, l.invoke(0, 1), history.OpGiveUp, history.Info); l.steal(12) }},
	{"steal of the first grant during an open acquire", fencedHeader, verdict.LockLinearizability, "unknown-outcome",
		func(l *recording) { l.invoke(0, 1); l.steal(100) }},
	{"steal of a later grant during an open acquire", fencedHeader, verdict.LockLinearizability, "",
		func(l *recording) { l.invoke(0, 1); l.use(0, 5, 0); l.steal(100) }},
	{"steal of the first grant during an open release", fencedHeader, verdict.LockLinearizability, "own-lease",
		func(l *recording) { l.add(3, l.grant(0, 1, 2, 0), history.OpRelease, history.Invoke); l.steal(100) }},
	{"steal of a later grant during an open release", fencedHeader, verdict.LockLinearizability, "",
		func(l *recording) {
			l.add(3, l.grant(0, 1, 2, 0), history.OpRelease, history.Invoke)
			l.use(0, 5, 0)
			l.steal(100)
		}},
	{"loss long after a cancel", strictHeader, verdict.LeaseRetention, "", func(l *recording) { l.cancel(1, 1); l.add(52, l.grant(0, 50, 51, 1), history.OpLost, history.Info) }},
	{"loss after waiting for another holder", strictHeader, verdict.LeaseRetention, "", func(l *recording) { l.use(1, 2, 1); l.add(5, l.grant(0, 1, 4, 2), history.OpLost, history.Info) }},
	{"loss after another grant", strictHeader, verdict.LeaseRetention, "may-be-held", func(l *recording) { l.use(1, 3, 2); l.add(5, l.grant(0, 1, 2, 1), history.OpLost, history.Info) }},
	{"refusal long after a cancel", strictHeader, oracle.NoSpuriousRefusal, "", func(l *recording) { l.cancel(0, 1); l.use(1, 20, 1); l.refuse(2, 22) }},

	{"token falls before a tamper", strictHeader, verdict.TokenOrder, "", func(l *recording) { l.use(0, 1, 2); l.use(1, 2, 1); l.tamper(3) }},
	{"token falls after a tamper", strictHeader, verdict.TokenOrder, "", func(l *recording) { l.tamper(0); l.use(0, 1, 2); l.use(1, 2, 1) }},
	{"token falls across a tamper", strictHeader, verdict.TokenOrder, "tampered", func(l *recording) { l.use(0, 1, 5); l.tamper(2); l.use(1, 2, 1); l.use(1, 3, 2) }},
	{"token is missing", strictHeader, verdict.TokenOrder, "not-measured", func(l *recording) { l.use(0, 1, 5); l.use(1, 2, 0) }},
	{"refusal of a tampered lock", strictHeader, oracle.NoSpuriousRefusal, "tampered", func(l *recording) { l.tamper(1); l.refuse(0, 2) }},
	{"refusal of a repaired lock", strictHeader, oracle.NoSpuriousRefusal, "", func(l *recording) { l.tamper(1); l.use(1, 2, 1); l.refuse(0, 3) }},
	{"wrong answer before a tamper", strictHeader, oracle.HolderAnswers, "", func(l *recording) { l.grant(1, 1, 2, 7); l.refuse(0, 3); l.tamper(4) }},
	{"expiry of a far holder", `"round_trips":["2s"],"oracle":{"max_round_trip":"1s"}`, oracle.LeaseRenewed, "disturbed",
		func(l *recording) {
			g := l.grant(0, 1, 3, 0)
			l.h[len(l.h)-1].AutoRenew = true
			l.add(11, g, history.OpExpire, history.Info)
		}},
	{"overlap until the limit of recovery", `"end":"20s","lost_writes":["2s"],"oracle":{"recovery":"10s"}`, oracle.Recovery, "tampered",
		func(l *recording) {
			l.call(l.grant(0, 1, 1.1, 0), history.OpRelease, 12, history.OK)
			l.grant(1, 11.9, 12, 0)
		}},
	{"overlap past the limit of recovery", `"end":"20s","lost_writes":["2s"],"oracle":{"recovery":"10s"}`, oracle.Recovery, "",
		func(l *recording) {
			l.call(l.grant(0, 1, 1.1, 0), history.OpRelease, 12.001, history.OK)
			l.grant(1, 11.9, 12, 0)
		}},
	{"data changes after a tamper", strictHeader, verdict.DataKept, "", func(l *recording) {
		l.tamper(0)
		l.use(0, 1, 1)
		l.add(4, l.grant(0, 2, 3, 2), history.OpLoad, history.OK).Value = 1
		l.add(22, l.grant(1, 20, 21, 3), history.OpLoad, history.OK).Value = 2
	}},

	{"stall ends with a crash", strictHeader, verdict.Progress, "", func(l *recording) { l.add(50, l.invoke(0, 1), history.OpCrash, history.Info) }},
	{"stall ends with a grant to another", strictHeader, verdict.Progress, "", func(l *recording) { l.use(1, 50, 1); l.grant(0, 1, 52, 2) }},
	{"starved waiter crashes", strictHeader, oracle.Starvation, "", func(l *recording) {
		l.use(1, 2, 1)
		l.use(1, 3, 2)
		l.add(5, l.invoke(0, 1), history.OpCrash, history.Info)
	}},
	{"overdue release crashes", strictHeader, oracle.CallReturns, "", func(l *recording) {
		l.add(9, *l.add(3, l.grant(0, 1, 2, 1), history.OpRelease, history.Invoke), history.OpCrash, history.Info)
	}},
	{"waiter is never handed the lock", strictHeader, oracle.HandOff, "", func(l *recording) { l.invoke(0, 190) }},
	{"passed waiter is never served", strictHeader, oracle.Fairness, "", func(l *recording) { l.invoke(0, 50); l.use(1, 50, 1); l.use(1, 55, 2) }},
	{"slow hand-off long after a reader", strictHeader, oracle.HandOff, "", func(l *recording) {
		l.use(1, 1, 1)
		l.h[0].Mode, l.h[1].Mode = history.Shared, history.Shared
		l.grant(0, 50, 55, 2)
	}},
}

// A call in doubt settles only once its client has run for a ttl, so a stall may explain a much later effect.
func TestStallDelaysSettling(t *testing.T) {
	c := boundCase{header: `"stalls":[{"from":"3s","to":"95s"}],` + fencedHeader, events: func(l *recording) { l.cancel(0, 1); l.steal(100) }}
	p, h := c.history(t)
	if got := resultOf(Check(t.Context(), p, h), verdict.LockLinearizability); got.Verdict != verdict.Unknown {
		t.Errorf("got %+v, want unknown", got)
	}
}

func TestExemptionBounds(t *testing.T) {
	for _, c := range boundCases {
		t.Run(c.name, func(t *testing.T) {
			p, h := c.history(t)
			v := Check(t.Context(), p, h)
			got, _ := v.Property(c.property)
			if (got.Verdict == verdict.Violation) != (c.exempt == "") || c.exempt != "" && got.Exempted[c.exempt] != 1 {
				t.Errorf("got %+v, want a violation or one exemption %q", got, c.exempt)
			}
		})
	}
}

func TestVerdictNeedsSafetyEvidence(t *testing.T) {
	for want, cases := range map[verdict.Status][]boundCase{
		verdict.Unknown: {
			{name: "no events", header: `"promises":{"tokens":true}`, events: func(*recording) {}},
			{name: "only failed acquires", header: `"clients":2`, events: func(l *recording) { l.refuse(0, 1); l.refuse(1, 2) }},
			{name: "one grant", header: strictHeader, events: func(l *recording) { l.use(0, 1, 1) }},
			{name: "no contention", header: bareHeader, events: func(l *recording) { l.use(0, 1, 0); l.use(1, 2, 0) }},
			{name: "no contention for a plain lease", header: `"clients":2`, events: func(l *recording) { l.use(0, 1, 0); l.use(1, 2, 0) }},
			{name: "only one token", header: `"promises":{"tokens":true,"fenced_only":true}`, events: func(l *recording) { l.grant(2, 0, 1, 7); l.steal(2) }},
			{name: "permits left", header: `"promises":{"holders":2}`, events: func(l *recording) { l.steal(1) }},
			{name: "only exempt leases", header: fencedHeader, events: func(l *recording) { l.cancel(0, 1); l.grant(0, 3, 4, 0); l.refuse(1, 5) }},
		},
		verdict.OK: {
			{name: "refused contender", header: bareHeader, events: func(l *recording) { l.grant(0, 3, 4, 0); l.refuse(1, 5) }},
			{name: "lease defended", header: fencedHeader, events: func(l *recording) { l.grant(0, 3, 4, 0); l.refuse(1, 5) }},
			{name: "no permit left", header: `"promises":{"holders":2}`, events: func(l *recording) { l.steal(1); l.refuse(2, 5) }},
		},
	} {
		for _, c := range cases {
			p, h := c.history(t)
			if v := Check(t.Context(), p, h); v.Verdict != want || (v.Vacuous != "") != (want == verdict.Unknown) {
				t.Errorf("%s: %v (%q), want %v", c.name, v.Verdict, v.Vacuous, want)
			}
		}
	}
}

func TestEvidenceIsDocumented(t *testing.T) {
	page, err := os.ReadFile("../docs/reference/evidence.md")
	if err != nil {
		t.Fatal(err)
	}
	checked, exempt, _ := strings.Cut(string(page), "## What is exempt")
	var reasons []string
	seen := map[string]bool{}
	for _, row := range strings.Split(exempt, "\n| `")[1:] {
		reason, _, _ := strings.Cut(row, "`")
		reasons = append(reasons, reason)
	}
	var all index.Tally
	for why := range all {
		all[why] = 1
	}
	if diff := cmp.Diff(slices.Sorted(maps.Keys(all.Evidence().Exempted)), slices.Sorted(slices.Values(reasons))); diff != "" {
		t.Error(diff)
	}
	check := func(params history.Params, h history.Events) {
		for _, p := range Check(t.Context(), params, h).Properties {
			name := "`" + p.Name + "`"
			if p.Basis != verdict.Oracle && !strings.Contains(checked, name) || p.Verdict == verdict.OK && p.Checked == 0 {
				t.Errorf("%s has no documented unit, or is ok without evidence", name)
			}
			for reason := range p.Exempted {
				seen[reason] = true
			}
		}
	}
	for _, file := range testdataFiles(t, "*") {
		check(readTestdata(t, file))
	}
	for _, c := range boundCases {
		check(c.history(t))
	}
	if len(seen) != len(reasons) {
		t.Errorf("the known histories have only these exemptions: %v", seen)
	}
	rapid.Check(t, func(t *rapid.T) {
		p, h := genRetakes(t, 30)
		p.NoticeSlack, p.LivenessTTLs, p.Lateness = time.Second, 1, time.Second
		p, _ = genPromises(t, p)
		check(p, addOtherOps(t, h))
	})
}

func TestEvidenceText(t *testing.T) {
	one := verdict.Evidence{Checked: 1, Exempted: map[string]int{"stalled": 2}}
	sum := one.Plus(verdict.Evidence{Checked: 3, Exempted: map[string]int{"stalled": 1, "disturbed": 1}})
	for want, e := range map[string]verdict.Evidence{
		"checked 1; exempted 2 stalled":              one,
		"checked 4; exempted 1 disturbed, 3 stalled": sum,
		"checked 0": {},
	} {
		if e.Counts() != want {
			t.Errorf("got %q, want %q", e.Counts(), want)
		}
	}
}
