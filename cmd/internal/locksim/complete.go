package locksim

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore/races"
	"github.com/lockproof/lockproof/internal/servers/libraries"
	"github.com/lockproof/lockproof/internal/subjects/registry"
)

// registerCompletions adds completion to the flags shared by probe, run and sweep start.
// Registration fails only for a flag that the command does not have.
func registerCompletions(cmd *cobra.Command) {
	var locks []string
	for _, s := range registry.ForUsers() {
		locks = append(locks, s.Name)
	}
	for _, l := range libraries.All() {
		locks = append(locks, l.Name)
	}
	faults := []string{"all", "none"}
	for _, g := range fault.Groups() {
		faults = append(faults, string(g))
	}
	for _, e := range fault.Effects() {
		faults = append(faults, string(e))
	}
	_ = cmd.RegisterFlagCompletionFunc("subject", cobra.FixedCompletions(locks, cobra.ShellCompDirectiveNoFileComp))
	_ = cmd.RegisterFlagCompletionFunc("backend", completeBackends)
	_ = cmd.RegisterFlagCompletionFunc("faults", completeList(faults, ""))
	_ = cmd.RegisterFlagCompletionFunc("seed", cobra.FixedCompletions([]string{"random"}, cobra.ShellCompDirectiveNoFileComp))
	_ = cmd.RegisterFlagCompletionFunc("workload", completeList(workloadNames(), "="))
}

// completeBackends completes a backend's name, or the prefix of an address.
func completeBackends(_ *cobra.Command, _ []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
	if scheme := backend.TCPPrefix; typed != "" && strings.HasPrefix(scheme, typed) {
		return []string{scheme}, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
	}
	return append(lookup.BackendNames(), backend.TCPPrefix), cobra.ShellCompDirectiveNoFileComp
}

// completeList completes the last name of a comma-separated list, and appends suffix.
func completeList(names []string, suffix string) cobra.CompletionFunc {
	return func(_ *cobra.Command, _ []string, typed string) (words []cobra.Completion, _ cobra.ShellCompDirective) {
		for _, name := range names {
			words = append(words, typed[:strings.LastIndex(typed, ",")+1]+name+suffix)
		}
		return words, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
	}
}

func raceNames() []string {
	var names []string
	for _, r := range races.All() {
		names = append(names, r.Name)
	}
	return names
}

// liveBackendNames lists the backends that do not run in the simulator.
func liveBackendNames() []string {
	return slices.DeleteFunc(lookup.BackendNames(), scenario.Simulated)
}
