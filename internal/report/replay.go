package report

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/sim"
)

// ReplayLine returns the command that repeats a scenario from its flags. The scenario
// must have been drawn from its seed (see executor.Result.Seeded); any other can only be
// replayed from a file.
func ReplayLine(s scenario.Scenario) string {
	d := scenario.Scenario{}.WithDefaults()
	words := []string{"locksim run --subject " + humanize.ShellQuote(s.Subject)}
	add := func(differs bool, flag, value string) {
		if differs {
			words = append(words, flag+" "+humanize.ShellQuote(value))
		}
	}
	add(s.OtherSubject != "", "--subject", s.OtherSubject)
	words = append(words, "--backend "+humanize.ShellQuote(s.Backend))
	if s.Processes && !s.ImpliesProcesses() {
		words = append(words, "--processes")
	}
	if s.Strict {
		words = append(words, "--strict")
	}
	add(s.Clients != d.Clients, "--clients", strconv.Itoa(s.Clients))
	add(s.Locks != d.Locks, "--locks", strconv.Itoa(s.Locks))
	server := s.Backend != scenario.BackendSim // servers have other defaults
	add(server || s.TTL != d.TTL, "--ttl", s.TTL.String())
	add(server || s.Duration != d.Duration, "--duration", s.Duration.String())
	add(s.RenewEvery.D() != s.TTL.D()/3, "--renew", s.RenewEvery.String())
	add(s.MaxClockDriftPPM != d.MaxClockDriftPPM, "--max-clock-drift", fmt.Sprintf("%dppm", s.MaxClockDriftPPM))
	words = append(words, "--faults "+humanize.ShellQuote(faultsFlag(s.Kinds, s.Backend)))
	var workload []string
	for _, w := range s.ChangedWorkload() {
		workload = append(workload, w.Name+"="+w.Text(&s.Workload))
	}
	add(len(workload) > 0, "--workload", strings.Join(workload, ","))
	add(s.ClockRatePPM != 0, "--clock-rate", fmt.Sprintf("%+dppm", s.ClockRatePPM))
	words = append(words, "--seed "+strconv.FormatUint(s.Seed, 10))
	return strings.Join(words, " ")
}

// faultsFlag returns the shortest value of --faults for the kinds. What a group selects on a real server depends on
// the subject, so its name is used there only if no member is missing.
func faultsFlag(kinds []fault.Effect, backend string) string {
	if len(kinds) == 0 {
		return "none"
	}
	var words []string
	rest := slices.Compact(slices.Sorted(slices.Values(kinds)))
	missing := func(k fault.Effect) bool { return !slices.Contains(rest, k) }
	for _, group := range append([]fault.Group{"all"}, fault.Groups()...) {
		members, _ := sim.ParseEffects(string(group))
		if backend != scenario.BackendSim {
			members, _ = fault.ParseEffects(string(group), fault.Effects())
		}
		if len(members) > 0 && !slices.ContainsFunc(members, missing) {
			words = append(words, string(group))
			rest = slices.DeleteFunc(rest, func(k fault.Effect) bool { return slices.Contains(members, k) })
		}
	}
	for _, k := range rest {
		words = append(words, string(k))
	}
	return strings.Join(words, ",")
}

// replayFolderLine returns the command that repeats the run of a folder.
func replayFolderLine(dir string, s scenario.Scenario) string {
	line := "locksim replay " + humanize.ShellQuote(dir)
	if s.StartsCommand() {
		line += " --allow-exec"
	}
	if strings.HasPrefix(s.Backend, backend.TCPPrefix) {
		line += " --backend " + humanize.ShellQuote(s.Backend)
	}
	return line
}
