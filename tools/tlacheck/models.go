package main

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// model is one run of TLC: values for the constants of docs/spec/Lock.tla.
type model struct {
	// Name says what is modeled or, if Breaks is set, which rule is broken.
	Name string
	// Breaks is the property that TLC must find broken. Without it, all must hold.
	Breaks string
	// Set replaces constants of Lock.cfg.
	Set []string
	// Live checks liveness instead of safety properties, without symmetry reduction.
	Live bool
}

// small returns the models that CI checks. They are sized to take two to three CPU minutes
// together. WallClock = TRUE has more behaviors but fewer states.
func small() []model {
	return append([]model{
		{Name: "exclusive"},
		{Name: "exclusive, three clients, lost queue", Set: []string{"Client = {a, b, c}", "MaxQueue = 0"}},
		{Name: "shared, lost queue", Set: both("MaxQueue = 0")},
		{Name: "exclusive, two waiters", Set: short("MaxQueue = 2", "Successor = TRUE")},
		{Name: "shared", Set: both(short()...)},
		{Name: "shared, three clients", Set: both(three("Successor = TRUE", "WallClock = TRUE")...)},
		{Name: "no starvation", Set: synchronous("MaxQueue = 2"), Live: true},
		{Name: "no starvation, three clients", Set: three("WallClock = TRUE"), Live: true},
	}, broken()...)
}

func large() []model {
	return []model{
		{Name: "exclusive, three clients", Set: short("Client = {a, b, c}")},
		{Name: "exclusive, two writes in flight", Set: short("MaxInFlight = 2")},
	}
}

// broken returns a model for each mutation of subjects/reference/rules.go that concerns a single lock,
// and for those of the queue.
func broken() []model {
	var all []model
	add := func(breaks string, set []string, rules ...string) {
		for _, rule := range rules {
			all = append(all, model{Name: rule, Breaks: breaks, Live: breaks == starvation,
				Set: append(slices.Clone(set), fmt.Sprintf("Broken = %q", rule))})
		}
	}
	noQueue := []string{"MaxQueue = 0"}
	add("MutualExclusion", noQueue, "lease-from-reply", "no-local-end", "no-drift-margin", "early-takeover", "beat-ignored")
	add("MutualExclusion", both("MaxQueue = 0"), "reader-joins-writer", "writer-joins-readers", "downgrade-blind", "release-drops-readers")
	add("TokensIncrease", noQueue, "token-not-raised")
	add("TokensIncrease", both("MaxQueue = 0"), "reader-token-not-raised", "downgrade-same-token")
	add("TokensIncrease", nil, "waiter-token-not-raised")
	add("FIFO", both(three()...), "queue-ignored", "reader-passes-writer")
	add(starvation, three("WallClock = TRUE"), "queue-ignored")
	return all
}

func both(set ...string) []string {
	return append(set, `Modes = {"exclusive", "shared"}`)
}

// short makes a lease one tick long, and lets it expire as early as any clock allows.
func short(set ...string) []string { return append(set, "TTL = 1", "WallClock = TRUE") }

func synchronous(set ...string) []string { return append(set, "Synchronous = TRUE") }

// three has three clients, but no network faults or crashes, which would multiply the states. The
// queue has room for all, since a free lock may have only waiters.
func three(set ...string) []string {
	return synchronous(append(set, "Client = {a, b, c}", "MaxQueue = 3", "MaxCrashes = 0")...)
}

const starvation = "NoStarvation"

// config returns the configuration for TLC, made from the text of Lock.cfg.
func (m *model) config(own string) (string, error) {
	head, constants, found := strings.Cut(own, "CONSTANTS\n")
	if !found {
		return "", errors.New("there is no line CONSTANTS in Lock.cfg")
	}
	for _, set := range m.Set {
		name, _, _ := strings.Cut(set, " ")
		assignment := regexp.MustCompile(`(?m)^  ` + name + ` = .*$`)
		if n := len(assignment.FindAllString(constants, -1)); n != 1 {
			return "", fmt.Errorf("%s is assigned %d times in Lock.cfg", name, n)
		}
		constants = assignment.ReplaceAllLiteralString(constants, "  "+set)
	}
	switch {
	case m.Live:
		head = "SPECIFICATION FairSpec\nPROPERTY " + starvation + "\nVIEW View\n"
	case m.Breaks == "TokensIncrease", m.Breaks == "FIFO":
		head = "SPECIFICATION Spec\nPROPERTY " + m.Breaks + "\nVIEW View\nSYMMETRY Symmetry\n"
	case m.Breaks != "":
		head = "SPECIFICATION Spec\nINVARIANT " + m.Breaks + "\nVIEW View\nSYMMETRY Symmetry\n"
	}
	return head + "CONSTANTS\n" + constants, nil
}
