package history

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/lockproof/lockproof/internal/humanize"
)

// ReleaseProof is what a successful release proves.
type ReleaseProof uint8

// The proofs.
const (
	// ReleaseProvesNothing: a release may also return nil if the lease was lost long before,
	// or if the request never reached the store.
	ReleaseProvesNothing ReleaseProof = iota
	// ReleaseProvesGone: the grant no longer holds the lock. It may have been lost before
	// the release.
	ReleaseProvesGone
	// ReleaseProvesHeld: the grant held the lock until this release.
	ReleaseProvesHeld
)

// Promises are what a lock under test guarantees, and so what it is judged by: a property
// for which it promises nothing is n/a. The zero value promises only mutual exclusion.
// Durations are in true time and apply to a holder that is running.
type Promises struct {
	// Holders is how many clients can hold the lock at once, and no more: a semaphore has several
	// places. All clients in shared mode share one. 0 means 1. Properties that are about a single
	// holder are n/a if there can be more.
	Holders int
	// ShortestLease is the minimum time for which a grant excludes others after the last
	// request that extended it was sent, unless its holder releases it. 0: a lease may end
	// at any time. Forever: a grant never expires.
	ShortestLease time.Duration
	// ShortestBelief is the minimum time after that request before a running holder considers
	// its lease expired by its own clock. What it reports about the lease before then comes
	// from the store. 0: it may do so at any time.
	ShortestBelief time.Duration
	// Release is what a successful release proves.
	Release ReleaseProof
	// NoRetake: a client is never granted a lock that it holds. Without it, a client may be
	// granted its own lease again, and the release of either grant may end both.
	NoRetake bool
	// EndIsFinal: a lease that has ended for its holder never becomes valid again. Without
	// it, a holder may continue if its lease turns out to be intact.
	EndIsFinal bool
	// LossNotice: a holder is told of every loss, even if its lease has no end of validity.
	LossNotice bool
	// Tokens: grants have fencing tokens that increase with every grant.
	Tokens bool
	// KeepsTrying: a waiting acquire fails only if its caller gives up or the store refuses
	// a request permanently.
	KeepsTrying bool
	// GrantsFree: a free lock is never refused.
	GrantsFree bool
	// CallLimit is the longest duration of a release, a renewal and a close, and of an
	// acquire after its caller gave up. 0: no limit.
	CallLimit time.Duration
	// RenewEvery is the longest time between renewals that a running client sends for a lease
	// that is renewed automatically. 0: no limit.
	RenewEvery time.Duration
	// WaitGrants is the maximum number of grants of a lock to other clients while one client
	// waits for it without faults. 0: no limit.
	WaitGrants int
	// FairAfter: an undisturbed client that waits for a lock is not passed by an acquire that
	// began this much later. 0: anybody may be granted a lock first.
	FairAfter time.Duration
	// RenewalOff: a lease can be acquired without renewal, and then ends by its holder's own
	// clock. Without it, the workload lets no lease expire.
	RenewalOff bool
	// FencedOnly weakens mutual exclusion: a holder that was cut off may learn of its loss
	// late, and consider its lease valid while another client holds the lock. This is the
	// case, for example, if holders rely on notices and not on a clock. Overlapping beliefs are
	// shown, but are no violation. It needs Tokens, as then only a resource that compares them is
	// protected, or a ShortestLease, for which at least the store grants the lock to nobody else.
	FencedOnly bool
	// Requests are the maximum numbers of requests per call. Zero fields: no limit.
	Requests RequestBudget
	// HandOff is the longest time for which an undisturbed client waits for a free lock. It
	// counts from the release, or from when another client gave up its own acquire. 0: no
	// limit.
	HandOff time.Duration
	// Exact: refused acquires and inspects report the holder with its token and the longest
	// time for which it can hold the lock, and a lease reports its remaining validity.
	// Without it, these answers may be missing or rounded.
	Exact bool
	// TasksEnd is the longest time for which tasks of a closed client keep running after all
	// of its calls have returned. 0: no limit.
	TasksEnd time.Duration
}

// RequestBudget is the maximum number of requests of undisturbed calls.
type RequestBudget struct {
	// Acquire applies to an acquire that need not wait, Renew and Release to one call each.
	Acquire, Renew, Release int
	// Wait is the number of additional requests of a waiting acquire for each grant to
	// another client and each poll interval.
	Wait int
	// Contention is the number of additional requests of a renewal or release for each other
	// grant or acquire of the lock since one lease before, whose write may be in its way.
	Contention int
}

// Forever is the ShortestLease of a lock whose grants never expire.
const Forever = time.Duration(maxTime)

var releaseProofNames = [...]string{"nothing", "gone", "held"}

func (r ReleaseProof) String() string {
	if int(r) < len(releaseProofNames) {
		return releaseProofNames[r]
	}
	return fmt.Sprintf("proof(%d)", uint8(r))
}

