package safety

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

var retentionRules = []timeline.Rule{
	{Property: verdict.LeaseKept, Check: leaseRetained},
	{Property: verdict.LeaseKept, Check: leaseAsDeclared},
	{Property: verdict.Recovery, Check: grantReplicated},
}

// leaseRetained checks that a lease is valid when it is granted, and is not lost without a reason.
func leaseRetained(p *timeline.Pass) {
	for _, h := range p.AllHolds() {
		if h.Grant.ID == 0 {
			continue
		}
		switch at, lost := p.LostAt(h); {
		case h.EndOp == history.OpExpire && h.Known == h.Acquire.To:
			checkExpiredGrant(p, h)
		case lost:
			checkLoss(p, h, at)
		default:
			p.Tally.Count(index.NotExempt)
		}
	}
}

func checkExpiredGrant(p *timeline.Pass, h *index.Hold) {
	// An attempt may take several requests, and its lease counts from the first.
	last := p.LastRequest(h.Client, h.From).Time()
	asked := max(h.Acquire.From, min(last, p.NextRequest(h.Client, last-p.Lease)))
	blocked := slices.ContainsFunc(p.Faults, func(f timeline.Fault) bool { return p.Blocked(h, f) })
	heldUp := blocked || len(faultsOf(p, h, h.From)) > 0 || p.Stalled(asked, h.From, limits.LongStall(p.TTL))
	if p.Exempts(heldUp, index.ExemptDisturbed) {
		return
	}
	s := verdict.Symptom{Kind: verdict.ExpiredGrant, Note: "already expired", Lock: h.Lock, Client: h.Client, At: h.From}
	s.Timing = true // the client may have been held up between reading its clock and sending its request
	p.Report(s, []int{h.Began, h.Ended},
		"waited for %s, and was granted a lease that had already expired", index.Text(h.From-h.Acquire.From))
}

// checkLoss checks a lease whose holder learned at a time that it was lost. After brief faults or a jump of its
// clock that is a warning. If those began only with the release, its first request may have freed the lock.
func checkLoss(p *timeline.Pass, h *index.Hold, at time.Duration) {
	faults := faultsOf(p, h, at+p.RequestTimeout) // a query that fails is dated at its start
	explains := func(f timeline.Fault) bool {
		duringRelease := h.EndOp == history.OpRelease && f.Overlaps(h.To, at) && f.From >= h.To
		return !p.IsBrief(f) && f.Impact() != fault.Skews || duringRelease
	}
	s := verdict.Symptom{Lock: h.Lock, Client: h.Client, At: at}
	switch {
	case p.Exempts(mayHaveEnded(p, h, at), index.ExemptMayHaveExpired):
	case p.Exempts(slices.ContainsFunc(faults, explains), index.ExemptDisturbed):
	case p.Exempts(p.Stalled(at-p.Period, at, limits.LongStall(p.TTL)), index.ExemptStalled):
	case len(faults) > 0:
		s.Kind, s.Note, s.Grade = verdict.LeaseDropped, "lost after a brief fault", verdict.GradeWarning
		p.Report(s, []int{h.Began, h.Ended}, "lost the lock to a fault that left time to renew it")
	default:
		s.Kind, s.Note = verdict.LeaseLost, "lost, though undisturbed"
		p.Report(s, []int{h.Began, h.Ended},
			"lost the lock %s after its grant, though no fault had hit it since", index.Text(at-h.Acquire.To))
	}
}

// faultsOf returns the faults that hit the holder of h between its acquire and a time.
func faultsOf(p *timeline.Pass, h *index.Hold, until time.Duration) []timeline.Fault {
	return slices.DeleteFunc(slices.Clone(p.Faults), func(f timeline.Fault) bool {
		return !f.Hits(h.Client) || !p.WithRecovery(f).Overlaps(h.Acquire.From, until)
	})
}

// leaseAsDeclared checks that the lease of a crashed holder lasts as long as declared. A renewed one may belong
// to a session, and so be half over when it is granted. After other faults, an early grant says nothing
// about the length of the lease, and it harms no holder.
func leaseAsDeclared(p *timeline.Pass) {
	least := map[history.LeaseKind]time.Duration{
		history.Fixed:   limits.ShortestFixedLease(p.TTL),
		history.Renewed: limits.ShortestRenewedLease(p.TTL),
	}[p.Contract.Lease]
	for _, h := range p.AllHolds() {
		if h.EndOp != history.OpCrash || least == 0 {
			continue
		}
		start := p.LeaseStart(h)
		next := p.Takeover(h, h.To, start+least)
		if next == nil {
			p.Tally.Count(index.NotExempt)
			continue
		}
		disturbed := slices.ContainsFunc(p.Faults, func(f timeline.Fault) bool { return f.Effect != fault.Crash && f.From <= next.From })
		if !p.Exempts(disturbed || p.Stalled(start-p.TTL, h.To, limits.LongStall(p.TTL)), index.ExemptDisturbed) {
			s := verdict.Symptom{Kind: verdict.ShortLease, Note: "within the declared lease", Lock: h.Lock, Client: next.Client, At: next.From}
			p.Report(s, []int{h.Began, h.Ended, next.Began},
				"was granted the lock %s after c%d, which had crashed, though the declared lease lasts %s",
				index.Text(next.From-h.Acquire.To), h.Client, index.Text(p.TTL))
		}
	}
}

// grantReplicated checks the promise Replicated. While writes are being lost, the replica receives none.
func grantReplicated(p *timeline.Pass) {
	if !p.Promises.Replicated {
		return
	}
	for _, f := range p.Faults {
		if f.Effect != fault.LostWrite {
			continue
		}
		p.Tally.Count(index.NotExempt)
		for _, h := range p.AllHolds() {
			if f.From <= h.Acquire.From && h.Acquire.To < f.To {
				s := verdict.Symptom{Kind: verdict.Unreplicated, Note: "no replica has it", Lock: h.Lock, Client: h.Client, At: h.From, Timing: true}
				p.Report(s, []int{h.Began}, "was granted the lock while the replica received no writes")
			}
		}
	}
}
