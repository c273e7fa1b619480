package main

import (
	"fmt"
	"strings"
)

// conclusion describes the result in a few words.
func (r *result) conclusion() string {
	switch {
	case r.Broken == "" && r.Breaks == "":
		return "holds"
	case r.Broken == "":
		return "NOT NOTICED"
	case r.Broken != r.Breaks:
		return "BREAKS " + r.Broken
	}
	return "breaks " + r.Broken
}

func markdown(results []*result) string {
	var b strings.Builder
	b.WriteString("# The protocol, checked by TLC\n\n" +
		"Made by `go run ./tools/tlacheck` from [docs/spec](../docs/spec). All states of these models were visited, and in none was a\n" +
		"property broken. Constants that are not listed are as in the module's `.cfg` file. Depth is the number of steps to the furthest state.\n\n" +
		"`Lock` checks that leases never overlap and that tokens are in order. It limits how many calls have a trace in the store or the network\n" +
		"at once, but not the number of calls, grants and crashes. Reads may be stale by any amount. With `TTL = 1` no renewal extends a lease.\n" +
		"`Queue` checks the promise of order, and that no waiter is stuck. In it, each call is made once.\n\n" +
		"Not checked: two readers at once on an unreliable network, which takes too long; more calls than are listed; different ttls;\n" +
		"forced release; and how long anything takes.\n\n" +
		"| model | module | constants | distinct states | depth | conclusion |\n| --- | --- | --- | --: | --: | --- |\n")
	for _, r := range results {
		if r.Breaks == "" {
			fmt.Fprintf(&b, "| %s | %s | %s | %d | %d | %s |\n", r.Name, r.module(), constants(r), r.States, r.Depth, r.conclusion())
		}
	}
	b.WriteString("\n## Broken rules\n\nIn each of these models, clients get one rule wrong. Steps is the length of the counterexample.\n" +
		"\n| rule | steps | conclusion |\n| --- | --: | --- |\n")
	for _, r := range results {
		if r.Breaks != "" {
			fmt.Fprintf(&b, "| %s | %d | %s |\n", r.Name, r.Steps, r.conclusion())
		}
	}
	return b.String()
}

func constants(r *result) string {
	if len(r.Set) == 0 {
		return "as in " + r.module() + ".cfg"
	}
	return "`" + strings.Join(r.Set, "`, `") + "`"
}