// MarshalText writes "nothing", "gone" or "held".
func (r ReleaseProof) MarshalText() ([]byte, error) {
	if int(r) >= len(releaseProofNames) {
		return nil, fmt.Errorf("unknown release proof %d", uint8(r))
	}
	return []byte(releaseProofNames[r]), nil
}

// UnmarshalText reads what MarshalText writes.
func (r *ReleaseProof) UnmarshalText(b []byte) error {
	for i, name := range releaseProofNames {
		if name == string(b) {
			*r = ReleaseProof(i)
			return nil
		}
	}
	return fmt.Errorf("release proves %q: it must be nothing, gone or held", b)
}

func (p *Promises) Validate() error {
	for _, d := range []struct {
		name string
		d    time.Duration
	}{
		{"shortest_lease", p.ShortestLease}, {"shortest_belief", p.ShortestBelief},
		{"call_limit", p.CallLimit}, {"renew_every", p.RenewEvery},
		{"hand_off", p.HandOff}, {"fair_after", p.FairAfter},
		{"tasks_end", p.TasksEnd},
	} {
		if d.d < 0 || int64(d.d) > maxTime {
			return fmt.Errorf("promises: %s %v is out of range", d.name, d.d)
		}
	}
	for _, n := range []struct {
		name string
		n    int
	}{
		{"holders", p.Holders}, {"wait_grants", p.WaitGrants}, {"acquire", p.Requests.Acquire}, {"renew", p.Requests.Renew},
		{"release", p.Requests.Release}, {"wait", p.Requests.Wait}, {"contention", p.Requests.Contention},
	} {
		if n.n < 0 || n.n > MaxClients {
			return fmt.Errorf("promises: %s %d is out of range", n.name, n.n)
		}
	}
	if p.FencedOnly && !p.Tokens && p.ShortestLease == 0 {
		return errors.New("promises: fenced_only needs tokens or a shortest_lease: without them nothing is excluded")
	}
	if p.FencedOnly && p.Holders > 1 {
		return errors.New("promises: fenced_only is for a lock with one holder: a resource that compares tokens admits no more")
	}
	if p.Release > ReleaseProvesHeld {
		return fmt.Errorf("promises: unknown release proof %d", uint8(p.Release))
	}
	return nil
}

// promisesJSON is Promises as written in a header line.
type promisesJSON struct {
	Holders        int          `json:"holders,omitempty"`
	ShortestLease  span         `json:"shortest_lease,omitzero"`
	ShortestBelief span         `json:"shortest_belief,omitzero"`
	Release        ReleaseProof `json:"release"`
	NoRetake       bool         `json:"no_retake,omitempty"`
	EndIsFinal     bool         `json:"end_is_final,omitempty"`
	LossNotice     bool         `json:"loss_notice,omitempty"`
	Tokens         bool         `json:"tokens,omitempty"`
	KeepsTrying    bool         `json:"keeps_trying,omitempty"`
	GrantsFree     bool         `json:"grants_free,omitempty"`
	CallLimit      span         `json:"call_limit,omitzero"`
	RenewEvery     span         `json:"renew_every,omitzero"`
	WaitGrants     int          `json:"wait_grants,omitempty"`
	FairAfter      span         `json:"fair_after,omitzero"`
	RenewalOff     bool         `json:"renewal_off,omitempty"`
	FencedOnly     bool         `json:"fenced_only,omitempty"`
	Requests       *budgetJSON  `json:"requests,omitempty"`
	HandOff        span         `json:"hand_off,omitzero"`
	Exact          bool         `json:"exact,omitempty"`
	TasksEnd       span         `json:"tasks_end,omitzero"`
}

type budgetJSON struct {
	Acquire int `json:"acquire,omitempty"`
	Renew   int `json:"renew,omitempty"`
	Release int `json:"release,omitempty"`
	Wait    int `json:"wait,omitempty"`

	Contention int `json:"contention,omitempty"`
}

func (p Promises) toJSON() *promisesJSON {
	j := &promisesJSON{
		Holders: p.Holders, ShortestLease: span(p.ShortestLease), ShortestBelief: span(p.ShortestBelief), Release: p.Release,
		NoRetake: p.NoRetake, EndIsFinal: p.EndIsFinal, LossNotice: p.LossNotice, Tokens: p.Tokens,
		KeepsTrying: p.KeepsTrying, GrantsFree: p.GrantsFree, CallLimit: span(p.CallLimit),
		RenewEvery: span(p.RenewEvery), WaitGrants: p.WaitGrants, RenewalOff: p.RenewalOff, FencedOnly: p.FencedOnly,
		FairAfter: span(p.FairAfter), HandOff: span(p.HandOff), TasksEnd: span(p.TasksEnd), Exact: p.Exact,
	}
	if p.Requests != (RequestBudget{}) {
		b := budgetJSON(p.Requests)
		j.Requests = &b
	}
	return j
}

