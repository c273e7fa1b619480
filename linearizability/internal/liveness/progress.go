package liveness

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

var progressRules = []timeline.Rule{
	{Property: verdict.Progress, Check: waiterGranted},
	{Property: verdict.Progress, Check: workResumes},
	{Property: verdict.NoSpuriousRefusal, Check: releaseFrees},
	{Property: verdict.HandOff, Check: waiterWakes},
}

// A demand is the time in which a client keeps asking for a lock: one blocking acquire, or a run of
// acquires of which each repeats one that has just failed.
type demand struct {
	index.Span
	first, last *index.Call
	lastError   string
}

func demands(p *timeline.Pass) (all []*demand) {
	type key struct {
		client int
		lock   string
	}
	latest, soon := map[key]*demand{}, p.PollEvery+p.Release
	for _, k := range p.Calls {
		if k.Op != history.OpAcquire {
			continue
		}
		d := latest[key{k.Client, k.Lock}]
		retries := d != nil && mayRetry(d.last) && k.From >= d.last.To
		if !retries || k.From-d.last.To-p.Params.Stalled(d.last.To, k.From) >= soon {
			d = &demand{Span: k.Span, first: k}
			all, latest[key{k.Client, k.Lock}] = append(all, d), d
		}
		d.last, d.To = k, min(k.To, k.Canceled, p.End)
		switch {
		case k.Try && !k.Returned(): // whether it returns is checked by callReturns
			d.To = k.From
		case k.Waits() && mayRetry(k) && p.End-k.To < soon:
			d.To = p.End
		}
		if k.Failed() && k.Canceled == index.Never {
			d.lastError = k.Result.Detail
		}
	}
	return slices.DeleteFunc(all, func(d *demand) bool { return d.last.Try && d.From == d.last.From })
}

func mayRetry(k *index.Call) bool {
	return k.Returned() && !k.Succeeded() && k.Canceled == index.Never
}

// waiterGranted checks that a client which keeps asking is granted a lock that nobody holds, once the faults
// have healed. After brief faults it should not even have to wait for an expiry.
func waiterGranted(p *timeline.Pass) {
	for _, d := range demands(p) {
		if !checkStuck(p, d) {
			checkBlocked(p, d)
		}
	}
}

// checkStuck applies the liveness timeout to a demand, and reports whether that was exceeded.
func checkStuck(p *timeline.Pass, d *demand) bool {
	k := d.last
	for _, at := range slices.Concat(p.TimesToCheck(d.Span), passedAt(p, d)) {
		free, isFree := freeSince(p, k.Lock, at)
		if p.Exempts(!isFree, index.ExemptMayBeHeld) {
			continue
		}
		if late, ok := p.Overdue(k.Client, index.Span{From: max(d.From, free), To: at}, p.LivenessTimeout); ok {
			s := verdict.Symptom{Kind: verdict.Stuck, Note: "nobody holds it: stuck", Lock: k.Lock, Client: k.Client, At: late.To}
			if p.Contract.Lease == history.Permanent && leftBehind(p, k.Lock, late.To) {
				s.Grade, s.Lacks = verdict.GradeLimitation, "an expiry"
			}
			p.Report(s, []int{d.first.Began, k.Began, p.LastGrant(k.Lock, late.To)},
				"was not granted the lock within %s, though nobody held it%s", late.Text(), index.DetailSuffix(d.lastError))
			return true
		}
	}
	return false
}

// passedAt returns when the successful acquires began late in a demand. Their holds must not hide for how long
// the lock was stuck until then.
func passedAt(p *timeline.Pass, d *demand) (times []time.Duration) {
	for _, h := range p.HoldsOf(d.last.Lock) {
		if at := h.Acquire.From; d.From+p.LivenessTimeout(limits.NoFault) < at && at < d.To {
			times = append(times, at)
		}
	}
	return times
}

func checkBlocked(p *timeline.Pass, d *demand) {
	released, since := releasedSince(p, d.last.Lock, d.To)
	if from := max(d.From, since); released == despiteBriefFaults && p.Exceeds(from, d.To, p.Unblock) {
		s := verdict.Symptom{Kind: verdict.Blocked, Note: "had to wait, though nobody held it", Lock: d.last.Lock, Client: d.last.Client, At: d.To}
		s.Grade = verdict.GradeWarning
		p.Report(s, []int{d.first.Began, d.last.Began, p.LastGrant(d.last.Lock, d.To)},
			"waited for %s after a brief fault, though nobody held the lock", index.Text(d.To-from))
	}
}

