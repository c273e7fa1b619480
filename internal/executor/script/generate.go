package script

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
)

// A Call is one call of a generated script.
type Call struct {
	Holder Holder
	verb   *verb
}

// Verb returns the name of the call, such as "acquire-shared".
func (c Call) Verb() string { return c.verb.name }

// Base is like Verb, without the mode of an acquire.
func (c Call) Base() string {
	if c.verb.kind != Acquiring {
		return c.Verb()
	}
	return strings.TrimSuffix(c.Verb(), sharedSuffix)
}

// Shared reports whether c is an acquire in shared mode.
func (c Call) Shared() bool { return c.Base() != c.Verb() }

// Acquires reports whether c begins an acquire of the first lock.
func (c Call) Acquires() bool { return c.verb.kind == Acquiring && c.Verb() != VerbCancel }

// suitsBusy reports whether c can follow VerbBusy: it is a call of A on the first lock.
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

// Text describes the call in a story: who makes it, if anybody, and what it does.
func (c Call) Text() (who, what string) {
	if c.Verb() == VerbPass {
		return "", c.verb.text
	}
	return c.Holder.String(), c.verb.text
}

// alphabet returns every call by every holder.
var alphabet = sync.OnceValue(func() (calls []Call) {
	all := verbs()
	for h := range Holders {
		for i := range all {
			calls = append(calls, Call{h, &all[i]})
		}
	}
	return calls
})

// A Sequence is the calls of a generated script. Its name joins them, as in "A.acquire+B.wait+pass".
type Sequence []Call

func (s Sequence) String() string {
	names := make([]string, len(s))
	for i, c := range s {
		names[i] = c.String()
	}
	return strings.Join(names, "+")
}

// callsByName maps the name of each call to it. For pass, that is the call of A.
var callsByName = sync.OnceValue(func() map[string]Call {
	calls := map[string]Call{}
	for _, c := range slices.Backward(alphabet()) {
		calls[c.String()] = c
	}
	return calls
})

// maxCalls bounds a sequence that is read from a file.
const maxCalls = 64

// Parse returns the sequence with a name. It does not check that the calls are legal.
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

// calls is like Parse, for a name that is known to be valid.
func calls(name string) Sequence {
	s, err := Parse(name)
	if err != nil {
		panic(err)
	}
	return s
}

// after returns the state after a call, and whether that is legal.
func (m model) after(c Call) (_ model, legal bool) {
	if !c.verb.legal(&m, c.Holder) || m.busy && !c.suitsBusy() {
		return m, false
	}
	m.busy = false
	c.verb.apply(&m, c.Holder)
	m.wake()
	return m, true
}

// A transition is a call in a state.
type transition struct {
	from model
	call Call
}

// last returns the last transition of s from m, and whether all its calls are legal.
func (m model) last(s Sequence) (t transition, legal bool) {
	for _, c := range s {
		t = transition{m, c}
		m, legal = m.after(c)
		if !legal {
			break
		}
	}
	return t, legal
}

// Legal reports whether a lock with the given abilities has all calls of s, in their states. A call must follow VerbBusy.
func (s Sequence) Legal(a Abilities) bool {
	t, legal := model{Abilities: a}.last(s)
	return legal && t.call.Verb() != VerbBusy
}

