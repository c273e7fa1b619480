package harness

import (
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/wire"
)

func TestProbeTimeoutsExplainOnlyTimingSymptoms(t *testing.T) {
	const at = 10 * time.Second
	unanswered := func(change func(*wire.Request)) wire.Request {
		q := wire.Request{Client: observer, Op: "Get", Sent: at - time.Second, Delivered: at - time.Second}
		change(&q)
		return q
	}
	plain := unanswered(func(*wire.Request) {})
	ofVictim := unanswered(func(q *wire.Request) { q.Client = victim })
	for name, c := range map[string]struct {
		kind                   SymptomKind
		request                wire.Request
		library, stalled, want bool
	}{
		"store timed out":          {kind: Stuck, request: plain, want: true},
		"answered in time":         {kind: Stuck, request: unanswered(func(q *wire.Request) { q.Answered = q.Sent + 1 }), stalled: true},
		"hit by the fault":         {kind: Stuck, request: unanswered(func(q *wire.Request) { q.Fault = fault.TargetedLoseReply }), stalled: true},
		"during the fault":         {kind: Stuck, request: unanswered(func(q *wire.Request) { q.Sent = at - 2*time.Second }), stalled: true},
		"before the fault":         {kind: CallFails, request: unanswered(func(q *wire.Request) { q.Sent = at - 3*time.Second }), want: true},
		"watch":                    {kind: Stuck, request: unanswered(func(q *wire.Request) { q.Op = "Wait" }), stalled: true},
		"long ago":                 {kind: Stuck, request: unanswered(func(q *wire.Request) { q.Sent = at / 2 }), stalled: true},
		"still in flight":          {kind: Stuck, request: unanswered(func(q *wire.Request) { q.Sent = at - 1 }), stalled: true},
		"try timed out":            {kind: NotFreed, request: plain, want: true},
		"victim on an idle host":   {kind: NoRecovery, request: ofVictim},
		"victim on a busy host":    {kind: NoRecovery, request: ofVictim, stalled: true, want: true},
		"library blocks":           {kind: Stuck, request: plain, library: true, stalled: true},
		"library fails, idle host": {kind: CallFails, request: plain, library: true},
		"library fails, busy host": {kind: CallFails, request: plain, library: true, stalled: true, want: true},
	} {
		r := &Result{Scenario: scenario.Scenario{TTL: scenario.Duration(time.Second)}.WithDefaults(), Requests: []wire.Request{c.request}}
		r.Params.HealAt = at - 3*time.Second/2
		if c.stalled {
			r.Params.Stalls = []history.Stall{{To: at}}
		}
		check := &probeCheck{Result: r, library: c.library, probe: scenario.Probe{Fault: scenario.Partition}, firedAt: at - 2*time.Second}
		if got := check.timedOut(Symptom{Kind: c.kind, Timing: true, At: at}); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestExpiredGrantNeedsUndisturbedAcquire(t *testing.T) {
	const invoked, granted, healed = time.Second, 3 * time.Second, 3 * time.Second
	for name, c := range map[string]struct {
		fault           scenario.ProbeFault
		client          int
		firedAt, sentAt time.Duration // sentAt is of the acquire's last request
		crashed, want   bool
	}{
		"undisturbed":                   {client: contender, sentAt: granted, want: true},
		"fault of another client":       {fault: scenario.DelayRequest, client: contender, firedAt: 1, sentAt: granted, want: true},
		"blocked until the fault's end": {fault: scenario.DelayRequest, client: contender, firedAt: 1, sentAt: invoked},
		"first call of a process":       {client: victim, sentAt: granted, crashed: true},
		"clock jumps afterwards":        {fault: scenario.ClockAhead, client: victim, firedAt: granted + 1, sentAt: granted},
		"query fails afterwards":        {fault: scenario.ErrorReply, client: victim, firedAt: granted + 1, sentAt: granted},
		"another client's clock":        {fault: scenario.ClockAhead, client: contender, firedAt: granted + 1, sentAt: granted, want: true},
	} {
		r := &Result{Scenario: scenario.Scenario{Backend: scenario.BackendSim, TTL: scenario.Duration(time.Second)}.WithDefaults(), Outcome: &Outcome{}}
		r.Params.HealAt, r.Params.End = healed, 2*granted
		r.Requests = []wire.Request{{Client: c.client, Sent: c.sentAt, Answered: granted}}
		if c.crashed {
			r.History = history.Events{{Client: c.client, Op: history.OpCrash, Phase: history.Info}}
		}
		r.History = append(r.History,
			history.Event{At: int64(invoked), Client: c.client, Op: history.OpAcquire, Phase: history.Invoke},
			history.Event{At: int64(granted), Client: c.client, Op: history.OpAcquire, Phase: history.OK, Grant: 1},
			history.Event{At: int64(granted), Client: c.client, Op: history.OpExpire, Phase: history.Info, Grant: 1})
		check := &probeCheck{Result: r, probe: scenario.Probe{Fault: c.fault}, firedAt: c.firedAt, holds: holdsOf(r.History, r.Params.End)}
		check.checkUndisturbed()
		if got := r.Outcome.Symptoms; c.want != (len(got) == 1 && got[0].Kind == ExpiredGrant) {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}
