package linearizability

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// exclusion checks that no more clients believe in a lock than it allows. It tells the overlaps that no
// lock without a deadline can avoid from those that are bugs.
func (c *probeCheck) exclusion() {
	stale := map[*grant]bool{}
	var believers []tenure
	for _, h := range c.holds {
		believers = slices.DeleteFunc(believers, func(b tenure) bool { return b.lock != h.lock || b.to <= h.from })
		rivals := slices.DeleteFunc(slices.Clone(believers), func(b tenure) bool { return !c.conflicts(b, h) })
		believers = append(believers, h)
		if !c.full(rivals) || c.Promises.FencedOnly { // conflicts has noted threads that share a lease
			continue
		}
		first := rivals[0]
		c.tokensFence(first, h)
		rivals = slices.DeleteFunc(rivals, func(b tenure) bool {
			stale[b.grant] = stale[b.grant] || c.mayHaveExpired(b.grant, h.from)
			stale[h.grant] = stale[h.grant] || c.mayHaveExpired(h.grant, b.from)
			return stale[b.grant] || stale[h.grant]
		})
		s := verdict.Symptom{Client: h.client, At: h.from}
		if c.exempt(!c.full(rivals), exemptMayHaveExpired) {
			s.Kind, s.Limitation, s.Note = verdict.StaleHolder, true, clientName(first.client)+" still believes that it holds it"
			c.add(s, "was granted the lock when the lease of c%d had ended without its knowledge", first.client)
			continue
		}
		// Without a deadline, a holder that has outlasted one lease depends on renewing in time.
		first, s.Kind, s.Note = rivals[0], verdict.TwoHolders, "two holders"
		s.Timing = !c.Profile.Deadline && c.Profile.Renewed && c.ShortestLease > 0 && h.from-time.Duration(first.invoke) > c.ShortestLease
		s.Undecided = s.Timing && c.missedRenewal(h.from)
		c.exempt(s.Undecided, exemptStalled)
		c.add(s, "had the lock while c%d still held it", first.client)
	}
}

// tokensFence checks that of two holders, the one whose lease has ended does not have the higher token.
func (c *probeCheck) tokensFence(first, second tenure) {
	old, valid := first, second
	if c.mayHaveExpired(second.grant, first.from) {
		old, valid = second, first
	}
	inverted := old.token > valid.token && valid.token > 0 && c.Promises.Holders <= 1 && c.mayHaveExpired(old.grant, valid.from)
	// If the first lease has ended too, the second may have been granted after it.
	if inverted && !c.exempt(valid == first && c.mayHaveExpired(first.grant, second.from), exemptMayHaveExpired) {
		s := verdict.Symptom{Kind: verdict.StaleToken, Client: second.client, At: second.from, Note: "the stale holder has the higher token"}
		c.add(s, "is one of two holders; the lease of c%d has ended, but its token %d fences off the valid %d", old.client, old.token, valid.token)
	}
}

// reentries checks that a holder which knows that its lease has ended cannot reenter it beside another.
func (c *probeCheck) reentries() {
	for _, k := range c.calls {
		at, known := c.x.byGrant.get(k.grant)
		if k.op != history.OpReenter || !k.succeeded() || !known {
			continue
		}
		g := &c.x.grants[at]
		c.count(false, notExempt)
		rivals := slices.DeleteFunc(slices.Clone(c.holds), func(h tenure) bool {
			return h.lock != k.lock || h.client == k.client || h.from > k.from || h.to <= k.to || h.mode == history.Shared && g.mode == history.Shared
		})
		if c.endOf(g) > k.from || !c.full(rivals) {
			continue
		}
		rivals = slices.DeleteFunc(rivals, func(h tenure) bool { return c.mayHaveExpired(h.grant, k.to) })
		if !c.exempt(!c.full(rivals), exemptMayHaveExpired) {
			s := verdict.Symptom{Kind: verdict.TwoHolders, Client: k.client, At: k.to, Note: "two holders"}
			c.add(s, "reentered a lease that had ended, while c%d held the lock", rivals[0].client)
		}
	}
}

// grantsReplicated checks the promise Replicated. A breach that ends with lost writes is a replica that lags.
func (c *probeCheck) grantsReplicated() {
	for _, f := range c.faults {
		if f.op != history.OpBreach || !c.Promises.Replicated || len(c.LostWrites) == 0 {
			continue
		}
		c.count(false, notExempt)
		for _, k := range c.calls {
			if k.op == history.OpAcquire && k.succeeded() && f.from <= k.from && k.to < f.to {
				s := verdict.Symptom{Kind: verdict.Unreplicated, Timing: true, Client: k.client, At: k.to, Note: "no replica has it"}
				c.add(s, "was granted the lock while the replica received no writes")
			}
		}
	}
}

