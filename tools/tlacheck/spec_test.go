package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func readSpec(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "docs", "spec", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// A rule that a module can break needs a model, or nobody would know whether TLC notices it.
func TestEachBrokenRuleHasAModel(t *testing.T) {
	mention := regexp.MustCompile(`Broken [=#] "([a-z-]+)"`)
	for _, module := range []string{"Lock", queue} {
		var rules, modeled []string
		for _, found := range mention.FindAllStringSubmatch(readSpec(t, module+".tla"), -1) {
			rules = append(rules, found[1])
		}
		for _, m := range broken() {
			if m.module() == module {
				modeled = append(modeled, m.Name)
			}
		}
		slices.Sort(rules)
		slices.Sort(modeled)
		if rules = slices.Compact(rules); len(rules) == 0 || !slices.Equal(rules, modeled) {
			t.Errorf("%s.tla can break %v, but the models break %v", module, rules, modeled)
		}
	}
}

func TestModelConfig(t *testing.T) {
	for _, m := range slices.Concat(small(), large()) {
		own := readSpec(t, m.module()+".cfg")
		config, err := m.config(own)
		if err != nil {
			t.Errorf("%s: %v", m.Name, err)
		}
		for _, set := range m.Set {
			if !strings.Contains(config, "\n  "+set+"\n") {
				t.Errorf("%s: %s is not in\n%s", m.Name, set, config)
			}
		}
		checked := properties.FindAllString(config, -1)
		if m.Breaks == "" && !slices.Equal(checked, properties.FindAllString(own, -1)) {
			t.Errorf("%s checks only %q", m.Name, checked)
		}
		if m.Breaks != "" && (len(checked) != 1 || !slices.Equal(strings.Fields(checked[0])[1:], []string{m.Breaks})) {
			t.Errorf("%s checks %q, want only %s", m.Name, checked, m.Breaks)
		}
	}
	for _, m := range []model{{Set: []string{"Other = 1"}}, {Breaks: "Other"}} {
		if _, err := m.config("INVARIANTS MutualExclusion\nCONSTANTS\n  TTL = 1\n"); err == nil {
			t.Errorf("%+v names what the configuration does not have, and was accepted", m)
		}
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
		{"TokenOrder", finished + "\n" + counts + depth, "NOT NOTICED"},
		{"TokenOrder", "Error: Action property TokenOrder is violated.\n" + trace + counts, "breaks TokenOrder"},
		{"", "Error: Invariant MutualExclusion is violated.\n" + trace + counts, "BREAKS MutualExclusion"},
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
