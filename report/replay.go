package report

import (
	"fmt"
	"sort"
	"strconv"
	"strings"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/scenario"
)

// ReplayLine returns the command that repeats a scenario from its flags. The scenario
// must have been drawn from its seed (see harness.Result.Seeded); any other can only be
// replayed from a file.
func ReplayLine(s scenario.Scenario) string {
	d := scenario.Scenario{}.WithDefaults()
	words := []string{"locksim run --subject " + shellQuote(s.Subject)}
	add := func(differs bool, flag, value string) {
		if differs {
			words = append(words, flag+" "+shellQuote(value))
		}
	}
	words = append(words, "--backend "+shellQuote(s.Backend))
	if s.Processes && !s.ImpliesProcesses() && !scenario.Simulated(s.Backend) {
		words = append(words, "--processes")
	}
	add(s.Clients != d.Clients, "--clients", strconv.Itoa(s.Clients))
	add(s.Locks != d.Locks, "--locks", strconv.Itoa(s.Locks))
	server := s.Backend != scenario.BackendSim // servers have other defaults
	add(server || s.TTL != d.TTL, "--ttl", s.TTL.String())
	add(server || s.Duration != d.Duration, "--duration", s.Duration.String())
	add(s.RenewEvery.D() != s.TTL.D()/3, "--renew", s.RenewEvery.String())
	add(s.MaxClockDriftPPM != d.MaxClockDriftPPM, "--max-clock-drift", fmt.Sprintf("%dppm", s.MaxClockDriftPPM))
	words = append(words, "--faults "+shellQuote(faultsFlag(s.Kinds)))
	var workload []string
	for _, w := range s.ChangedWorkload() {
		workload = append(workload, w.Name+"="+w.Text(&s.Workload))
	}
	add(len(workload) > 0, "--workload", strings.Join(workload, ","))
	add(s.ClockRatePPM != 0, "--clock-rate", fmt.Sprintf("%+dppm", s.ClockRatePPM))
	words = append(words, "--seed "+strconv.FormatUint(s.Seed, 10))
	return strings.Join(words, " ")
}

// faultsFlag returns the shortest value of --faults for the kinds.
func faultsFlag(kinds []fault.Kind) string {
	if len(kinds) == 0 {
		return "none"
	}
	words := []string{}
	rest := map[fault.Kind]bool{}
	for _, k := range kinds {
		rest[k] = true
	}
	replace := func(word string, group []fault.Kind) {
		for _, k := range group {
			if !rest[k] {
				return
			}
		}
		if len(group) == 0 {
			return
		}
		words = append(words, word)
		for _, k := range group {
			delete(rest, k)
		}
	}
	all, _ := fault.ParseKinds("all")
	replace("all", all)
	for _, g := range fault.Groups() {
		members, _ := fault.ParseKinds(string(g))
		replace(string(g), members)
	}
	var single []string
	for k := range rest {
		single = append(single, string(k))
	}
	sort.Strings(single)
	return strings.Join(append(words, single...), ",")
}

// shellQuote quotes s if a shell would not take it as one literal word.
func shellQuote(s string) string {
	simple := s != ""
	for _, r := range s {
		letter := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9'
		simple = simple && (letter || strings.ContainsRune("-_./,:=+@%~", r))
	}
	if simple && s[0] != '~' {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// replayFolderLine returns the command that repeats the run of a folder.
func replayFolderLine(dir string, s scenario.Scenario) string {
	line := "locksim replay " + shellQuote(dir)
	if s.StartsCommand() {
		line += " --allow-exec"
	}
	return line
}
