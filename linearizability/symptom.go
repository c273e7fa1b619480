package linearizability

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
)

// Symptom is one way in which a probe went wrong.
type Symptom struct {
	Kind SymptomKind `json:"kind"`
	// Limitation reports that no lock with this API could have avoided it, so that it is no violation.
	Limitation bool `json:"limitation,omitempty"`
	// Warning reports that a brief fault had a cost, though nobody was misled. That is no violation either.
	Warning bool `json:"warning,omitempty"`
	// Undecided reports that a stall of the host or the server may explain it.
	Undecided bool `json:"undecided,omitempty"`
	// Timing reports that a stall that went unnoticed could have caused it, so that it must be repeated.
	Timing bool `json:"timing,omitempty"`
	// Property is the name of the property that it belongs to.
	Property string `json:"property"`
	// Detail describes it in one sentence, and Note in a few words, such as "two holders".
	Detail string `json:"detail"`
	Note   string `json:"note"`
	// Client is the client that it showed at, and At the true time. Often that is the time of one of
	// the client's events.
	Client int           `json:"client"`
	At     time.Duration `json:"at_ns"`
}

// Violates reports whether the symptom makes the verdict a violation.
func (s Symptom) Violates() bool { return !s.Limitation && !s.Warning && !s.Undecided }

// SymptomKind classifies symptoms. The kind of a broken promise is the name of its property.
type SymptomKind string

// The symptoms that are checked for every lock.
const (
	// TwoHolders means that more clients believed that they held the lock than it allows.
	TwoHolders SymptomKind = "two-holders"
	// StaleHolder is like TwoHolders, but one lease may have ended without its holder's knowledge.
	StaleHolder SymptomKind = "stale-holder"
	// NeverTold means that such a holder got no loss signal after the fault, though the lock has one.
	NeverTold SymptomKind = "never-told"
	// ToldLate means that the signal stayed silent for a lease after that had ended, though the holder was running.
	ToldLate SymptomKind = "told-late"
	// StaleToken means that such a holder has a higher fencing token than the one whose lease is valid.
	StaleToken SymptomKind = "stale-token"
	// Unreplicated means that a lock which promises to wait for a replica was granted while that got no writes.
	Unreplicated SymptomKind = "unreplicated"
	// SharedByThreads means that two threads of one client held the lock at once.
	SharedByThreads SymptomKind = "shared-by-threads"
	// WriterInDowngrade means that a downgrade succeeded, though another writer held the lock meanwhile.
	WriterInDowngrade SymptomKind = "writer-in-downgrade"
	// LeaseLost means that an undisturbed holder lost the lock within its lease.
	LeaseLost SymptomKind = "lease-lost"
	// ExpiredGrant means that an undisturbed client was granted a lease that had already expired.
	ExpiredGrant SymptomKind = "expired-grant"
	// Stuck means that nobody held the lock, and a client could not acquire it.
	Stuck SymptomKind = "stuck"
	// NoRecovery means that a client could not acquire it after its fault, although others could.
	NoRecovery SymptomKind = "no-recovery"
	// NotFreed means that the lock was refused after a successful release.
	NotFreed SymptomKind = "not-freed"
	// MissedRelease means that a waiter slept on while the lock was free.
	MissedRelease SymptomKind = "missed-release"
	// LeaseDropped and Blocked are warnings: a brief fault cost the lease, or kept the lock from everybody.
	LeaseDropped SymptomKind = "lease-dropped"
	Blocked      SymptomKind = "blocked"
	// NoWait means that a blocking acquire gave up at once.
	NoWait SymptomKind = "no-wait"
	// CallHangs means that a call did not return, and CallFails that it failed without a fault.
	CallHangs SymptomKind = "call-hangs"
	CallFails SymptomKind = "call-fails"
	// RequestsContinue means that a client kept sending requests for a lock that it had given up.
	RequestsContinue SymptomKind = "requests-continue"
	// LateWork means that a replica worked beside another, or after its own lease had ended.
	LateWork SymptomKind = "late-work"
	// Overwrite means that a replica wrote the lock's record during the lease of another.
	Overwrite SymptomKind = "overwrite"
)

// obligations lists what every lock owes. docs/reference/evidence.md has the exemptions of each.
var obligations = [...]struct {
	property string
	check    func(*probeCheck)
}{
	{MutualExclusion, (*probeCheck).exclusion},
	{MutualExclusion, (*probeCheck).downgrades},
	{MutualExclusion, (*probeCheck).reentries},
	{Recovery, (*probeCheck).grantsReplicated},
	{LeaseKept, (*probeCheck).leasesKept},
	{LossNotice, (*probeCheck).lossesSignaled},
	{Progress, (*probeCheck).waitersGranted},
	{CallReturns, (*probeCheck).callsReturn},
	{CallReturns, (*probeCheck).callsSucceed},
	{CallReturns, (*probeCheck).acquiresWait},
	{CallReturns, (*probeCheck).requestsEnd},
	{NoSpuriousRefusal, (*probeCheck).releasesFree},
	{NoSpuriousRefusal, (*probeCheck).repeatsFree},
	{HandOff, (*probeCheck).waitersWake},
	{MutualExclusion, (*probeCheck).worksAlone},
	{MutualExclusion, (*probeCheck).worksWithinLease},
	{MutualExclusion, (*probeCheck).claimsRespected},
	{Progress, (*probeCheck).workResumes},
}