// all yields the legal sequences of n calls from m.
func (m model) all(n int) iter.Seq[Sequence] {
	return func(yield func(Sequence) bool) {
		if n == 0 {
			yield(nil)
			return
		}
		for _, c := range alphabet() {
			next, legal := m.after(c)
			if !legal {
				continue
			}
			for rest := range next.all(n - 1) {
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

// redundant reports whether another script does the same as s: its mirror image, or s without its last call. The
// ending holds a renewed lease anyway, and VerbBusy only affects the next call.
func (m model) redundant(s Sequence) bool {
	if last := s[len(s)-1].Verb(); last == VerbBusy || last == VerbPass && !m.Fixed {
		return true
	}
	_, mirrored := m.last(s.mirror())
	return s[0].Holder == B && mirrored && !slices.ContainsFunc(s, func(c Call) bool { return c.Holder == A2 })
}

// Sequences yields all legal sequences of n calls, up to symmetry.
func Sequences(a Abilities, n int) iter.Seq[Sequence] {
	m := model{Abilities: a}
	return func(yield func(Sequence) bool) {
		for s := range m.all(n) {
			if !m.redundant(s) && !yield(s) {
				return
			}
		}
	}
}

// The default depths. Each further call makes about ten times as many scripts.
const (
	// Depth is the number of calls up to which every sequence is a script.
	Depth = 3
	// Reach is the number of calls up to which a sequence is a script if it makes a new call in some state.
	Reach = 4
	// Continued is the number of calls in a continuation.
	Continued = 2
)

// Generate returns the default scripts, shortest first: all of up to Depth calls, and up to Reach calls one
// for each call in each state.
func Generate(a Abilities) (scripts []Sequence) {
	seen := map[transition]bool{}
	for n := 1; n <= Reach; n++ {
		for s := range Sequences(a, n) {
			t, _ := model{Abilities: a}.last(s)
			if n <= Depth || !seen[t] {
				seen[t], scripts = true, append(scripts, s)
			}
		}
	}
	return scripts
}

// A Situation is the state in which a fault has left the victim and the contender.
type Situation struct{ Victim, Contender Lease }

// Continuations returns all sequences of up to Continued calls that are legal in a situation, shortest first.
func Continuations(a Abilities, s Situation) (all []Sequence) {
	m := model{Abilities: a, recovering: true}
	m.leases[A], m.leases[B] = s.Victim, s.Contender
	for n := 1; n <= Continued; n++ {
		all = slices.AppendSeq(all, m.all(n))
	}
	return all
}

// Sites returns the scripts in whose last call faults begin, shortest first. There is one for each call of
// the victim, with and without a contender, and on a new and a used lock. There is also one that holds a lease
// after each call that gives or changes one.
func Sites(a Abilities) (scripts []Sequence) {
	type site struct {
		step, verb, after        string
		contended, used, crashed bool
	}
	seen := map[site]bool{}
	for n := 1; n <= Reach; n++ {
		for s := range (model{Abilities: a}).all(n) {
			t, _ := model{Abilities: a}.last(s)
			used := t.call.Acquires() && slices.ContainsFunc(s, func(c Call) bool { return c.Holder == A && c.Verb() == VerbRelease })
			at := site{s.step().Name, t.call.Verb(), "", t.from.leases[B].Phase != PhaseIdle, used, t.from.orphan}
			origin := s[:n-1].lastVerbOf(A)
			switch {
			case s.step().Holds() && origin != VerbAcquire:
				at = site{step: at.step, after: origin}
			case n > Depth:
				continue
			case t.call.verb.kind == Reentering:
				at.after = t.from.leases[A].inner
			}
			if at.step != "" && !seen[at] {
				seen[at], scripts = true, append(scripts, s)
			}
		}
	}
	return scripts
}

// lastVerbOf returns the last call of a holder, without its mode, or "".
func (s Sequence) lastVerbOf(h Holder) string {
	for _, c := range slices.Backward(s) {
		if c.Holder == h {
			return c.Base()
		}
	}
	return ""
}

// everything has all abilities. The step of a sequence does not depend on them.
var everything = Abilities{Shared: true, Downgrades: true, Reentrant: true, ReadInWrite: true, Manual: true, Closes: true}

// step returns the step that the last call of s is, or the zero Step if no fault begins there.
func (s Sequence) step() Step {
	t, legal := model{Abilities: everything}.last(s)
	simple := !t.from.passed && !t.from.other && t.from.leases[C].Phase == PhaseIdle
	if !legal || !simple || s.has(VerbBusy) {
		return Step{}
	}
	own, c := t.from.leases[A], t.call
	mode := ""
	if own.Shared || c.Shared() {
		mode = sharedSuffix
	}
	switch {
	case own.Phase == PhaseWaiting && c.Holder == B && c.Verb() == VerbRelease:
		return Step{Name: StepHandOff + mode, Call: Acquiring, Repeats: true}
	case c.Holder != A || c.verb.kind == "":
		return Step{}
	case c.Verb() == VerbPass && own.Phase == PhaseIdle:
		return Step{}
	case c.Verb() == VerbPass && own.Phase == PhaseWaiting:
		return Step{Name: StepWaiting + mode, Call: Acquiring, Repeats: true, Secondary: true}
	case c.Verb() == VerbPass:
		return Step{Name: StepHold + mode, Call: Renewing, Repeats: true}
	case c.Base() == VerbWait: // a watch gets its reply only at the hand-off
		return Step{Name: VerbWait + mode, Call: Acquiring, Repeats: true, StaysArmed: true}
	case c.Acquires() && t.from.free(c.Shared()):
		return Step{Name: StepAcquire + mode, Call: Acquiring, Repeats: t.from.orphan}
	case c.Verb() == VerbCancel:
		return Step{Name: VerbCancel, Call: Acquiring, Secondary: true}
	case c.Verb() == VerbRelease && t.from.leases[B].Phase == PhaseHolding:
		return Step{Name: "release-one", Call: Releasing}
	}
	return Step{Name: c.Base() + mode, Call: c.verb.kind}
}

// Contains reports whether s makes the calls of t in their order, after some renaming of the holders that
// keeps their clients apart. Any way to acquire counts as a blocking acquire.
func (s Sequence) Contains(t Sequence) bool {
	return s.contains(t, map[Holder]Holder{})
}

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
		if c.Verb() == VerbPass {
			return s[i+1:].contains(t[1:], renamed)
		}
		names := map[Holder]Holder{want.Holder: c.Holder}
		for from, to := range renamed {
			alike = alike && (from == want.Holder) == (to == c.Holder) && (from.Role() == want.Holder.Role()) == (to.Role() == c.Holder.Role())
			names[from] = to
		}
		if alike && s[i+1:].contains(t[1:], names) {
			return true
		}
	}
	return false
}

// The features of a sequence that are no verbs.
const (
	FeatureThread = "thread"
	FeatureShared = "shared"
)

// Features returns what s does beyond taking, holding and releasing a lock, as every probe does: its other verbs,
// and its uses of a second thread or of the shared mode, in their order.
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

// Disturbs reports whether s crashes or closes a client, or delays its request.
func (s Sequence) Disturbs() bool { return s.has(VerbCrash, VerbClose, VerbBusy) }

// has reports whether s has a call with one of the verbs.
func (s Sequence) has(verbs ...string) bool {
	return slices.ContainsFunc(s, func(c Call) bool { return slices.Contains(verbs, c.Verb()) })
}
