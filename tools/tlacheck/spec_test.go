package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var dir = filepath.Join("..", "..", "docs", "spec")

// notModeled are the rules that Lock.tla cannot express, with the reason.
var notModeled = map[string]string{
	"several-not-sorted": "a deadlock takes two locks, and Lock.tla has one",
}

// queueRules are not in rules.go, which breaks only the rules of the lease record.
var queueRules = []string{"queue-ignored", "reader-passes-writer"}

func TestModelsCoverLockMutants(t *testing.T) {
	source, err := os.ReadFile(filepath.Join("..", "..", "subjects", "reference", "rules.go"))
	if err != nil {
		t.Fatal(err)
	}
	modelled := map[string]bool{}
	for _, m := range broken() {
		modelled[m.Name] = true
	}
	rules := regexp.MustCompile(`(?m)^\t"([a-z-]+)": `).FindAllStringSubmatch(string(source), -1)
	if len(rules) < 14 {
		t.Fatalf("found %d rules in subjects/reference/rules.go", len(rules))
	}
	for _, rule := range rules {
		if modelled[rule[1]] == (notModeled[rule[1]] != "") {
			t.Errorf("%s: modelled %t, beyond the modules: %q", rule[1], modelled[rule[1]], notModeled[rule[1]])
		}
		delete(modelled, rule[1])
	}
	for _, rule := range queueRules {
		delete(modelled, rule)
	}
	if len(modelled) > 0 {
		t.Errorf("subjects/reference/rules.go has none of %v", modelled)
	}
}

// A bug that no module mentions would never be enabled.
func TestModelConfig(t *testing.T) {
	for _, m := range slices.Concat(small(), large()) {
		own, err := os.ReadFile(filepath.Join(dir, "Lock.cfg"))
		if err != nil {
			t.Fatal(err)
		}
		config, err := m.config(string(own))
		if err != nil {
			t.Errorf("%s: %v", m.Name, err)
		}
		module, err := os.ReadFile(filepath.Join(dir, "Lock.tla"))
		if err != nil {
			t.Fatal(err)
		}
		for _, set := range m.Set {
			if !strings.Contains(config, "\n  "+set+"\n") {
				t.Errorf("%s: %s is not in\n%s", m.Name, set, config)
			}
		}
		if m.Breaks != "" && !strings.Contains(string(module), `"`+m.Name+`"`) {
			t.Errorf("Lock.tla does not know the rule %s", m.Name)
		}
	}
	m := model{Set: []string{"Other = 1"}}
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
		{"TokensIncrease", finished + "\n" + counts + depth, "NOT NOTICED"},
		{"TokensIncrease", "Error: Action property TokensIncrease is violated.\n" + trace + counts, "breaks TokensIncrease"},
		{"", "Error: Invariant MutualExclusion is violated.\n" + trace + counts, "BREAKS MutualExclusion"},
		{starvation, "Error: " + temporal + "\n" + trace + counts, "breaks " + starvation},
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
