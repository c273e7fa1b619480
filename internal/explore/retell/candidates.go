package retell

// This file chooses which actions a candidate has, and puts sleeps between them.

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/racefile"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
)

// A Candidate is a race that may show the symptom.
type Candidate struct {
	// Text is its file, without a comment.
	Text string
	// Length is about how long it takes to play.
	Length time.Duration
	plan
	// draft is the one that has written it.
	draft *Draft
}

// A plan is what a candidate is written from.
type plan struct {
	actions  []*action
	settings []setting
	wording  wording
}

// A wording says how an acquire is written that a correct lock may keep waiting.
type wording int

const (
	asTry   wording = iota // as a try if it was granted at once, and otherwise asStart
	asStart                // it is started, and a sleep follows
	asMade                 // the race waits for the grant
)

// A detail says how much of the record a candidate has. Each includes the ones before it.
type detail int

const (
	// citedTurns are those that the symptom cites, that a fault hit, or that hold the lock at the end. Time passes
	// only before the last of them, and from the first fault on.
	citedTurns detail = iota
	// grantedTurns are all that got the lock.
	grantedTurns
	// allButChallenges leaves out only the observer's tries that were refused.
	allButChallenges
	everything
)

// maxSteps is the number of steps beyond which a file would explain nothing.
const maxSteps = 40

// Candidates returns a few races, from the shortest to the most complete. It returns none if the symptom
// has too long a history.
func (d *Draft) Candidates() (all []Candidate) {
	if !slices.ContainsFunc(d.actions, func(a *action) bool { return a.kind == calls }) {
		return nil
	}
	drafts := []*Draft{d}
	if slow := d.withSlowReplies(); slow != nil {
		drafts = append(drafts, slow)
	}
	for level := range everything + 1 {
		for _, draft := range drafts {
			c, ok := draft.candidate(level)
			if ok && !slices.ContainsFunc(all, func(o Candidate) bool { return o.Text == c.Text }) {
				all = append(all, c)
			}
		}
	}
	return all
}

// candidate returns the race with the given detail. ok is as for write.
func (d *Draft) candidate(level detail) (_ Candidate, ok bool) {
	wordings := [...]wording{asTry, asTry, asStart, asMade}
	actions := d.withSleeps(d.choose(level), level)
	if level == allButChallenges {
		actions = d.withRenewal(actions)
	}
	return d.write(plan{actions, d.settings(), wordings[level]})
}

// choose returns the actions that a candidate with the given detail has.
func (d *Draft) choose(level detail) (chosen []*action) {
	for i, a := range d.actions {
		t := a.turn
		keep := true
		switch {
		case a.kind == heals:
			keep = level >= allButChallenges || !isLoss(a.of.fault)
		case t == nil:
		case a.overdue && level >= allButChallenges:
			keep = false // to wait for longer than the probe did may give a graver symptom
		case a.kind == returns && level < everything && !(a.verb == racefile.Acquire && t.granted) && heldUp(d.actions[:i], t.client):
			keep = false // it has timed out, which a corrected lock may do later or not at all
		case t.cited || t.hit:
		case level == citedTurns:
			keep = t.granted && t.over == 0
		case level == grantedTurns:
			keep = t.granted
		case level == allButChallenges:
			keep = t.granted || t.client != script.Observer
		}
		if keep {
			chosen = append(chosen, a)
		}
	}
	return chosen
}

// isLoss reports whether f loses one message. The player ends such a fault by itself, once its client has got over it.
func isLoss(f fault.Fault) bool { return f.Span() == fault.Instant && f.AtRequest() }

// activeAfter returns the faults that have fired in the given actions, and have not ended.
func activeAfter(actions []*action) (active []*action) {
	for _, a := range actions {
		switch {
		case a.kind == injects && !a.fault.EndsAtOnce():
			active = append(active, a)
		case a.kind == heals:
			active = slices.DeleteFunc(active, func(f *action) bool { return f == a.of })
		}
	}
	return active
}

// heldUp reports whether a fault keeps the client, or one of its calls, from making progress after the given actions.
func heldUp(actions []*action, client int) bool {
	return slices.ContainsFunc(activeAfter(actions), func(a *action) bool {
		f := a.fault
		return (f.Target == client || f.Target == fault.Store) && f.Effect.Info().Blocks && f.Span() != fault.Instant
	})
}

