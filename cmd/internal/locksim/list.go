package locksim

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore/races"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/servers/libraries"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/internal/subjects/registry"
	"github.com/lockproof/lockproof/sim"
)

// A topic is a kind of name that locksim list can show.
type topic struct {
	name, title string
	table       func() string
}

// topics returns the topics. The first two are shown by default.
func topics() []topic {
	return []topic{
		{"subjects", "Locks (--subject)", listSubjects},
		{"backends", "Servers (--backend)", listBackends},
		{"models", "Models of published locks (--subject)", func() string { return listBuiltIn(registry.Models()) }},
		{"variants", "Other uses of our lock (--subject)", func() string { return listBuiltIn(registry.Variants()) }},
		{"faults", "Faults (--faults), and the worlds that can inject them", listFaults},
		{"workload", "Workload (--workload NAME=VALUE,...)", func() string { return listWorkload(false) }},
		{"races", "Known races (locksim replay RACE; with --print, its file)", listRaces},
	}
}

// maintainerTopics returns the topics that serve Lockproof's own tests. They are shown when they
// are asked for by name, but no help mentions them.
func maintainerTopics() []topic {
	return []topic{
		{"mutants", "Our lock with deliberate bugs (--subject)", func() string { return listBuiltIn(reference.Mutants()) }},
		{"self-tests", "For Lockproof's own tests (--subject, --workload)", func() string {
			return listBuiltIn(registry.SelfTests()) + "\n" + listWorkload(true)
		}},
	}
}

func listCommand() *cobra.Command {
	var names []string
	for _, t := range topics() {
		names = append(names, t.name)
	}
	return &cobra.Command{
		Use:   "list [TOPIC...]",
		Short: "List locks, servers, faults and known races",
		Long: "List shows the names that other commands take, by default those of the first\ntwo topics. The topics are:\n\n  " +
			strings.Join(names, ", "),
		Example:           "  locksim list\n  locksim list faults workload",
		ValidArgsFunction: cobra.FixedCompletions(names, cobra.ShellCompDirectiveNoFileComp),
		RunE:              func(cmd *cobra.Command, args []string) error { return list(cmd.OutOrStdout(), names, args) },
	}
}

// list prints the topics that are asked for. names are those of the topics for users.
func list(w io.Writer, names, asked []string) error {
	more := ""
	if len(asked) == 0 {
		asked, more = names[:2], "\nMore: locksim list "+strings.Join(names[2:], " | ")+"\n"
	}
	all := slices.Concat(topics(), maintainerTopics())
	var shown []topic
	for _, name := range asked {
		i := slices.IndexFunc(all, func(t topic) bool { return t.name == name })
		if i < 0 {
			return fmt.Errorf("unknown topic %q; available: %s", name, strings.Join(names, ", "))
		}
		shown = append(shown, all[i])
	}
	for i, t := range shown {
		if i > 0 {
			fmt.Fprintln(w)
		}
		fmt.Fprintf(w, "%s\n%s", t.title, t.table()) // cli.Run reports a failed write
	}
	_, err := fmt.Fprint(w, more)
	return err
}

func listSubjects() string {
	t := table{{"name", "description"}}
	t.add(scenario.CommandPrefix+"COMMAND", "your lock, behind an adapter (locksim init)")
	for _, l := range libraries.All() {
		t.add(l.Name, l.Summary+" (--backend "+l.Backend+")")
	}
	t.add(reference.Name, "our lock: a lease with fencing tokens")
	return t.format(1)
}

func listBuiltIn(all []subjects.Subject) string {
	t := table{{"name", "description"}}
	for _, s := range all {
		t.add(s.Name, s.Summary)
	}
	return t.format(1)
}

func listBackends() string {
	t := table{{"name", "description"}}
	for _, k := range lookup.Live() {
		t.add(k.Name, k.Summary)
	}
	t.add(lookup.TCPBackend, "any running server, or several with commas")
	t.add(scenario.BackendSim, "the deterministic simulator")
	return t.format(1)
}

func listFaults() string {
	t := table{{"kind", "description", "in all", "sim", "live", "processes"}}
	inProcess := live.Lacks{live.OwnProcess: true, live.Signals: true, live.Tasks: true}
	for _, k := range fault.Effects() {
		d, f := k.Info(), k.Forms()[0]
		t.add(string(k), d.Summary, yesOrDash(d.InAll()),
			yesOrDash(sim.Check(f) == nil), yesOrDash(inProcess.Check(f) == nil), yesOrDash(live.Lacks{}.Check(f) == nil))
	}
	return t.format(1)
}

// listWorkload lists either the settings for users, or those that test the reference lock.
func listWorkload(selfTest bool) string {
	t := table{{"name", "value", "description"}}
	for _, s := range scenario.WorkloadSettings() {
		if s.SelfTest == selfTest {
			t.add(s.Name, s.Kind(), s.Usage)
		}
	}
	return t.format(2)
}

func listRaces() string {
	t := table{{"name", "description"}}
	for _, r := range races.All() {
		t.add(r.Name, "model of "+r.Subject.Model+": "+r.File.Summary())
	}
	return t.format(1)
}

func yesOrDash(b bool) string {
	if b {
		return "yes"
	}
	return "-"
}
