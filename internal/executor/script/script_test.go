package script

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
)

var update = flag.Bool("update", false, "update the golden file")

// able has every call.
var able = Abilities{Shared: true, Downgrades: true, Reentrant: true, ReadInWrite: true, Manual: true, Closes: true, Threads: true}

// locks are the abilities for which whole lists of scripts are checked.
var locks = []Abilities{{}, {Fixed: true, Manual: true}, {Permanent: true, Threads: true}, {Shared: true, ReadInWrite: true}, able}

func names(list []Sequence) (all []string) {
	for _, s := range list {
		all = append(all, s.String())
	}
	return all
}

// checkList checks that the sequences are legal from m, are known by their names, and come shortest first.
func checkList(t *testing.T, m model, list []Sequence) {
	t.Helper()
	if len(list) == 0 || !slices.IsSortedFunc(list, func(a, b Sequence) int { return len(a) - len(b) }) {
		t.Errorf("%+v: the list is empty, or not shortest first", m)
	}
	seen := map[string]bool{}
	for _, s := range list {
		_, legal := m.lastTransition(s)
		parsed, err := Parse(s.String())
		switch {
		case !legal:
			t.Errorf("%+v: %s is not legal", m, s)
		case !slices.Equal(parsed, s):
			t.Errorf("%s is parsed as %s, %v", s, parsed, err)
		case seen[s.String()]:
			t.Errorf("%+v: there are two of %s", m, s)
		}
		seen[s.String()] = true
	}
}

func TestLists(t *testing.T) {
	leases := []Lease{{}, {State: LeaseWaiting}, {State: LeaseHolding}, {State: LeaseHolding, Shared: true}, {State: LeaseStale}, {State: LeaseUnreleased}}
	for _, a := range locks {
		checkList(t, model{Abilities: a}, Generate(a))
		checkList(t, model{Abilities: a}, Sites(a))
		for _, victim := range leases {
			for _, contender := range leases[:4] {
				m := model{Abilities: a, leases: [Holders]Lease{A: victim, B: contender}, recovering: true}
				checkList(t, m, Continuations(a, Situation{victim, contender}))
			}
		}
	}
}

// A run claims "all scripts of up to Depth calls". One is left out only if another does the same.
func TestGenerateIsExhaustive(t *testing.T) {
	for _, a := range locks {
		generated := map[string]bool{}
		for _, name := range names(Generate(a)) {
			generated[name] = true
		}
		for n := 1; n <= Depth; n++ {
			for s := range (model{Abilities: a}).legalSequences(n) {
				if !a.Fixed && s[n-1].Verb() == VerbPass { // the ending does that
					s = s[:n-1]
				}
				if len(s) > 0 && s[len(s)-1].Verb() == VerbBusy { // no call follows that it could affect
					continue
				}
				if !generated[s.String()] && !generated[s.mirror().String()] {
					t.Errorf("%+v: %s is missing", a, s)
				}
			}
		}
	}
}

