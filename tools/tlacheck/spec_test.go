package main

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var dir = filepath.Join("..", "..", "docs", "spec")

// notModeled are the rules that no module can express, with the reason.
var notModeled = map[string]string{
	"unanswered-is-failure": "it gives a wrong answer to the caller, and the modules have no answers",
	"several-not-sorted":    "it takes two locks for two clients to wait for each other, and the modules have one",
	"reader-passes-writer":  "it takes three clients to starve one, which is too much for CI",
}

func TestModelsCoverLockMutants(t *testing.T) {
	source, err := os.ReadFile(filepath.Join("..", "..", "lock", "mutant.go"))
	if err != nil {
		t.Fatal(err)
	}
	modelled := map[string]bool{}
	for _, m := range broken() {
		modelled[m.Name] = true
	}
	rules := regexp.MustCompile(`(?m)^\t\t"([a-z-]+)": +func`).FindAllStringSubmatch(string(source), -1)
	if len(rules) < 15 {
		t.Fatalf("found %d rules in lock/mutant.go", len(rules))
	}
	for _, rule := range rules {
		if modelled[rule[1]] == (notModeled[rule[1]] != "") {
			t.Errorf("%s: modelled %t, beyond the modules: %q", rule[1], modelled[rule[1]], notModeled[rule[1]])
		}
		delete(modelled, rule[1])
	}
	maps.DeleteFunc(modelled, func(rule string, _ bool) bool { return rule == "equal-beats" })
	if len(modelled) > 0 {
		t.Errorf("lock/mutant.go has none of %v", modelled)
	}
}

// A bug that no module mentions would never be enabled.
func TestModelConfig(t *testing.T) {
	for _, m := range slices.Concat(small(), large(), simulatedRuns(1)) {
		if m.Runs > 0 {
			continue
		}
		own, err := os.ReadFile(filepath.Join(dir, m.Module+".cfg"))
		if err != nil {
			t.Fatal(err)
		}
		config, err := m.config(string(own))
		if err != nil {
			t.Errorf("%s: %v", m.Name, err)
		}
		module, err := os.ReadFile(filepath.Join(dir, m.Module+".tla"))
		if err != nil {
			t.Fatal(err)
		}
		for _, set := range m.Set {
			if !strings.Contains(config, "\n  "+set+"\n") {
				t.Errorf("%s: %s is not in\n%s", m.Name, set, config)
			}
		}
		if m.Breaks != "" && !strings.Contains(string(module), `"`+m.Name+`"`) {
			t.Errorf("%s.tla does not know the rule %s", m.Module, m.Name)
		}
	}
	m := model{Module: "Lock", Set: []string{"Other = 1"}}
	if _, err := m.config("CONSTANTS\n  TTL = 1\n"); err == nil {
		t.Error("a constant that does not exist was set")
	}
}

func TestConclusions(t *testing.T) {
	const (
		counts = "12 states generated, 7 distinct states found, 3 states left on queue.\n"
		depth  = "The depth of the complete state graph search is 5.\n"
		trace  = "State 1: <Initial predicate>\n\nState 2: <Tick line 1>\n"
	)
	for _, c := range []struct{ must, out, want string }{
		{"", finished + "\n" + counts + depth, "holds"},
		{"TokensRise", finished + "\n" + counts + depth, "NOT NOTICED"},
		{"TokensRise", "Error: Action property TokensRise is violated.\n" + trace + counts, "breaks TokensRise"},
		{"", "Error: Invariant MutualExclusion is violated.\n" + trace + counts, "BREAKS MutualExclusion"},
		{forgotten, "Error: " + temporal + "\n" + trace + counts, "breaks " + forgotten},
		{"", "Error: TLC threw an unexpected exception.\n" + counts, ""},
		{"", finished, ""},
	} {
		r, ok := parse(model{Breaks: c.must}, c.out)
		switch {
		case !ok && c.want != "":
			t.Errorf("no conclusion from\n%s", c.out)
		case ok && (r.conclusion() != c.want || r.States != 7 || r.asExpected() != (strings.ToUpper(c.want[:3]) != c.want[:3])):
			t.Errorf("%s with %d states, expected %t, want %q", r.conclusion(), r.States, r.asExpected(), c.want)
		}
	}
}

// Runs in which nothing happens would match any specification.
func TestSimulatedRunsCoverEveryStep(t *testing.T) {
	found := map[string]int{}
	for seed := range uint64(100) {
		run, err := simulate(seed+1, "")
		if err != nil {
			t.Fatal(err)
		}
		var before write
		for _, x := range run {
			for _, h := range x.holders {
				switch {
				case h.known:
				case h.client != x.client:
					found["successor"]++
				case before.names(h.id) && !slices.Contains(before.queue, h.id):
					found["renewal"]++
				case len(x.holders) > 1:
					found["reader joins"]++
				case len(before.holders) > 0:
					found["takeover"]++
				default:
					found["grant"]++
				}
			}
			if x.at-x.sent > runTTL/3 {
				found["late write"]++
			}
			before = x
		}
	}
	t.Log(found)
	for _, what := range []string{"grant", "renewal", "takeover", "reader joins", "late write", "successor"} {
		if found[what] == 0 {
			t.Errorf("no %s in 100 runs", what)
		}
	}
}

func TestConfirmRequiresMatchingRule(t *testing.T) {
	moves := parseMoves(`/\ told = <<<<>>, {<<>>, <<"exclusive", a>>}, <<"write", a, {a}, {}>>>>
/\ told = <<<<"tick">>, {<<"learn", a>>}, <<>>>>
/\ told = <<<<>>, {<<"exclusive", b>>}, <<"write", b, {b}, {}>>>>
/\ told = <<<<>>, {<<"learn", b>>}, <<>>>>`)
	if got, want := formatMoves(moves), "a exclusive, a write (a), tick, a learn, b exclusive, b write (b), b learn"; got != want {
		t.Fatalf("%s, want %s", got, want)
	}
	for rule, shows := range map[string]bool{"early-takeover": true, "beat-ignored": false, "token-not-raised": false} {
		if err := confirm(&result{Name: rule, Broken: "MutualExclusion", Replayed: moves}); (err == nil) != shows {
			t.Errorf("%s: %v", rule, err)
		}
	}
}