func clientName(client int) string { return "c" + humanize.Count(int64(client)) }

func since(from, to time.Duration) string { return humanize.Time(int64(to - from)) }

// conflicts reports whether two overlapping holds exclude each other. Those of one client may be one lease,
// unless it promises otherwise. If the first is certainly valid, its threads share the lock.
func (c *probeCheck) conflicts(first, second tenure) bool {
	if first.mode == history.Shared && second.mode == history.Shared {
		return false
	}
	if first.client != second.client || c.Promises.NoRetake {
		return true
	}
	c.tally.count(exemptOwnLease)
	e, _ := c.exposure(first.client, second.from)
	if e == history.Undisturbed && !c.mayHaveExpired(first.grant, second.from) {
		s := verdict.Symptom{Kind: verdict.SharedByThreads, Limitation: true, Client: first.client, At: second.from, Note: "granted to a second thread"}
		c.add(s, "held the lock on two threads at once")
	}
	return false
}

// full reports whether the holds take all permits. Readers share one, and so may the holds of one client.
func (c *probeCheck) full(holds []tenure) bool {
	permits := map[[2]int64]bool{}
	for _, h := range holds {
		switch {
		case h.mode == history.Shared:
			permits[[2]int64{-1}] = true
		case c.Promises.NoRetake:
			permits[[2]int64{int64(h.client), h.id}] = true
		default:
			permits[[2]int64{int64(h.client)}] = true
		}
	}
	return len(permits) >= max(1, c.Promises.Holders)
}

// mayHaveExpired reports whether the lease of g can have ended by a time, without a bug in the lock and
// without its holder's knowledge. A fault explains that only if it left no time to renew, and only for two
// expiries after its end: one for the lease, and one for a session that outlived it.
func (c *probeCheck) mayHaveExpired(g *grant, at time.Duration) bool {
	m := c.Profile
	if m.Deadline || m.Permanent {
		return false
	}
	if !m.Renewed && at >= c.leaseStart(g, at)+c.ShortestLease {
		return true
	}
	invoked := time.Duration(g.invoke)
	return slices.ContainsFunc(c.faults, func(f episode) bool {
		switch {
		case !f.hits(int(g.client)) || f.op == history.OpSkew || f.op == history.OpCrash:
			return false
		case at < f.from || at-f.to-c.Stalled(f.to, at) > 2*c.Expiry:
			return false
		case c.brief(f) && !m.Tied(c.TTL):
			return false
		case invoked > f.to:
			return m.Session && invoked < f.to+c.Expiry && at >= time.Duration(g.ok) // the fault may have doomed its session
		case m.Tied(c.TTL) && f.op != history.OpDelay:
			return true
		}
		// The lease may belong to a session, which was last renewed before the acquire.
		return m.Renewed && at >= c.leaseStart(g, at)+min(c.TTL, max(m.Lease.D(), c.TTL/2))/2
	})
}

// leaseStart returns the earliest time from which the server may count the lease that g has at a time.
// That is shortly before the last request of the acquire, or before a fault that hit the acquire, or before a
// request that had to wait for another client's fault, or the start of the last manual renewal.
func (c *probeCheck) leaseStart(g *grant, at time.Duration) time.Duration {
	lease, invoked, start := c.Profile.Lease.D(), time.Duration(g.invoke), time.Duration(g.ok)
	if len(c.requests) > 0 {
		// The reply may be to an old request, such as a watch.
		start = max(start-lease/2, c.lastRequest(int(g.client), start))
	}
	for _, f := range c.faults {
		if f.hits(int(g.client)) && f.overlaps(invoked, time.Duration(g.ok)) {
			start = min(start, f.from)
		}
		if len(c.requests) > 0 && c.blockedBy(f, g) {
			start = min(start, c.lastRequest(int(g.client), f.to-c.RequestTimeout/2))
		}
	}
	start = max(invoked, start-lease/10)
	for _, k := range c.calls {
		if k.op == history.OpExtend && k.grant == g.id && k.succeeded() && k.to <= at {
			start = max(start, k.from)
		}
	}
	return start
}