// leftBehind reports whether a fault before a time has kept a client from releasing a lock, or from learning that it had it.
func leftBehind(p *timeline.Pass, lock string, at time.Duration) bool {
	return slices.ContainsFunc(p.Faults, func(f timeline.Fault) bool {
		unreleased := func(h *index.Hold) bool {
			released := h.Grant.Release.Succeeded() || h.Grant.LastSuccess(history.OpRepeat, at) != nil
			return f.Hits(h.Client) && h.Acquire.From <= p.WithRecovery(f).To && !released
		}
		inDoubt := func(k *index.Call) bool {
			hit := f.Hits(k.Client) && f.Overlaps(k.From, k.To)
			return hit && k.Op == history.OpAcquire && k.Lock == lock
		}
		return f.From <= at && (slices.ContainsFunc(p.HoldsOf(lock), unreleased) || slices.ContainsFunc(p.Calls, inDoubt))
	})
}

// workResumes checks that some replica works, whenever no fault keeps it from that. A crash is no such fault.
func workResumes(p *timeline.Pass) {
	if !p.IsApplication() {
		return
	}
	last, lastWork := time.Duration(0), min(0, len(p.Index.Events)-1) // at first, the start of the history
	if len(p.Index.Events) > 0 {
		last = p.Index.Events[0].Time() // no replica runs during the set-up
	}
	check := func(next time.Duration) {
		for _, at := range p.TimesToCheck(index.Span{From: last, To: next}) {
			for _, f := range p.Faults {
				if f.From <= at {
					last = max(last, min(f.To, at))
				}
			}
			if p.Exceeds(last, at, limits.WorkLimit(*p.Profile, p.TTL)) {
				idle := humanize.Duration(at - last)
				s := verdict.Symptom{Kind: verdict.Stuck, Note: "nobody works for " + idle, Client: 1, At: at}
				p.Report(s, []int{lastWork, p.LastEvent(0, at, history.OpStart, history.OpExit), p.LastEvent(1, at, history.OpStart, history.OpExit)},
					"did not work for %s without a fault, nor did any other replica", idle)
			}
		}
		last = next
	}
	advances := p.Profile.Work.Progress()
	for i, e := range p.Index.Events {
		if advances(e) {
			check(e.Time())
			lastWork = i
		}
	}
	check(p.End)
}

// releaseFrees checks that a try is not refused long after a release. A fair lock may refuse it for a waiter.
func releaseFrees(p *timeline.Pass) {
	for _, k := range p.Calls {
		if k.Try && k.Succeeded() {
			p.Tally.Count(index.NotExempt)
		}
		if !k.Try || !k.Refused() {
			continue
		}
		released, since := releasedSince(p, k.Lock, k.From)
		if released != cleanly || p.Exempts(contested(p, k, since), index.ExemptMayBeHeld) {
			continue
		}
		if p.Exceeds(since, k.From, p.Release) {
			s := verdict.Symptom{Kind: verdict.NotFreed, Note: "refused: still held", Lock: k.Lock, Client: k.Client, At: k.To}
			p.Report(s, []int{k.Ended, p.LastGrant(k.Lock, k.From)},
				"was refused %s after the last holder had released the lock", index.Text(k.From-since))
		}
	}
}

// contested reports whether another client has asked for the lock between a time and the end of a try.
func contested(p *timeline.Pass, try *index.Call, from time.Duration) bool {
	return slices.ContainsFunc(p.Calls, func(k *index.Call) bool {
		ofRival := k.Op == history.OpAcquire && k.Lock == try.Lock && k.Client != try.Client
		over := k.Try && k.Refused() && k.To <= try.From
		return ofRival && !over && k.Overlaps(from, try.To)
	})
}

// waiterWakes checks that a waiter notices a release about as soon as it did when it was measured. Only
// another client's try proves that the lock was free, since a release can fail without saying so.
func waiterWakes(p *timeline.Pass) {
	for _, try := range p.Calls {
		if !try.Try || !try.Succeeded() {
			continue
		}
		i := slices.IndexFunc(p.Calls, func(k *index.Call) bool {
			throughout := k.From < try.From && min(k.To, k.Canceled) >= try.To
			return throughout && k.Waits() && k.Lock == try.Lock
		})
		if i < 0 || p.Calls[i].Client == try.Client {
			continue
		}
		waiter := p.Calls[i]
		released, since := releasedSince(p, try.Lock, try.From)
		since = max(since, waiter.From)
		if released == cleanly && p.Exceeds(since, try.From, p.WakeUp) {
			s := verdict.Symptom{Kind: verdict.MissedRelease, Note: "the lock was free: still waiting", Lock: try.Lock, Client: waiter.Client, At: try.To}
			p.Report(s, []int{waiter.Began, try.Ended, p.LastGrant(try.Lock, try.From)},
				"still waited %s after the lock was released; the usual hand-off takes %s",
				index.Text(try.From-since), index.Text(p.Profile.HandOff.D()))
		}
	}
}
