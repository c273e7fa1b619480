package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// model is one run of TLC: a module of docs/spec with values for its constants.
type model struct {
	// Name says what is modelled or, if Breaks is set, which rule is broken.
	Name   string
	Module string
	// Breaks is the property that TLC must find broken. Without it, all must hold.
	Breaks string
	// Set replaces constants of the module's own configuration.
	Set []string
	// Live checks liveness instead of safety properties, without symmetry reduction.
	Live bool
	// Runs is the number of simulated runs that are compared with the module, instead of looking at
	// all that could happen. First is the seed of the first, and Rule is a rule that the lock breaks in them.
	Runs, First uint64
	Rule        string
}

// The sizes are chosen so that all of small together takes some two minutes on two busy cores.
func small() []model {
	return append([]model{
		{Name: "exclusive, with a queue", Module: "Lock"},
		{Name: "exclusive, three clients", Module: "Lock", Set: []string{"Client = {a, b, c}", "MaxQueue = 0"}},
		{Name: "shared", Module: "Lock", Set: both("MaxQueue = 0", "TTL = 1")},
		{Name: "sessions", Module: "Session"},
		{Name: "nobody is forgotten", Module: "Lock", Set: settled("MaxQueue = 2"), Live: true},
		{Name: "runs of a lock that takes over too early", Module: "Trace", Runs: 10, First: 1, Rule: "early-takeover", Breaks: noStep},
		{Name: "a run whose holder stands still before it renews", Module: "Trace", Runs: 1, First: 175},
	}, broken()...)
}

// simulatedRuns are the runs with the seeds 1 to n, a hundred at a time.
func simulatedRuns(n uint64) []model {
	const batch = 100
	var all []model
	for first := uint64(1); first <= n; first += batch {
		last := min(first+batch-1, n)
		all = append(all, model{Name: fmt.Sprintf("simulated runs %d to %d", first, last), Module: "Trace", First: first, Runs: last - first + 1})
	}
	return all
}

func large() []model {
	return []model{
		{Name: "exclusive, with a queue, two open writes", Module: "Lock", Set: []string{"MaxQueue = 2", "MaxOpen = 2"}},
		{Name: "exclusive, three clients with a queue", Module: "Lock", Set: []string{"Client = {a, b, c}"}},
		{Name: "shared, longer leases", Module: "Lock", Set: both("MaxQueue = 0")},
		{Name: "shared, three clients", Module: "Lock", Set: both("Client = {a, b, c}", "MaxQueue = 0")},
		{Name: "nobody is forgotten, three clients", Module: "Lock", Set: settled("Client = {a, b, c}", "MaxQueue = 3"), Live: true},
	}
}

// broken are the rules of lock/mutant.go that the modules can express, and one that the lock itself once
// broke (equal-beats).
func broken() []model {
	var all []model
	add := func(breaks string, set []string, rules ...string) {
		for _, rule := range rules {
			all = append(all, model{Name: rule, Module: "Lock", Breaks: breaks, Live: breaks == forgotten, Set: append(slices.Clone(set), fmt.Sprintf("Broken = %q", rule))})
		}
	}
	alone := []string{"MaxQueue = 0"}
	add("MutualExclusion", alone, "lease-from-reply", "no-local-end", "no-drift-margin", "early-takeover", "beat-ignored", "equal-beats", "unanswered-is-success")
	add("MutualExclusion", both("MaxQueue = 0"), "reader-joins-writer", "writer-joins-readers", "downgrade-blind")
	add("TokensRise", alone, "token-not-raised", "heartbeat-not-joined")
	add("TokensRise", both("MaxQueue = 0"), "reader-token-not-raised", "downgrade-same-token")
	add("MutualExclusion", nil, "successor-from-notice")
	add("TokensRise", nil, "successor-token-not-raised")
	// The network is not needed for this one, and three clients have too many states with it.
	add("MutualExclusion", both("Client = {a, b, c}", "Settled = TRUE"), "successor-joins-readers")
	add(forgotten, settled("MaxQueue = 2", "Successor = FALSE"), "queue-ignored")
	return append(all, model{Name: "session-not-ended", Module: "Session", Breaks: "MutualExclusion", Set: []string{`Broken = "session-not-ended"`}})
}

// replayed reports whether the counterexample can happen to the lock's code: it has an end, is about one record,
// and lock/mutant.go can break its rule.
func (m *model) replayed() bool {
	return m.Module == "Lock" && m.Breaks != "" && !m.Live && m.Name != "equal-beats"
}

func both(set ...string) []string { return append(set, `Modes = {"exclusive", "shared"}`) }

func settled(set ...string) []string {
	return append([]string{"Settled = TRUE", "TTL = 1", "Drift = 0"}, set...)
}

const (
	forgotten = "NobodyIsForgotten"
	noStep    = "TraceNext" // a write of a run is no step of the protocol
)

var assignment = regexp.MustCompile(`(?m)^  (\w+) = .*$`)

// config returns the configuration for TLC, made from the module's own.
func (m *model) config(own string) (string, error) {
	head, constants, found := strings.Cut(own, "CONSTANTS\n")
	if !found {
		return "", fmt.Errorf("%s.cfg has no line CONSTANTS", m.Module)
	}
	for _, set := range m.Set {
		name, _, _ := strings.Cut(set, " ")
		replaced := 0
		constants = assignment.ReplaceAllStringFunc(constants, func(line string) string {
			if !strings.HasPrefix(line, "  "+name+" ") {
				return line
			}
			replaced++
			return "  " + set
		})
		if replaced != 1 {
			return "", fmt.Errorf("%s.cfg assigns %s %d times", m.Module, name, replaced)
		}
	}
	switch {
	case m.Live:
		head = "SPECIFICATION FairSpec\nPROPERTY " + forgotten + "\nVIEW View\n"
	case m.Breaks == "TokensRise":
		head = "SPECIFICATION Spec\nPROPERTY TokensRise\nVIEW View\nSYMMETRY Symmetry\n"
	case m.Breaks != "":
		head = "SPECIFICATION Spec\nINVARIANT " + m.Breaks + "\nVIEW View\nSYMMETRY Symmetry\n"
	}
	if m.replayed() {
		head = strings.Replace(head, " Spec\n", " ToldSpec\n", 1)
	}
	return head + "CONSTANTS\n" + constants, nil
}