// downgrades checks that no writer comes between the two leases of a downgrade. Exclusion does not show
// that, since the history has a release and an acquire. A writer that came after the exclusive lease
// may have expired proves nothing: the reply to the downgrade may have been late.
func (c *probeCheck) downgrades() {
	for _, k := range c.calls {
		at, known := c.x.byGrant.get(k.grant)
		if k.op != history.OpDowngrade || !k.succeeded() || !known {
			continue
		}
		w := &c.x.grants[at]
		if c.exempt(slices.ContainsFunc(c.faults, func(f episode) bool {
			endsLeases := f.op == history.OpOutage || f.op == history.OpBreach || f.op == history.OpSkew
			return endsLeases && f.overlaps(time.Duration(w.invoke), k.to)
		}), exemptDisturbed) {
			continue
		}
		c.count(false, notExempt)
		for _, h := range c.holds {
			between := h.ok > w.ok && h.from < min(k.to, time.Duration(w.invoke)+c.ShortestLease)
			if between && h.lock == k.lock && h.client != k.client && h.mode == history.Exclusive {
				s := verdict.Symptom{Kind: verdict.WriterInDowngrade, Client: h.client, At: h.from, Note: "during the downgrade"}
				c.add(s, "was granted the write lock during a downgrade by c%d, which succeeded", k.client)
			}
		}
	}
}

// leasesKept checks that an undisturbed client is granted a valid lease, and keeps it.
func (c *probeCheck) leasesKept() {
	shared := c.sharedByThreads()
	for i := range c.x.grants {
		g := &c.x.grants[i]
		client, invoked, granted := int(g.client), time.Duration(g.invoke), time.Duration(g.ok)
		lostAt, lost := c.lostAt(g)
		overOnArrival := c.endOf(g) == granted
		// A loss is dated at the last query before it, so a fault counts until the lease is released.
		disturbed := slices.ContainsFunc(c.faults, func(f episode) bool {
			blocked := overOnArrival && c.blockedBy(f, g)
			return blocked || f.hits(client) && invoked < c.settledAt(f) && f.from <= time.Duration(orNever(g.released))
		})
		s := verdict.Symptom{Timing: true, Client: client, At: lostAt}
		// A release that is sent again after its own fault reports a loss, if the first has freed the lock.
		dropped := lost && disturbed && !overOnArrival && c.briefOnly(time.Duration(orNever(g.released))) && int64(c.faults[0].from) < orNever(g.release)
		switch {
		case dropped && c.Profile.Renewed && !c.Profile.Tied(c.TTL):
			s.Kind, s.Note, s.Warning, s.Undecided = verdict.LeaseDropped, "lost after a brief fault", true, c.missedRenewal(lostAt)
			c.add(s, "lost the lock to a fault that left time to renew it")
		case c.exempt(shared, exemptOwnLease), c.exempt(disturbed, exemptDisturbed):
			continue
		case overOnArrival && g.endOp == history.OpExpire:
			s.Kind, s.Note, s.At = verdict.ExpiredGrant, "already expired", granted
			s.Undecided = c.starved(max(invoked, c.lastRequest(client, granted)), granted, c.Lease/3)
			c.add(s, "waited for %s, and was granted a lease that had already expired", since(invoked, granted))
		case !lost:
		case c.exempt(c.Profile.Takeover == 0, exemptNotMeasured):
			continue
		case c.exempt(!c.Profile.Renewed && lostAt >= c.leaseStart(g, lostAt)+c.ShortestLease, exemptMayHaveExpired):
			continue
		default:
			s.Kind, s.Note, s.Undecided = verdict.LeaseLost, "lost, though undisturbed", c.Profile.Renewed && c.missedRenewal(lostAt)
			c.add(s, "lost the lock %s after its grant, though no fault had hit it since", since(granted, lostAt))
		}
		c.count(s.Undecided, exemptStalled)
	}
}

// sharedByThreads reports whether two threads were granted one lease, which the release of either may end.
func (c *probeCheck) sharedByThreads() bool {
	return slices.ContainsFunc(c.symptoms, func(s verdict.Symptom) bool { return s.Kind == verdict.SharedByThreads })
}

// blockedBy reports whether the acquire of g waited for the end of a fault, as it does behind the victim's open
// transaction: it was silent for a timeout before that, and was granted soon after. The end is noted late.
func (c *probeCheck) blockedBy(f episode, g *grant) bool {
	end := f.to - c.RequestTimeout/2
	waited := time.Duration(g.invoke) < end && end <= time.Duration(g.ok) && time.Duration(g.ok) < f.to+c.Expiry
	return waited && c.lastRequest(int(g.client), end) < end-c.RequestTimeout
}

