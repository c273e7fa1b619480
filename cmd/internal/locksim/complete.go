package locksim

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/harness/search"
	"github.com/lockproof/lockproof/subjects/registry"
	"github.com/lockproof/lockproof/testbed/libraries"
)

// registerCompletions adds completion to the flags shared by probe, run and sweep start.
// Registration fails only for a flag that the command does not have.
func registerCompletions(cmd *cobra.Command) {
	var locks []string
	for _, s := range registry.All() {
		locks = append(locks, s.Name)
	}
	for _, l := range libraries.All() {
		locks = append(locks, l.Name)
	}
	_ = cmd.RegisterFlagCompletionFunc("subject", cobra.FixedCompletions(locks, cobra.ShellCompDirectiveNoFileComp))
	_ = cmd.RegisterFlagCompletionFunc("backend", completeBackends)
	_ = cmd.RegisterFlagCompletionFunc("faults", completeFaults)
	_ = cmd.RegisterFlagCompletionFunc("seed", cobra.FixedCompletions([]string{"random"}, cobra.ShellCompDirectiveNoFileComp))
	_ = cmd.RegisterFlagCompletionFunc("workload", completeWorkload)
}

// completeBackends completes a backend's name, or the prefix of an address.
func completeBackends(_ *cobra.Command, _ []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
	if scheme := backend.TCPPrefix; typed != "" && strings.HasPrefix(scheme, typed) {
		return []string{scheme}, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
	}
	return append(lookup.BackendNames(), backend.TCPPrefix), cobra.ShellCompDirectiveNoFileComp
}

// completeFaults completes the last name of a list.
func completeFaults(_ *cobra.Command, _ []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
	before := typed[:strings.LastIndex(typed, ",")+1]
	words := []string{before + "all", before + "none"}
	for _, g := range fault.Groups() {
		words = append(words, before+string(g))
	}
	for _, k := range fault.Effects() {
		words = append(words, before+string(k))
	}
	return words, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
}

// completeWorkload completes the last name of a NAME=VALUE list.
func completeWorkload(_ *cobra.Command, _ []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
	before := typed[:strings.LastIndex(typed, ",")+1]
	var words []string
	for _, name := range workloadNames() {
		words = append(words, before+name+"=")
	}
	return words, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
}

func raceNames() []string {
	var names []string
	for _, r := range search.Repros() {
		names = append(names, r.Name)
	}
	return names
}

// liveBackendNames lists the backends that do not run in the simulator.
func liveBackendNames() []string {
	return slices.DeleteFunc(lookup.BackendNames(), scenario.Simulated)
}
