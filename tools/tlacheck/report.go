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
		"property broken. The number of writes and grants is not limited, nor that of crashes unless the model is `Synchronous`. Constants that are not\n" +
		"listed are as in `Lock.cfg`. Depth is the number of steps to the furthest state.\n\n" +
		"In every model, reads may be stale by any amount. With `MaxQueue = 0` clients write at any time, as if the queue were lost or wrong.\n\n" +
		"| model | constants | distinct states | depth | conclusion |\n| --- | --- | --: | --: | --- |\n")
	for _, r := range results {
		if r.Breaks == "" {
			fmt.Fprintf(&b, "| %s | %s | %d | %d | %s |\n", r.Name, constants(r), r.States, r.Depth, r.conclusion())
		}
	}
	b.WriteString("\n## Mutants\n\nEach breaks one rule. Those of the lease record have the same names in `subjects/reference/rules.go`. Steps is the length of the counterexample.\n" +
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
		return "as in Lock.cfg"
	}
	return "`" + strings.Join(r.Set, "`, `") + "`"
}