// lostAt returns when the holder of g learned that it had lost the lock. The expiry of a lease that is
// not renewed is no loss.
func (c *probeCheck) lostAt(g *grant) (at time.Duration, lost bool) {
	switch {
	case g.endOp == history.OpLost, g.endOp == history.OpExpire && c.Profile.Renewed:
		return c.endOf(g), true
	case g.endOp == history.OpRelease && g.releasePhase == history.Fail:
		return time.Duration(g.released), true
	}
	return 0, false
}

// lossesSignaled checks that a holder is told after another client has taken over, if the lock has a
// signal. In a semaphore whose leases expire, the other client may have taken another permit. The deadline of a
// lease that is not renewed does not replace the signal: an adapter can compute one for any such lock.
func (c *probeCheck) lossesSignaled() {
	if !c.Profile.LossSignal || c.Promises.Holders > 1 && !c.Profile.Renewed {
		return
	}
	for _, h := range c.holds {
		believed := min(h.to, c.end)
		to := believed
		if !c.Profile.Renewed && int64(h.from) == h.beliefStart {
			to = max(to, min(c.end, time.Duration(orNever(earliest(h.grant.lost, h.release, h.crash)))))
		}
		e, calm := c.exposure(h.client, to)
		if c.Promises.Holders > 1 && e != history.Hit {
			continue
		}
		for _, rival := range c.holds {
			conflicts := rival.lock == h.lock && rival.client != h.client && (rival.mode == history.Exclusive || h.mode == history.Exclusive)
			settled := c.settledFor(h, rival)
			if !conflicts || rival.ok <= h.ok || rival.from >= to || settled <= h.from || !c.displaces(rival) {
				continue
			}
			if min(believed, settled) > rival.from {
				c.toldInTime(h, rival.from, min(believed, settled))
			}
			if !c.exempt(calm > min(to, settled), exemptDisturbed) {
				c.told(h, e, max(calm, rival.from), min(to, settled))
			}
			if settled >= to {
				break
			}
		}
	}
}

// settledFor returns from when a later grant no longer shows that h has lost the lock, or forever. That is when h
// reenters after its end. If a fault held it up, so that it may be the stale one of the two, it is its end.
func (c *probeCheck) settledFor(h, rival tenure) time.Duration {
	invoked, granted := time.Duration(rival.invoke), time.Duration(h.ok)
	heldUp := slices.ContainsFunc(c.faults, func(f episode) bool { return f.hits(rival.client) && f.overlaps(invoked, granted) })
	if invoked < granted && heldUp && c.mayHaveExpired(rival.grant, granted) {
		return rival.to
	}
	return c.reenteredAfter(h.grant, rival.to)
}

// told checks that a holder which could reach the server between two times was not left in its belief.
func (c *probeCheck) told(h tenure, e history.Exposure, from, to time.Duration) {
	if s, late := c.overdue(from, to, c.Patience(e)); late {
		s.Kind, s.Client, s.Note = verdict.NeverTold, h.client, "still believes that it holds the lock"
		c.add(s, "got no loss signal within %s, though another client had been granted the lock", since(from, to))
	}
}

// displaces reports whether a hold began while all permits of a semaphore were believed in. In a mutex, any does.
func (c *probeCheck) displaces(next tenure) bool {
	return c.Promises.Holders <= 1 || c.full(slices.DeleteFunc(slices.Clone(c.holds), func(h tenure) bool {
		return h.lock != next.lock || h.grant == next.grant || h.from > next.from || h.to <= next.from
	}))
}

// toldInTime checks that a holder is told within a lease after its own has ended, at the latest. That needs a
// clock, and no server. Only a pause keeps it from knowing, or a reentry that it is waiting for.
func (c *probeCheck) toldInTime(h tenure, ended, to time.Duration) {
	for _, k := range c.calls {
		if k.op == history.OpReenter && k.grant == h.id && k.from <= ended {
			ended = max(ended, min(k.to, to))
		}
	}
	for _, f := range c.faults {
		if f.op == history.OpPause && f.hits(h.client) && f.from < to {
			ended = max(ended, min(f.to, to))
		}
	}
	if s, late := c.overdue(ended, to, c.Period); late {
		s.Kind, s.Client, s.Note = verdict.ToldLate, h.client, "still believes that it holds the lock"
		c.add(s, "had no loss signal %s after another client was granted the lock", since(ended, to))
	}
}