// withSleeps returns the actions with a sleep wherever the generator let time pass, and not waited for an event.
func (d *Draft) withSleeps(actions []*action, level detail) (all []*action) {
	if len(actions) == 0 {
		return nil
	}
	now := actions[0].at
	for i, a := range actions {
		gap := a.at - now
		now = a.at
		// A probe often waits a sixth of a lease for something that does not come. Such a wait matters only if it
		// decides how long a fault lasts.
		shortest := d.ttl / 20
		if level < allButChallenges && a.kind != heals {
			shortest = d.ttl / 4
		}
		switch {
		case a.kind == returns:
			a = new(*a)
			a.length = gap
		case a.kind == injects && a.fault.AtRequest(), gap < shortest:
		case level == citedTurns && !timeMatters(actions, i):
		case a.kind == heals:
			all = append(all, &action{kind: sleeps, at: a.at, length: gap})
		default: // the probe may have waited until just after a limit
			all = append(all, &action{kind: sleeps, at: a.at, length: roundUp(gap-d.ttl/500, d.ttl/20)})
		}
		all = append(all, a)
	}
	// The checker allows a race somewhat more time than a probe, because it knows less about the lock.
	rest := d.end - now
	if last := actions[len(actions)-1]; last.kind == heals && !scenario.Simulated(d.run.Scenario.Backend) {
		rest = max(rest, d.ttl/10) // a real client needs a moment to react
	}
	if level == everything {
		rest = max(rest, d.ttl/2) // long enough for a renewal, which may be what turns a limitation into a bug
	}
	if rest > d.ttl/20 {
		all = append(all, &action{kind: sleeps, at: d.end, length: roundUp(rest+rest/8+d.ttl/8, d.ttl/4)})
	}
	return all
}

// withRenewal returns the actions with time for a renewal after the first grant. A race measures nothing, so until
// it has seen a renewal, the checker allows for a session, which excuses more than the probe did.
func (d *Draft) withRenewal(actions []*action) []*action {
	i := slices.IndexFunc(actions, func(a *action) bool { return a.kind == injects || a.kind == returns && a.turn.granted })
	if d.profile.Session || d.profile.RenewEvery == 0 || i < 0 || actions[i].kind == injects {
		return actions
	}
	length := roundUp(d.profile.RenewEvery.D()+d.ttl/20, d.ttl/10)
	return slices.Insert(actions, i+1, &action{kind: sleeps, at: actions[i].at, length: length})
}

// timeMatters guesses whether the symptom needs the time that passed before the action with index i.
func timeMatters(actions []*action, i int) bool {
	afterFault := slices.ContainsFunc(actions[:i], func(a *action) bool { return a.kind == injects })
	return afterFault || !slices.ContainsFunc(actions[i+1:], func(a *action) bool { return a.kind == calls })
}

func roundUp(d, unit time.Duration) time.Duration { return (d + unit - 1).Truncate(unit) }

// Shorten removes from c, which shows the symptom, whatever it can, and returns the rest. shows plays the text of
// a race, and reports whether that shows the symptom. The faults stay, because without one the race could show
// another bug with the same symptom.
func (c Candidate) Shorten(shows func(text string) bool) Candidate {
	tried := map[string]bool{c.Text: true}
	try := func(p plan) bool {
		shorter, ok := c.draft.write(p)
		if !ok || tried[shorter.Text] {
			return false
		}
		if tried[shorter.Text] = true; !shows(shorter.Text) {
			return false
		}
		c = shorter
		return true
	}
	for changed := true; changed; {
		changed = false
		for w := range c.wording {
			if try(plan{c.actions, c.settings, w}) {
				break
			}
		}
		for _, a := range slices.Backward(c.actions) {
			if goes := removal(a); goes != nil {
				changed = try(plan{slices.DeleteFunc(slices.Clone(c.actions), goes), c.settings, c.wording}) || changed
			}
		}
	}
	for _, s := range c.settings {
		if s.optional {
			try(plan{c.actions, slices.DeleteFunc(slices.Clone(c.settings), func(o setting) bool { return o == s }), c.wording})
		}
	}
	return c
}

// removal returns which actions go if a does, or nil if a must stay.
func removal(a *action) func(*action) bool {
	switch {
	case a.kind == injects, a.kind == heals && !isLoss(a.of.fault):
		return nil
	case a.kind == returns:
		return nil // without it, only luck would let the call return before the next step
	case a.kind == calls && a.verb == racefile.Acquire:
		return func(o *action) bool { return o.turn == a.turn }
	}
	return func(o *action) bool { return o == a || o.of == a }
}
