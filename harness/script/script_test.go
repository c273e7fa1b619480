package script

import (
	"slices"
	"testing"
)

// walk calls f for each action, before those of its body.
func walk(actions []Action, f func(Action)) {
	for _, a := range actions {
		f(a)
		walk(a.Body, f)
	}
}

// A probe is known by its name alone.
func TestNamesAreUnique(t *testing.T) {
	seen := map[string]bool{}
	add := func(name string) {
		if seen[name] {
			t.Errorf("there are two of %s", name)
		}
		seen[name] = true
	}
	for _, s := range Scripts() {
		add("script " + s.Name)
		for _, step := range s.Steps() {
			add("step " + step.Name)
		}
	}
	for _, f := range Faults() {
		add("fault " + f.Name)
		for _, site := range f.Sites {
			for _, step := range site.Steps {
				if !seen["step "+step] {
					t.Errorf("fault %s begins in the unknown step %s", f.Name, step)
				}
			}
		}
	}
}

// An action on a misspelled handle would do nothing, and its probe would pass.
func TestHandlesAreGivenBeforeUse(t *testing.T) {
	check := func(name string, actions ...Action) {
		// Only some aftermaths have a rival.
		given := []Handle{"", OfVictim, OfContender, OfAll, rival}
		walk(actions, func(a Action) {
			used := []Handle{a.Select.Of}
			for _, c := range slices.Concat(a.Guards, a.Ends) {
				used = append(used, c.Of)
			}
			walk([]Action{a}, func(b Action) {
				if slices.Contains([]Verb{VerbAcquire, VerbEnqueue, VerbTry, VerbPick}, b.Verb) && (a.Verb == b.Verb || a.Verb == VerbRepeat) {
					given = append(given, b.Handle)
				}
			})
			for _, h := range append(used, a.Handle) {
				if !slices.Contains(given, h) {
					t.Errorf("%s uses the handle %q, which no action has given", name, h)
				}
			}
		})
	}
	for _, s := range Scripts() {
		check(s.Name, s.Actions...)
	}
	for _, f := range Faults() {
		check(f.Name, f.Aftermath())
	}
}

func TestEveryFaultIsHealed(t *testing.T) {
	for _, f := range Faults() {
		heals := false
		walk([]Action{f.Then}, func(a Action) { heals = heals || a.Verb == VerbHeal })
		if !heals {
			t.Errorf("%s is never healed", f.Name)
		}
	}
}

func TestValidate(t *testing.T) {
	at := Point{Step: StepAcquire, Index: 1, Nth: 1}
	for p, valid := range map[Probe]bool{
		{Script: Turn}: true,
		{Script: Turn, Point: at, Fault: CutIn, Reaction: Leaves}: true,
		{Script: "none"}:                                               false,
		{Script: Turn, Point: at}:                                      false,
		{Script: Turn, Point: at, Fault: "clock-ahead"}:                false,
		{Script: Turn, Point: Point{Index: 1}, Fault: CutIn}:           false,
		{Script: Turn, Point: at, Fault: CutIn, Reaction: "hesitates"}: false,
	} {
		if err := p.Validate(); (err == nil) != valid {
			t.Errorf("%+v: got %v", p, err)
		}
	}
}
