package script

// This file enumerates the sequences of calls that a correct lock allows, according to the state
// machine in calls.go. Three functions select among the sequences. Generate returns the scripts of
// probes without a fault, Sites returns the scripts of probes with a fault, and Continuations
// returns the calls that may follow a fault.

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
)

// A Call is one call of a generated script. Its Holder says who makes the call, and its verb says
// what the call does.
type Call struct {
	Holder Holder
	verb   *verb
}

// Verb returns the name of the call, such as "acquire-shared".
func (c Call) Verb() string { return c.verb.name }

// Base is like Verb, but without the mode of an acquire: it returns "acquire" for "acquire-shared".
func (c Call) Base() string {
	if c.verb.kind != Acquiring {
		return c.Verb()
	}
	return strings.TrimSuffix(c.Verb(), sharedSuffix)
}

// Shared reports whether c is an acquire in shared mode.
func (c Call) Shared() bool { return c.Base() != c.Verb() }

// Acquires reports whether c begins an acquire of the first lock, in any mode and whether it waits
// or not. A reentry does not count.
func (c Call) Acquires() bool { return c.verb.kind == Acquiring && c.Verb() != VerbCancel }

// suitsBusy reports whether c may follow VerbBusy, which delays an unrelated request of the victim
// while c runs. Only a call that holder A makes on the lock under test may follow. VerbPass and
// VerbClose do not count as such calls, because one only lets time pass, and the other closes the
// whole client.
func (c Call) suitsBusy() bool {
	onLock := c.verb.kind != "" && c.Verb() != VerbPass && c.Verb() != VerbClose
	return c.Holder == A && onLock
}

func (c Call) String() string {
	if c.Verb() == VerbPass {
		return VerbPass
	}
	return c.Holder.String() + "." + c.Verb()
}

// Text describes the call for a report, in two parts such as "A" and "acquires shared". The first
// part is empty for VerbPass, which is not a call of any holder.
func (c Call) Text() (who, what string) {
	if c.Verb() == VerbPass {
		return "", c.verb.text
	}
	return c.Holder.String(), c.verb.text
}

// alphabet returns every combination of a holder and a verb, legal or not.
var alphabet = sync.OnceValue(func() (calls []Call) {
	all := allVerbs()
	for h := range Holders {
		for i := range all {
			calls = append(calls, Call{h, &all[i]})
		}
	}
	return calls
})

// A Sequence is the calls of a generated script, in order. Its name, which String returns, joins
// the names of the calls, as in "A.acquire+B.wait+pass".
type Sequence []Call

func (s Sequence) String() string {
	names := make([]string, len(s))
	for i, c := range s {
		names[i] = c.String()
	}
	return strings.Join(names, "+")
}

// callsByName returns a map from the name of each call to the call.
var callsByName = sync.OnceValue(func() map[string]Call {
	calls := map[string]Call{}
	// The name "pass" has no holder in it, so the calls of VerbPass by all holders share that name.
	// Only A's call is legal. Go backward, so that A's call is stored last and stays in the map.
	for _, c := range slices.Backward(alphabet()) {
		calls[c.String()] = c
	}
	return calls
})

// maxCalls is the greatest number of calls that Parse accepts. A limit is needed because a name may
// come from a file or a flag, and so may be of any length.
const maxCalls = 64

// Parse returns the sequence that has the given name. It does not check that the calls are legal;
// see Sequence.Legal.
func Parse(name string) (s Sequence, err error) {
	for word := range strings.SplitSeq(name, "+") {
		c, known := callsByName()[word]
		if !known || len(s) == maxCalls {
			return nil, fmt.Errorf("unknown script %q", name)
		}
		s = append(s, c)
	}
	return s, nil
}

// mustParse is like Parse, but panics if the name is invalid. It is for names in the source code.
func mustParse(name string) Sequence {
	s, err := Parse(name)
	if err != nil {
		panic(err)
	}
	return s
}

