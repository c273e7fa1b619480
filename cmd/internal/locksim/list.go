package locksim

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/cmd/internal/table"
	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/harness/search"
	"github.com/lockproof/lockproof/subjects/registry"
	"github.com/lockproof/lockproof/testbed/libraries"
)

func listCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "list",
		Short:   "List subjects, backends, faults, workload settings and races",
		Example: "  locksim list",
		Args:    namedArgs(),
		RunE:    func(cmd *cobra.Command, _ []string) error { return list(cmd.OutOrStdout()) },
	}
}

func list(w io.Writer) error {
	locks := table.New("name", "description").Wrap(1)
	for _, s := range registry.All() {
		if strings.HasPrefix(s.Source, "a model") {
			s.Summary = "model: " + s.Summary
		}
		locks.Add(s.Name, s.Summary)
	}
	for _, l := range libraries.All() {
		locks.Add(l.Name, l.Summary+" (--backend "+l.Backend+")")
	}
	stores := table.New("name", "description").Wrap(1)
	for _, b := range lookup.BackendNames() {
		stores.Add(b, describeBackend(b))
	}
	stores.Add(lookup.TCPBackend, "any running server, or several separated by commas, for a subject that is a program")
	faults := table.New("kind", "description", "in all", "sim", "live", "processes").Wrap(1)
	for _, k := range fault.Kinds() {
		d := fault.Describe(k)
		faults.Add(string(k), d.Summary, yesOrDash(d.InAll()), injectable(k, fault.Sim), injectable(k, fault.LiveOneProcess), injectable(k, fault.LiveProcesses))
	}
	workload := table.New("name", "value", "description").Wrap(2)
	for _, s := range scenario.WorkloadSettings() {
		workload.Add(s.Name, s.Kind(), s.Usage)
	}
	races := table.New("name", "description").Wrap(1)
	for _, r := range search.Repros() {
		races.Add(r.Name, r.Summary)
	}
	for i, section := range []struct {
		title string
		table *table.Table
	}{
		{"Subjects (--subject)", locks}, {"Backends (--backend)", stores},
		{"Faults (--faults), and the worlds that can inject them", faults},
		{"Workload (--workload NAME=VALUE,...)", workload}, {"Known races (locksim repro NAME)", races},
	} {
		if i > 0 {
			fmt.Fprintln(w)
		}
		fmt.Fprintln(w, section.title)
		if err := section.table.Print(w); err != nil {
			return err
		}
	}
	return nil
}

func injectable(k fault.Kind, w fault.World) string {
	ok, _ := fault.Injectable(k, w)
	return yesOrDash(ok)
}

func yesOrDash(b bool) string {
	if b {
		return "yes"
	}
	return "-"
}
