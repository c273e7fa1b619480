package main

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// model is one run of TLC: values for the constants of a module in docs/spec.
type model struct {
	// Name says what is modeled or, if Breaks is set, which rule is broken.
	Name string
	// Module is the name of the specification. The default is Lock.
	Module string
	// Breaks is the property that TLC must find broken. Without it, all must hold.
	Breaks string
	// Set replaces constants of the module's configuration file.
	Set []string
}

const (
	queue = "Queue"

	noReader     = "Reader = {}"
	twoReaders   = "Reader = {r1, r2}"
	twoWriters   = "Writer = {w1, w2}"
	threeWriters = "Writer = {w1, w2, w3}"
	wallClock    = "WallClock = TRUE"
	deletion     = "Deletion = TRUE"
	reliable     = "Reliable = TRUE"
)

// small returns the models that CI checks. They are sized to take two to three CPU minutes together.
func small() []model {
	return append([]model{
		{Name: "three writers", Set: []string{threeWriters, noReader}},
		{Name: "two writers, late creates", Set: []string{twoWriters, noReader, deletion, wallClock}},
		{Name: "a writer and a reader", Set: short()},
		{Name: "a writer and two readers, reliable network", Set: short(twoReaders, reliable)},
		{Name: "a writer and two readers that raise their token", Set: short(twoReaders, reliable, "FirstToken = TRUE")},
		{Name: "order of a writer and two readers", Module: queue},
		{Name: "order of two writers, with failures", Module: queue, Set: twoWaiters("MaxFailures = 2")},
	}, broken()...)
}

// large returns the other models, which take up to a CPU minute each.
func large() []model {
	return []model{
		{Name: "two writers, two writes in flight", Set: []string{twoWriters, noReader, "MaxInFlight = 2"}},
		{Name: "a writer and a reader, with renewals"},
		{Name: "a writer and a reader, late creates of both", Set: short(deletion)},
		{Name: "two writers and a reader", Set: short(twoWriters)},
		{Name: "two writers and two readers, reliable network", Set: short(twoWriters, twoReaders, reliable)},
		{Name: "a burst of three waiters, with a failure", Module: queue, Set: []string{"Burst = TRUE", "MaxFailures = 1"}},
		{Name: "a burst of four waiters", Module: queue, Set: burstOfFour()},
		{Name: "order of two writers and a reader", Module: queue, Set: []string{"Writer = {1, 3}", "Reader = {2}"}},
	}
}

// broken returns a model for each rule that the modules can break, with just enough calls to show it.
func broken() []model {
	var all []model
	add := func(module, breaks string, set []string, rules ...string) {
		for _, rule := range rules {
			constants := append(slices.Clone(set), fmt.Sprintf("Broken = %q", rule))
			all = append(all, model{Name: rule, Module: module, Breaks: breaks, Set: constants})
		}
	}
	const exclusion = "MutualExclusion"
	writers := []string{twoWriters, noReader}
	add("Lock", exclusion, writers, "blind-write", "lease-from-reply", "lease-without-reply", "no-local-end",
		"no-drift-margin", "early-takeover", "renewal-ignored")
	add("Lock", exclusion, short(), "reader-joins-writer", "writer-joins-readers", "readers-not-evicted", "evicted-by-read",
		"listed-before-key", "key-created-twice", "lost-lease-renewed", "release-drops-readers", "renewal-drops-readers",
		"tidied-under-writer", "evicted-before-listed")
	add("Lock", exclusion, short(deletion), "deleted-with-readers")
	add("Lock", "TokenOrder", writers, "token-not-raised")
	add("Lock", "TokenOrder", short(), "reader-token-not-raised")
	add(queue, "Order", nil, "queue-ignored", "reader-passes-writer", "listed-after-one-scan")
	add(queue, "NobodyIsStuck", twoWaiters("MaxFailures = 1"), "dead-ticket-kept")
	add(queue, "NobodyIsStuck", burstOfFour(), "listing-unnoticed")
	return all
}

// short makes a lease one tick long, and lets it expire as early as any clock allows. That saves
// states, but a renewal can no longer extend a lease.
func short(set ...string) []string { return append(set, "TTL = 1", wallClock) }

// twoWaiters leaves two writers in the module Queue.
func twoWaiters(set ...string) []string { return append(set, "Writer = {1, 2}", noReader) }

// burstOfFour has two writers and two readers arrive at once. The writers win ties.
func burstOfFour() []string { return []string{"Writer = {1, 2}", "Reader = {3, 4}", "Burst = TRUE"} }

func (m *model) module() string { return cmp.Or(m.Module, "Lock") }

// properties matches the lines of a configuration that say what to check.
var properties = regexp.MustCompile(`(?m)^(INVARIANTS|PROPERTIES) .*\n`)

// config returns the configuration for TLC, made from the text of the module's own. A model with
// a broken rule checks only the property that it must break.
func (m *model) config(own string) (string, error) {
	for _, set := range m.Set {
		name, _, _ := strings.Cut(set, " ")
		assignment := regexp.MustCompile(`(?m)^  ` + name + ` = .*$`)
		if n := len(assignment.FindAllString(own, -1)); n != 1 {
			return "", fmt.Errorf("%s is assigned %d times in %s.cfg", name, n, m.module())
		}
		own = assignment.ReplaceAllLiteralString(own, "  "+set)
	}
	if m.Breaks == "" {
		return own, nil
	}
	for _, line := range properties.FindAllString(own, -1) {
		if words := strings.Fields(line); slices.Contains(words, m.Breaks) {
			return words[0] + " " + m.Breaks + "\n" + properties.ReplaceAllString(own, ""), nil
		}
	}
	return "", fmt.Errorf("%s.cfg does not check %s", m.module(), m.Breaks)
}