// successor returns the state that follows m when the call c is made, and whether c is legal in m.
func (m model) successor(c Call) (_ model, legal bool) {
	if !c.verb.legal(&m, c.Holder) || m.busy && !c.suitsBusy() {
		return m, false
	}
	m.busy = false
	c.verb.apply(&m, c.Holder)
	m.wake()
	return m, true
}

// A transition is a call, together with the state in which it is made.
type transition struct {
	from model
	call Call
}

// lastTransition applies the calls of s to the state m. It returns the transition of the final
// call, and whether all calls were legal. If a call is illegal, it stops there and returns the
// transition of that call.
func (m model) lastTransition(s Sequence) (t transition, legal bool) {
	for _, c := range s {
		t = transition{m, c}
		m, legal = m.successor(c)
		if !legal {
			break
		}
	}
	return t, legal
}

// Legal reports whether s is a valid script for a lock with the given abilities. Each call must be
// legal after the calls before it. The last call must not be VerbBusy, which only affects the call
// that follows it.
func (s Sequence) Legal(a Abilities) bool {
	t, legal := model{Abilities: a}.lastTransition(s)
	return legal && t.call.Verb() != VerbBusy
}

// legalSequences yields every legal sequence of exactly n calls that begins in the state m.
func (m model) legalSequences(n int) iter.Seq[Sequence] {
	return func(yield func(Sequence) bool) {
		if n == 0 {
			yield(nil)
			return
		}
		for _, c := range alphabet() {
			next, legal := m.successor(c)
			if !legal {
				continue
			}
			for rest := range next.legalSequences(n - 1) {
				if !yield(append(Sequence{c}, rest...)) {
					return
				}
			}
		}
	}
}

// mirror returns s with the victim and the contender exchanged.
func (s Sequence) mirror() Sequence {
	s = slices.Clone(s)
	for i, c := range s {
		if c.Verb() != VerbPass {
			s[i].Holder = [Holders]Holder{A: B, A2: A2, B: A, C: C}[c.Holder]
		}
	}
	return s
}

// redundant reports whether another script tests the same as s, so that s need not be run.
func (m model) redundant(s Sequence) bool {
	// A script gains nothing from either of these verbs as its last call:
	//   - VerbBusy only affects the call after it.
	//   - VerbPass only lets time pass. Unless leases are fixed, a probe does that anyway after the
	//     last call of its script, to test that the remaining leases are still being renewed.
	if last := s[len(s)-1].Verb(); last == VerbBusy || last == VerbPass && !m.Fixed {
		return true
	}
	// Without a fault, the victim and the contender are alike. So "B.acquire+A.wait" tests the same
	// as its mirror image, "A.acquire+B.wait". If both are legal, keep only the one that holder A
	// begins. A sequence with A2 has no mirror image, because the contender has no second thread.
	_, mirrored := m.lastTransition(s.mirror())
	return s[0].Holder == B && mirrored && !slices.ContainsFunc(s, func(c Call) bool { return c.Holder == A2 })
}

// Sequences yields all legal sequences of exactly n calls for a lock with the given abilities,
// except those that test the same as another sequence.
func Sequences(a Abilities, n int) iter.Seq[Sequence] {
	m := model{Abilities: a}
	return func(yield func(Sequence) bool) {
		for s := range m.legalSequences(n) {
			if !m.redundant(s) && !yield(s) {
				return
			}
		}
	}
}

// The default lengths of sequences. Allowing one more call gives about ten times as many sequences.
const (
	// Depth is the length up to which every sequence that Sequences yields is run as a script.
	Depth = 3
	// Reach is the greatest length of a generated script. There are too many sequences longer than
	// Depth to run them all. So one is run only if it tests something new: no earlier script may end
	// with the same call, made in the same state of the model.
	Reach = 4
	// Continued is the greatest length of a continuation.
	Continued = 2
)