func (j *promisesJSON) promises() Promises {
	p := Promises{
		Holders: j.Holders, ShortestLease: time.Duration(j.ShortestLease), ShortestBelief: time.Duration(j.ShortestBelief), Release: j.Release,
		NoRetake: j.NoRetake, EndIsFinal: j.EndIsFinal, LossNotice: j.LossNotice, Tokens: j.Tokens,
		KeepsTrying: j.KeepsTrying, GrantsFree: j.GrantsFree, CallLimit: time.Duration(j.CallLimit),
		RenewEvery: time.Duration(j.RenewEvery), WaitGrants: j.WaitGrants, RenewalOff: j.RenewalOff, FencedOnly: j.FencedOnly,
		FairAfter: time.Duration(j.FairAfter), HandOff: time.Duration(j.HandOff), TasksEnd: time.Duration(j.TasksEnd), Exact: j.Exact,
	}
	if j.Requests != nil {
		p.Requests = RequestBudget(*j.Requests)
	}
	return p
}

// MarshalJSON writes the promises as in the header of a history.
func (p Promises) MarshalJSON() ([]byte, error) { return json.Marshal(p.toJSON()) }

// UnmarshalJSON reads what MarshalJSON writes, and checks it.
func (p *Promises) UnmarshalJSON(b []byte) error {
	var j promisesJSON
	if err := strictJSON(b, &j); err != nil {
		return err
	}
	*p = j.promises()
	return p.Validate()
}

// LeasePromises returns the promises of a simple lease lock on clocks whose rates are wrong
// by at most driftPPM: a contender waits for ttl on its own clock, a holder believes for ttl
// x (1 - drift) on its own, and answers come from the store. They apply to a header without
// promises.
func LeasePromises(ttl time.Duration, driftPPM int64) Promises {
	if ttl == 0 {
		return Promises{Release: ReleaseProvesHeld, NoRetake: true, EndIsFinal: true}
	}
	margin := time.Duration(scalePPM(int64(ttl), driftPPM))
	return Promises{ShortestLease: ttl - margin, ShortestBelief: max(0, ttl-2*margin),
		Release: ReleaseProvesHeld, NoRetake: true, EndIsFinal: true}
}

// String lists the promises for people.
func (p Promises) String() string {
	all := []string{"mutual exclusion"}
	switch {
	case p.Holders > 1:
		all[0] = fmt.Sprintf("at most %d holders at once", p.Holders)
	case p.FencedOnly && p.Tokens:
		all[0] = "mutual exclusion where tokens are compared"
	case p.FencedOnly:
		all[0] = "no mutual exclusion of holders that learn late of their loss"
	}
	say := func(is bool, format string, args ...any) {
		if is {
			all = append(all, fmt.Sprintf(format, args...))
		}
	}
	lasting := p.ShortestLease < Forever
	say(p.ShortestLease > 0 && lasting, "leases of %s at the least", humanize.Time(int64(p.ShortestLease)))
	say(!lasting, "grants that do not end by themselves")
	say(p.ShortestBelief > 0 && p.ShortestBelief < Forever, "belief of %s at the least", humanize.Time(int64(p.ShortestBelief)))
	say(p.Release == ReleaseProvesHeld, "a release that succeeds proves that the lock was held")
	say(p.Release == ReleaseProvesGone, "a release that succeeds proves that the grant is over")
	say(p.NoRetake, "no grant to a client that holds the lock")
	say(p.EndIsFinal, "no belief that comes back")
	say(p.LossNotice, "notice of every loss")
	say(p.Tokens, "fencing tokens")
	say(p.KeepsTrying, "waiting until granted or given up")
	say(p.GrantsFree, "a free lock is not refused")
	say(p.RenewalOff, "leases without renewal")
	say(p.CallLimit > 0, "calls that end within %s", humanize.Time(int64(p.CallLimit)))
	say(p.RenewEvery > 0, "a renewal every %s", humanize.Time(int64(p.RenewEvery)))
	say(p.WaitGrants > 0, "at most %s to others while one waits", humanize.Counted(p.WaitGrants, "grant"))
	say(p.FairAfter > 0, "no waiting client passed by one who came %s later", humanize.Time(int64(p.FairAfter)))
	say(p.HandOff > 0, "a free lock granted to who waits within %s", humanize.Time(int64(p.HandOff)))
	say(p.Exact, "exact answers about leases")
	say(p.TasksEnd > 0, "no task left %s after a close", humanize.Time(int64(p.TasksEnd)))
	if b := p.Requests; b != (RequestBudget{}) {
		say(true, "requests within acquire %d, renew %d, release %d, wait %d, contention %d", b.Acquire, b.Renew, b.Release, b.Wait, b.Contention)
	}
	return strings.Join(all, ", ")
}