func TestLegal(t *testing.T) {
	for name, want := range map[string]bool{
		"A.release":                         false,
		"pass":                              false,
		"A.wait":                            false,
		"C.acquire":                         false,
		"A2.acquire":                        false,
		"A.acquire+A.acquire":               false,
		"A.acquire+B.acquire":               false,
		"A.acquire+A.cancel":                false,
		"A.acquire+A.leave":                 false,
		"A.acquire+pass+pass":               false,
		"A.acquire+B.wait+B.release":        false,
		"A.acquire+A.reenter+A.release":     false,
		"A.acquire+A.crash+A.try":           false,
		"B.acquire+B.renew":                 false,
		"B.acquire+A.try+A.release":         false,
		"A.acquire-shared+A.downgrade":      false,
		"A.acquire-shared+A.read-in-write":  false,
		"A.acquire-shared+B.acquire-shared": true,
		"A.acquire+A.crash+B.acquire":       true,

		"A.acquire+B.wait+A.release+B.release":      true,
		"A.acquire+B.wait+B.cancel+B.wait":          true,
		"A.acquire+A.reenter+A.leave+A.release":     true,
		"A.acquire+A.downgrade+B.acquire-shared":    true,
		"A.acquire-shared+B.wait+A2.acquire-shared": false,
		"A.acquire+B.wait+C.wait+A2.wait":           false,
	} {
		if got := mustParse(name).Legal(able); got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}

func TestAbilitiesGateCalls(t *testing.T) {
	for _, c := range []struct {
		script        string
		with, without Abilities
	}{
		{"A.acquire-shared", Abilities{Shared: true}, Abilities{}},
		{"A.acquire+B.wait-shared", Abilities{Shared: true}, Abilities{}},
		{"A.acquire+A.downgrade", Abilities{Shared: true, Downgrades: true}, Abilities{Shared: true}},
		{"A.acquire+A.reenter", Abilities{Reentrant: true}, Abilities{ReadInWrite: true}},
		{"A.acquire+A.read-in-write", Abilities{ReadInWrite: true}, Abilities{Shared: true, Reentrant: true}},
		{"A.acquire+A.renew", Abilities{Manual: true}, Abilities{Fixed: true}},
		{"A.acquire+A.close", Abilities{Closes: true}, Abilities{}},
		{"A.acquire+A2.try", Abilities{Threads: true}, Abilities{}},
		{"A.acquire+pass+B.acquire", Abilities{Fixed: true}, Abilities{}},
		{"A.acquire+A.crash", Abilities{}, Abilities{Permanent: true}},
	} {
		s := mustParse(c.script)
		if !s.Legal(c.with) || !slices.Contains(names(Generate(c.with)), c.script) {
			t.Errorf("%s is not generated with %+v", s, c.with)
		}
		if s.Legal(c.without) || slices.Contains(names(Generate(c.without)), c.script) {
			t.Errorf("%s is generated with %+v", s, c.without)
		}
	}
}

// The ending of each script holds its leases for longer than one lasts, and then releases them.
func TestKnownBugsHaveScripts(t *testing.T) {
	for bug, script := range map[string]string{
		"leaving a read inside a write ends both (redisson#891)": "A.acquire+A.read-in-write+A.leave",
		"a late reader's release ends both (redisson#1604)":      "A.acquire-shared+pass+B.acquire-shared+B.release",
		"a reader is not renewed once another has left":          "A.acquire-shared+A2.acquire-shared+A.release",
		"the release of one lock stops the renewal of another":   "A.acquire+A.acquire-other+A.release-other",
	} {
		for _, a := range []Abilities{{Shared: true, ReadInWrite: true, Threads: true}, able} {
			if !slices.Contains(names(Generate(a)), script) {
				t.Errorf("%s: %s is not generated with %+v", bug, script, a)
			}
		}
	}
}

func TestContinuations(t *testing.T) {
	holding := Lease{State: LeaseHolding}
	for _, c := range []struct {
		in         Situation
		has, lacks string
	}{
		{Situation{}, "A.try+A.release", "A.acquire"},
		{Situation{Victim: Lease{State: LeaseUnreleased}}, "A.release+B.try", "A.renew"},
		{Situation{Victim: holding}, "A.release+A.try", "A.crash"},
		{Situation{Victim: Lease{State: LeaseStale}, Contender: holding}, "A.renew+A.release", "B.try"},
		{Situation{Contender: holding}, "B.release+A.try", "A.wait"},
		{Situation{Victim: Lease{State: LeaseWaiting}, Contender: holding}, "B.crash+A.release", "A.release"},
	} {
		all := names(Continuations(able, c.in))
		if !slices.Contains(all, c.has) || slices.Contains(all, c.lacks) {
			t.Errorf("%+v: got %v, want %s and not %s", c.in, all, c.has, c.lacks)
		}
	}
}

func TestParseErrors(t *testing.T) {
	longest := strings.Repeat("pass+", maxCalls-1) + "pass"
	if _, err := Parse(longest); err != nil {
		t.Error(err)
	}
	for _, name := range []string{"", "acquire", "A.acquire+", "D.acquire", "A.lock", "A.pass", longest + "+pass"} {
		if s, err := Parse(name); err == nil {
			t.Errorf("%q is parsed as %s", name, s)
		}
	}
}

func TestContains(t *testing.T) {
	for _, c := range []struct {
		s, t     string
		contains bool
	}{
		{"A.acquire+A.release", "A.acquire+A.release", true},
		{"A.acquire+pass+B.wait+A.release", "A.acquire+pass+A.release", true},
		{"A.acquire", "A.acquire+A.release", false},
		{"A.acquire+A.release", "A.acquire+A.acquire", false},
		{"A.acquire+A.release", "A.acquire+pass", false},
		{"A.acquire+B.wait+B.cancel", "A.acquire+A.release", false},
		// Order
		{"A.acquire+A.renew+pass", "A.acquire+pass+A.renew", false},
		// Ways to acquire, and modes
		{"A.try", "A.acquire", true},
		{"A.acquire+B.wait-shared", "A.acquire-shared", true},
		{"A.acquire", "A.try", false},
		{"A.acquire-shared", "A.acquire", false},
		{"A.acquire+A.read-in-write", "A.acquire+A.reenter", false},
		// Holders
		{"B.acquire+pass+A.wait+B.release", "A.acquire+pass+B.wait+A.release", true},
		{"A.acquire+B.wait+A.release+B.release", "A.acquire+B.wait+B.release", true},
		{"A.acquire+B.wait+C.wait+C.cancel", "A.acquire+B.wait+B.cancel", true},
		{"A.acquire+B.wait+A.release", "A.acquire+B.wait+B.release", false},
		{"A.acquire+A2.wait", "A.acquire+B.wait", false},
		{"A.acquire+B.wait", "A.acquire+A2.wait", false},
		{"A.acquire+A.release+A.acquire", "A.acquire+A2.acquire", false},
	} {
		s, part := mustParse(c.s), mustParse(c.t)
		if contains := s.Contains(part); contains != c.contains {
			t.Errorf("%s and %s: Contains is %v", s, part, contains)
		}
	}
}

func TestFeaturesAndDisturbs(t *testing.T) {
	for name, want := range map[string][2]bool{
		"A.try+B.wait+pass+A.release": {true, false},
		"A.acquire+A.crash":           {false, true},
		"A.acquire+A.close":           {false, true},
		"A.acquire+A2.try":            {false, false},
		"A.acquire-shared":            {false, false},
	} {
		if s := mustParse(name); [2]bool{s.Features() == nil, s.Disturbs()} != want {
			t.Errorf("%s: Features is %q and Disturbs %v, want %v", s, s.Features(), s.Disturbs(), want)
		}
	}
}

func TestSitesCoverEveryCall(t *testing.T) {
	covered := map[string]bool{}
	for _, s := range Sites(able) {
		step, last := Probe{Script: s.String()}.FindStep(), s[len(s)-1]
		covered[last.String()] = true
		if step.Call == "" || last.Holder != A && !strings.HasPrefix(step.Name, StepHandOff) {
			t.Errorf("%s has the step %+v", s, step)
		}
	}
	for _, c := range alphabet() {
		if c.Holder == A && c.verb.kind != "" && !covered[c.String()] {
			t.Errorf("no fault begins in %s", c)
		}
	}
}

// A probe is known by its name alone, and a fault in a misspelled step would never begin.
func TestScriptsAndFaults(t *testing.T) {
	seen := map[string]bool{}
	add := func(name string) {
		if seen[name] {
			t.Errorf("there are two of %s", name)
		}
		seen[name] = true
	}
	for _, s := range Scripts() {
		add("script " + s.Name)
		if _, err := Parse(s.Name); err == nil || len(s.Calls) == 0 {
			t.Errorf("%s has the name of a sequence, or no calls", s.Name)
		}
	}
	sites := Sites(able)
	for effect, steps := range inSteps {
		for name := range steps {
			if !slices.ContainsFunc(sites, func(s Sequence) bool { return s.step().Name == name }) {
				t.Errorf("%s begins in the unknown step %s", effect, name)
			}
		}
	}
	probed := map[fault.Effect]bool{}
	for _, s := range sites {
		for index := range 2 {
			p := Probe{Script: s.String(), Point: Point{s.String(), index}}
			for p.Fault, p.Reaction = range s.step().Faults(fault.Trigger{Nth: index}, time.Second) {
				add(p.Name())
				probed[p.Fault.Effect] = true
				if err := p.Validate(); err != nil {
					t.Errorf("%s: %v", p.Name(), err)
				}
			}
		}
	}
	for _, e := range fault.Effects() {
		if probed[e] == slices.Contains(unprobed, e) {
			t.Errorf("%s must be either probed or listed as unprobed", e)
		}
	}
}

// The effects that are left out stand in for those that package fault may get.
func TestNewEffectsAreProbed(t *testing.T) {
	defer func(old []fault.Effect) { unprobed = old }(unprobed)
	unprobed = nil
	TestScriptsAndFaults(t)
}

func TestProbeNamesAndErrors(t *testing.T) {
	const s = "A.acquire"
	at, start := Point{Step: StepAcquire, Index: 1}, Point{Step: StepAcquire}
	late := fault.Fault{Effect: fault.DelayRequest, Nth: 1}
	behind := fault.Fault{Effect: fault.ClockOffset, Amount: -1}
	ofContender := fault.Fault{Effect: fault.Crash, Target: Contender}
	untriggered, negative := fault.Fault{Effect: fault.DelayRequest}, history.Profile{Lease: -1}
	for p, want := range map[Probe]string{
		{Script: s}:                              s,
		{Script: Hold}:                           Hold,
		{Script: s, Point: start, Fault: behind}: "acquire/0/clock-behind",
		{Script: s, Point: at, Fault: late, Reaction: Leaves}:                 "acquire/1/delay-request/leaves",
		{Script: s, Point: at, Fault: late, Then: "A.release+B.try"}:          "acquire/1/delay-request/A.release+B.try",
		{Script: s, Point: at, Fault: late, Second: Second{2, late, Cancels}}: "acquire/1/delay-request/then/2/delay-request/cancels",
		{Script: s, Point: at, Fault: late, Second: CutOff}:                   "acquire/1/delay-request/then/0/partition/tries",

		{Script: "none"}:                              `unknown script "none"`,
		{Script: s, Point: at}:                        `there is no fault "" at request 1`,
		{Script: s, Point: at, Fault: behind}:         `there is no fault "clock-offset" at request 1`,
		{Script: s, Point: start, Fault: late}:        `there is no fault "delay-request" at request 0`,
		{Script: s, Point: at, Fault: untriggered}:    untriggered.Validate().Error(),
		{Script: s, Point: start, Fault: ofContender}: `fault "crash c1": a probe disturbs only c0 and the store`,

		{Script: s, Point: Point{Index: -1}, Fault: behind}:                   `there is no fault "clock-offset" at request -1`,
		{Script: s, Point: at, Fault: late, Reaction: "hesitates"}:            `unknown reaction "hesitates"`,
		{Script: s, Point: at, Fault: late, Then: "A.lock"}:                   `unknown script "A.lock"`,
		{Script: s, Point: at, Fault: late, Second: Second{1, behind, Stays}}: `there is no fault "clock-offset" at request 1`,
		{Script: s, Point: at, Fault: late, Second: Second{0, behind, Stays}}: "a second fault must be at a request, or cut the victim off",
		{Script: s, Profile: negative}:                                        negative.Validate().Error(),
	} {
		got := p.Name()
		if err := p.Validate(); err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%+v: got %s, want %s", p, got, want)
		}
	}
}

// TestGolden shows a reviewer what a change to the model does to the simplest lock.
func TestGolden(t *testing.T) {
	const file = "testdata/mutex.txt"
	var a Abilities
	lines := []string{"# A renewed lock without further abilities. To update: go test -run Golden -update", "", "# Scripts of up to two calls"}
	counts := make([]int, Reach)
	for _, s := range Generate(a) {
		counts[len(s)-1]++
		if len(s) <= 2 {
			lines = append(lines, s.String())
		}
	}
	lines = append(lines, "", "# Scripts by their number of calls", fmt.Sprint(counts), "", "# Steps in which faults begin")
	for _, s := range Sites(a) {
		lines = append(lines, fmt.Sprintf("%-9s %s", s.step().Name, s))
	}
	lines = append(lines, "", "# Continuations of a failed release")
	lines = append(lines, names(Continuations(a, Situation{Victim: Lease{State: LeaseUnreleased}}))...)
	got := strings.Join(lines, "\n") + "\n"
	if *update {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), got); diff != "" {
		t.Errorf("%s (-want +got):\n%s", file, diff)
	}
}