// Generate returns the scripts that are run without a fault, shortest first. They include every
// sequence that Sequences yields for up to Depth calls. A longer sequence, of up to Reach calls, is
// included only if no earlier script ends with the same call in the same state of the model.
func Generate(a Abilities) (scripts []Sequence) {
	seen := map[transition]bool{}
	for n := 1; n <= Reach; n++ {
		for s := range Sequences(a, n) {
			t, _ := model{Abilities: a}.lastTransition(s)
			if n <= Depth || !seen[t] {
				seen[t] = true
				scripts = append(scripts, s)
			}
		}
	}
	return scripts
}

// Alternatives returns the sequences that differ from the named one at most in their last call, and
// whose calls are legal for some lock. The last call of the name may be incomplete, as in
// "A.acquire+B.w". If an earlier call is unknown or illegal, the sequences end in the place of that call.
func Alternatives(name string) (all []Sequence) {
	words := strings.Split(name, "+")
	a := allAbilities
	a.Threads = true
	for _, a.Fixed = range []bool{false, true} {
		m := model{Abilities: a}
		var begun Sequence
		for _, word := range words[:len(words)-1] {
			c, known := callsByName()[word]
			if !known {
				break
			}
			next, legal := m.successor(c)
			if !legal {
				break
			}
			m = next
			begun = append(begun, c)
		}
		for last := range m.legalSequences(1) {
			all = append(all, slices.Concat(begun, last))
		}
	}
	return all
}

// Steps returns every step in which a fault can begin, for any lock. The caller must not modify the list.
var Steps = sync.OnceValue(func() (steps []Step) {
	for _, s := range Sites(allAbilities) {
		if !slices.Contains(steps, s.step()) {
			steps = append(steps, s.step())
		}
	}
	return steps
})

// A Situation is the state in which a fault has left the victim and the contender. It decides which
// continuations can follow the fault.
type Situation struct{ Victim, Contender Lease }

// Continuations returns the sequences that can be played after a fault has led to the situation s,
// shortest first. These are all legal sequences of up to Continued calls.
func Continuations(a Abilities, s Situation) (all []Sequence) {
	m := model{Abilities: a, recovering: true}
	m.leases[A] = s.Victim
	m.leases[B] = s.Contender
	for n := 1; n <= Continued; n++ {
		all = slices.AppendSeq(all, m.legalSequences(n))
	}
	return all
}

// Sites returns the scripts into which faults are injected, shortest first. A fault always begins
// in the last call of such a script, and the earlier calls set the scene.
//
// Each such script costs many probes, because every fault is tried at every request of the last
// call. So Sites groups the scripts whose last calls should send the same requests, and keeps only
// the shortest of each group. Such a group is called a site. As a rule, two scripts belong to one
// site if they end with the same verb in a step of the same name, and agree on these questions:
//
//   - Does the contender hold the lock or wait for it?
//   - If the call is an acquire, has the victim released the lock before?
//   - May the lease of a crashed client still be in the store?
//
// A script may also end with VerbPass while the victim holds a lease, so that faults hit the
// renewals. The site of such a script depends on the victim's previous call. For example,
// "A.acquire+pass" and "A.try+pass" are different sites, because a library may start its renewals
// in different code for an acquire and for a try. The three questions then count only if that
// previous call is VerbAcquire.
func Sites(a Abilities) (scripts []Sequence) {
	type site struct {
		step      string // the name of the step
		verb      string // the verb of the last call
		after     string // the victim's verb before a hold, or the verb that gave an inner lease
		contended bool   // the contender holds the lock or waits for it
		used      bool   // the victim acquires a lock that it has released before
		crashed   bool   // the lease of a crashed client may still be in the store
	}
	seen := map[site]bool{}
	for n := 1; n <= Reach; n++ {
		for s := range (model{Abilities: a}).legalSequences(n) {
			t, _ := model{Abilities: a}.lastTransition(s)
			used := t.call.Acquires() && slices.ContainsFunc(s, func(c Call) bool {
				return c.Holder == A && c.Verb() == VerbRelease
			})
			at := site{
				step:      s.step().Name,
				verb:      t.call.Verb(),
				contended: t.from.leases[B].State != LeaseIdle,
				used:      used,
				crashed:   t.from.orphan,
			}
			origin := s[:n-1].lastVerbOf(A)
			switch {
			case s.step().Holds() && origin != VerbAcquire:
				// The script ends in a hold, and the victim's previous call was not a plain acquire but,
				// for example, a try or a downgrade. To save probes, keep only one site for each such verb
				// and step name, whether or not there is a contender or has been a crash.
				at = site{step: at.step, after: origin}
			case n > Depth:
				// Only the sites of the case above may have a script of more than Depth calls.
				continue
			case t.call.verb.kind == Reentering:
				// The last call acquires or releases an inner lease, which a holder gets by acquiring its
				// lock again. Releasing the inner lease of VerbReenter may send other requests than
				// releasing that of VerbReadInWrite, so make them separate sites.
				at.after = t.from.leases[A].inner
			}
			if at.step != "" && !seen[at] {
				seen[at] = true
				scripts = append(scripts, s)
			}
		}
	}
	return scripts
}