// checkProbe completes the verdict of a probe, in which the lock's promises have been checked.
func checkProbe(x *index, p *history.Params, v *Verdict) {
	c := newProbeCheck(x, p)
	for i := range v.Properties {
		c.adopt(&v.Properties[i])
	}
	for _, o := range obligations {
		c.property, c.tally = o.property, tally{}
		o.check(c)
		property := v.find(o.property)
		property.Evidence = property.Plus(c.tally.evidence())
		if property.Verdict == NotApplicable && property.Checked > 0 {
			property.Verdict, property.Detail = OK, "holds as far as every lock owes it"
		}
	}
	c.conclude(v)
}

func (v *Verdict) find(name string) *Property {
	return &v.Properties[slices.IndexFunc(v.Properties, func(p Property) bool { return p.Name == name })]
}

// adopt turns a broken promise into a symptom. It clears the results that an obligation replaces, and
// those that a probe is too short to decide.
func (c *probeCheck) adopt(p *Property) {
	switch {
	case p.Name == MutualExclusion && !c.Promises.FencedOnly:
		*p = Property{Name: p.Name, Class: p.Class, Verdict: NotApplicable, Detail: unexercised, Evidence: Evidence{Checked: p.Checked}}
	case p.Name == Progress, p.Verdict == Unknown && p.Class != Safety:
		*p = Property{Name: p.Name, Class: p.Class, Verdict: NotApplicable, Detail: unexercised}
	case p.Informational:
	case p.Verdict == Unknown:
		c.doubt = p.Name + ": " + p.Detail
	case p.Verdict == Violation:
		s := Symptom{
			Kind: SymptomKind(p.Name), Property: p.Name, Timing: p.Class != Safety,
			Detail: p.Detail, Note: "violates " + p.Name, At: time.Duration(p.At),
		}
		if len(p.Events) > 0 {
			s.Client = c.x.h[p.Events[len(p.Events)-1]].Client
		}
		c.symptoms = append(c.symptoms, s)
	}
}

// add records a symptom of the current obligation, unless it has one like it. Detail begins with the
// client, and goes on with the formatted text.
func (c *probeCheck) add(s Symptom, format string, args ...any) {
	s.Property, s.Detail = c.property, fmt.Sprintf("c%d %s", s.Client, fmt.Sprintf(format, args...))
	if s.Warning && s.Undecided && !c.Strict { // it could not change the verdict
		return
	}
	if s.Undecided {
		s.Detail += ", but the host or the server stalled"
	}
	if !slices.ContainsFunc(c.symptoms, func(o Symptom) bool { return o.Kind == s.Kind && o.Undecided == s.Undecided }) {
		c.symptoms = append(c.symptoms, s)
	}
}

// conclude grades the symptoms, and makes the properties and the verdict agree with them.
func (c *probeCheck) conclude(v *Verdict) {
	breached := slices.ContainsFunc(c.faults, func(f episode) bool { return f.op == history.OpBreach })
	for i := range c.symptoms {
		s := &c.symptoms[i]
		neverFreed := c.Profile.Permanent && c.Profile.Work == (history.Work{}) && len(c.faults) > 0 && (s.Kind == Stuck || s.Kind == NoRecovery)
		unavoidable := neverFreed || breached && s.Property != Recovery
		s.Undecided = s.Undecided && !unavoidable
		s.Limitation = !c.Strict && (s.Limitation || unavoidable)
		s.Warning = s.Warning && !c.Strict && !s.Limitation
	}
	slices.SortStableFunc(c.symptoms, func(a, b Symptom) int { return cmp.Or(a.rank()-b.rank(), cmp.Compare(a.At, b.At)) })
	v.Symptoms, v.Verdict, v.Vacuous = c.symptoms, OK, ""
	for _, s := range slices.Backward(c.symptoms) {
		p := v.find(s.Property)
		p.Verdict, p.Informational, p.Detail, p.At = Violation, s.Limitation || s.Warning, s.Detail, int64(s.At)
		if s.Undecided {
			p.Verdict = Unknown
		}
		if !p.Informational {
			v.Verdict = Worst(v.Verdict, p.Verdict)
		}
	}
	if doubt := cmp.Or(c.doubt, c.skipped()); v.Verdict == OK && doubt != "" && !breached {
		v.Verdict, v.Vacuous = Unknown, doubt
	}
}

// skipped returns why the script could not test what it was meant to, unless it stopped at a symptom.
func (c *probeCheck) skipped() string {
	for _, e := range c.x.h {
		explains := func(s Symptom) bool { return s.Timing && !s.Warning && int64(s.At) >= e.At }
		if e.Op == history.OpSkip && !slices.ContainsFunc(c.symptoms, explains) {
			return cmp.Or(e.Detail, "a part of the script was skipped")
		}
	}
	return ""
}

// rank orders symptoms: violations, then those that are undecided, warnings and limitations. Two holders are
// the gravest, and requests that continue tend to accompany another symptom.
func (s Symptom) rank() int {
	rank := map[SymptomKind]int{TwoHolders: -1, LateWork: -1, RequestsContinue: 1, ToldLate: 1}[s.Kind]
	switch {
	case s.Limitation:
		return rank + 9
	case s.Warning:
		return rank + 6
	case s.Undecided:
		return rank + 3
	}
	return rank
}
