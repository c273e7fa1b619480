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
		"| model | constants | distinct states | depth | conclusion |\n| --- | --- | --: | --: | --- |\n")
	for _, r := range results {
		if r.Breaks == "" && r.Runs == 0 {
			fmt.Fprintf(&b, "| %s | %s | %d | %d | %s |\n", r.Name, constants(r), r.States, r.Depth, r.conclusion())
		}
	}
	b.WriteString("\n## Mutants\n\nEach breaks one rule, and has the name that it has in `subjects/reference/rules.go`. Steps is the length of the counterexample.\n" +
		"Each finite one was replayed in the simulator: it broke the same property in the mutant's code, and none in the correct lock.\n" +
		"A write names who sent it, and the holders and the queue after it. A tick is half a lease.\n\n" +
		"| rule | steps | conclusion | replayed |\n| --- | --: | --- | --- |\n")
	for _, r := range results {
		if r.Breaks != "" && r.Runs == 0 {
			fmt.Fprintf(&b, "| %s | %d | %s | %s |\n", r.Name, r.Steps, r.conclusion(), formatMoves(r.Replayed))
		}
	}
	runs, writes, refused := 0, 0, 0
	for _, r := range results {
		if r.Runs > 0 && r.Breaks == "" {
			runs, writes = runs+int(r.Runs), writes+r.Writes
			if r.Broken != "" {
				refused++
			}
		}
	}
	fmt.Fprintf(&b, "\n## The lock's code\n\n%d simulated runs with %d writes, under all faults that the lock's promises cover but `refuse`, were compared with `Lock.tla`. ", runs, writes)
	if refused > 0 {
		b.WriteString("**Not all are behaviors of it.**\n")
	} else {
		b.WriteString("All are\nbehaviors of it, including the order of the queue.\n")
	}
	for _, r := range results {
		if r.Runs > 0 && r.Breaks != "" {
			verdict := "Rejected, as expected"
			if !r.asExpected() {
				verdict = "**" + r.conclusion() + "**"
			}
			fmt.Fprintf(&b, "%s: %s.\n", verdict, r.Name)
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