// lastVerbOf returns the verb of the last call of h, without its mode, or "" if h makes no call.
func (s Sequence) lastVerbOf(h Holder) string {
	for _, c := range slices.Backward(s) {
		if c.Holder == h {
			return c.Base()
		}
	}
	return ""
}

// allAbilities has the abilities of a lock with every optional call. A saved probe names its
// sequence, but not the abilities of its lock. So Sequence.step works out the probe's Step with
// these abilities, and a sequence has the same Step for every lock.
//
// Abilities.Threads is left out. Every call of A2 is therefore illegal, so a sequence that uses A2
// has no Step and gets no fault. That is deliberate: a fault is aimed at a request by counting the
// victim's requests, and the requests of two threads come in no fixed order. The reaction Overlaps
// and the continuations test a second thread together with a fault instead.
var allAbilities = Abilities{Shared: true, Downgrades: true, Reentrant: true, ReadInWrite: true, Manual: true, Closes: true}

// step returns the Step for the last call of s, or the zero Step if no fault is injected in that
// call.
func (s Sequence) step() Step {
	t, legal := model{Abilities: allAbilities}.lastTransition(s)
	// Faults are injected only in simple situations: no VerbPass came before the last call, the
	// sequence has no VerbBusy, the victim has no second lock, and the observer is not in the
	// queue.
	simple := !t.from.passed && !t.from.holdsOtherLock && t.from.leases[C].State == LeaseIdle
	if !legal || !simple || s.hasVerb(VerbBusy) {
		return Step{}
	}
	own := t.from.leases[A]
	c := t.call
	mode := ""
	if own.Shared || c.Shared() {
		mode = sharedSuffix
	}
	switch {
	case own.State == LeaseWaiting && c.Holder == B && c.Verb() == VerbRelease:
		// The contender releases the lock for which the victim waits. Faults are aimed at the requests
		// with which the victim then takes the lock.
		return Step{Name: StepHandOff + mode, Call: Acquiring, Repeats: true}
	case c.Holder != A || c.verb.kind == "":
		return Step{}
	case c.Verb() == VerbPass && own.State == LeaseIdle:
		return Step{}
	case c.Verb() == VerbPass && own.State == LeaseWaiting:
		return Step{Name: StepWaiting + mode, Call: Acquiring, Repeats: true, Secondary: true}
	case c.Verb() == VerbPass:
		return Step{Name: StepHold + mode, Call: Renewing, Repeats: true}
	case c.Base() == VerbWait:
		// Keep the fault armed after the step, because its moment may not have come yet. For example,
		// the victim sends a request that the store answers only once the lock is free, and the fault
		// is to lose that reply. The lock becomes free only after the script's last call, when the
		// probe releases the remaining leases.
		return Step{Name: VerbWait + mode, Call: Acquiring, Repeats: true, StaysArmed: true}
	case c.Acquires() && t.from.free(c.Shared()):
		// After a crash (t.from.orphan), the acquire polls until the crashed client's lease has
		// expired. So its requests repeat.
		return Step{Name: StepAcquire + mode, Call: Acquiring, Repeats: t.from.orphan}
	case c.Verb() == VerbCancel:
		return Step{Name: VerbCancel, Call: Acquiring, Secondary: true}
	case c.Verb() == VerbRelease && t.from.leases[B].State == LeaseHolding:
		// The victim is one of two shared holders, so its release must leave the lock taken.
		return Step{Name: "release-one", Call: Releasing}
	}
	return Step{Name: c.Base() + mode, Call: c.verb.kind}
}

