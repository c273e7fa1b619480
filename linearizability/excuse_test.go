package linearizability

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// genProbe returns a short probe of a lock that may do anything, in the syntax of probeHistory.
func genProbe(t *rapid.T) string {
	script := oneOf(t, "fixed", "renewed", "renewed session", "renewed tied", "renewed permanent") +
		oneOf(t, "", " signal") + oneOf(t, "", " deadline") + ";" + oneOf(t, "", "", " SharedByThreads", " Tokens", " Holders=2")
	now := 0
	step := func() int {
		return rapid.SampledFrom([]int{1, 5, 100, 300, 400, 950, 1600, 6000, 16000}).Draw(t, "step")
	}
	span := func() string { return fmt.Sprintf(" %d-%d", now, now+step()) }
	for range rapid.IntRange(1, 4).Draw(t, "acquires") {
		client, took := oneOf(t, " c0", " c1", " c2"), step()
		if rapid.Bool().Draw(t, "fault") {
			script += "; " + oneOf(t, "cut!", "delay!", "pause!", "skew!", "outage!", "store-clock!") + oneOf(t, " c0", " c1") + span()
		}
		outcome := oneOf(t, "", "", "", " shared", " fail Held Try", " info")
		script += fmt.Sprintf("; acquire%s %d-%d%s", client, now, now+took, outcome)
		now += took + step()
		if outcome != "" && outcome != " shared" {
			continue
		}
		switch end := oneOf(t, "", "release", "release", "renew", "lost", "expire", "ask"); end {
		case "release", "renew":
			script += "; " + end + client + span() + oneOf(t, "", "", " fail", " info")
		case "ask":
			script += fmt.Sprintf("; ask%s %d Value=1", client, now)
		case "lost", "expire":
			script += fmt.Sprintf("; %s%s %d", end, client, now)
		}
		now = max(0, now-step())
	}
	return script + oneOf(t, "", fmt.Sprintf("; acquire c3 %d-; End=%d", now, now+100_000))
}

func hasSymptom(v verdict.Verdict, matches func(verdict.Symptom) bool) bool {
	return slices.ContainsFunc(v.Symptoms, matches)
}

// Without a declaration every violation stays one, except that the declaration was false.
func TestDeclaringLessDoesNotPay(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		script := genProbe(t)
		p, h := probeHistory(script)
		full := Check(context.Background(), p, h)
		if !hasSymptom(full, func(s verdict.Symptom) bool { return s.Violates() && s.Kind != verdict.ShortLease }) {
			return
		}
		for _, less := range []history.Contract{{}, {Lease: p.Contract.Lease}, {SharedByThreads: p.Contract.SharedByThreads}} {
			p.Contract = less
			if v := Check(context.Background(), p, h); v.Verdict != verdict.Violation {
				t.Fatalf("%s\nviolates: %s\nbut not with %v", script, full.Symptoms[0].Detail, less)
			}
		}
	})
}

// An adapter that hides the deadline, the loss signal or the answers of its lock still has its two holders. They
// are a violation, or a limitation that names what the lock lacks, and that goes with the declaration.
func TestExposingLessDoesNotPay(t *testing.T) {
	twoHolders := func(s verdict.Symptom) bool { return s.Violates() && s.Kind == verdict.TwoHolders }
	rapid.Check(t, func(t *rapid.T) {
		script := genProbe(t)
		p, h := probeHistory(script)
		if !hasSymptom(Check(context.Background(), p, h), twoHolders) {
			return
		}
		hides := func(op history.Op) bool {
			hidden := rapid.Bool().Draw(t, "hides "+op.String())
			h = slices.DeleteFunc(h, func(e history.Event) bool { return hidden && e.Op == op })
			return hidden
		}
		hides(history.OpAsk)
		p.Profile.Deadline = !hides(history.OpExpire) && p.Profile.Deadline
		p.Profile.LossSignal = !hides(history.OpLost) && p.Profile.LossSignal
		v := Check(context.Background(), p, h)
		if !hasSymptom(v, twoHolders) && !hasSymptom(v, func(s verdict.Symptom) bool { return s.Grade == verdict.GradeLimitation && s.Lacks != "" }) {
			t.Fatalf("%s\nhas no overlap with %+v", script, *p.Profile)
		}
		p.Contract = history.Contract{}
		if !hasSymptom(Check(context.Background(), p, h), twoHolders) {
			t.Fatalf("%s\nis excused without a declaration, with %+v", script, *p.Profile)
		}
	})
}

// A fault that begins after a violation has shown, by more than the time of one request, does not remove it.
func TestLaterFaultKeepsViolation(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		script := genProbe(t)
		p, h := probeHistory(script)
		for _, s := range Check(context.Background(), p, h).Symptoms {
			if !s.Violates() {
				continue
			}
			from := (s.At+p.RequestTimeout)/time.Millisecond + time.Duration(rapid.SampledFrom([]int{1, 500, 20_000}).Draw(t, "after"))
			fault := fmt.Sprintf("; %s %s %d-%s", oneOf(t, "cut!", "delay!", "pause!", "skew!", "outage!", "store-clock!"),
				oneOf(t, "c0", "c1", "c2", "c3"), from, oneOf(t, "", fmt.Sprint(int(from)+1), fmt.Sprint(int(from)+5000)))
			q, longer := probeHistory(script + fault)
			q.End = max(q.End, time.Duration(longer[len(longer)-1].At))
			// The fault makes the run longer, which by itself may show that a waiter has stopped asking.
			// So compare two runs of the same length.
			without := p
			without.End = q.End
			alike := func(o verdict.Symptom) bool { return o.Violates() && o.Kind == s.Kind }
			shown := hasSymptom(Check(context.Background(), without, h), func(o verdict.Symptom) bool { return alike(o) && o.At <= s.At })
			if shown && !hasSymptom(Check(context.Background(), q, longer), alike) {
				t.Fatalf("%s\nviolates: %s\nbut not with%s", script, s.Detail, fault[1:])
			}
		}
	})
}