// Contains reports whether s makes all calls of t in their order, possibly with other calls between
// them. VerbAcquire in t also matches a try or a wait in the same mode.
//
// The holders of t may have other names in s. For example, "B.try+A.wait+B.release" contains
// "A.acquire+A.release", with holder B in the place of holder A. If two holders belong to the same
// client in t, their counterparts in s must too. If they belong to different clients, so must their
// counterparts.
func (s Sequence) Contains(t Sequence) bool {
	return s.contains(t, map[Holder]Holder{})
}

// contains is like Contains, but some holders have already been matched. The second argument maps
// each matched holder of t to its holder in s.
func (s Sequence) contains(t Sequence, renamed map[Holder]Holder) bool {
	if len(t) == 0 {
		return true
	}
	want := t[0]
	for i, c := range s {
		bothAcquire := want.Base() == VerbAcquire && c.Acquires() && c.Shared() == want.Shared()
		alike := c.verb == want.verb || bothAcquire
		if !alike {
			continue
		}
		// VerbPass has no holder to rename.
		if c.Verb() == VerbPass {
			return s[i+1:].contains(t[1:], renamed)
		}
		// For c to match, want.Holder must be renamed to c.Holder, which must fit the earlier
		// renamings. For example, if holder A was renamed to B, then A cannot now be renamed to C, and
		// no other holder can be renamed to B. The same rule applies to the holders' clients.
		names := map[Holder]Holder{want.Holder: c.Holder}
		for from, to := range renamed {
			holdersAgree := (from == want.Holder) == (to == c.Holder)
			clientsAgree := (from.Role() == want.Holder.Role()) == (to.Role() == c.Holder.Role())
			alike = alike && holdersAgree && clientsAgree
			names[from] = to
		}
		if alike && s[i+1:].contains(t[1:], names) {
			return true
		}
	}
	return false
}

// The results of Sequence.Features that are not the names of verbs.
const (
	// FeatureThread is a call by the victim's second thread.
	FeatureThread = "thread"
	// FeatureShared is an acquire in shared mode.
	FeatureShared = "shared"
)

// Features returns what sets s apart from plain acquiring, holding and releasing, which every probe
// does. For example, the features of "A.acquire-shared+A.renew" are "shared" and "renew". A feature
// is FeatureThread, FeatureShared, or the name of a verb. The verbs that begin an acquire are left
// out, as are VerbRelease and VerbPass. The result follows the order of the calls, and may have
// repetitions. Findings are grouped and titled by the features of their scripts.
func (s Sequence) Features() (features []string) {
	for _, c := range s {
		if c.Holder == A2 {
			features = append(features, FeatureThread)
		}
		if c.Shared() {
			features = append(features, FeatureShared)
		}
		if !c.Acquires() && c.Verb() != VerbRelease && c.Verb() != VerbPass {
			features = append(features, c.Verb())
		}
	}
	return features
}

// Disturbs reports whether s crashes or closes a client, or delays a request. To save time, several
// probes may use the same client as their victim. A probe with such a sequence needs a victim of
// its own, because it could leave that client broken.
func (s Sequence) Disturbs() bool { return s.hasVerb(VerbCrash, VerbClose, VerbBusy) }

// hasVerb reports whether s contains a call with one of the given verbs.
func (s Sequence) hasVerb(verbs ...string) bool {
	return slices.ContainsFunc(s, func(c Call) bool { return slices.Contains(verbs, c.Verb()) })
}
