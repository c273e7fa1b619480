package workload

// This file ranks probes by their yield, which is how many of the recorded bugs they have shown. Most
// bugs fall to a few probes, so those probes run first.

import (
	_ "embed"
	"strings"
	"sync"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/script"
)

// yieldTable has a line for each ranked pattern, the best first. A test in tools/scorecard derives the
// table from the recorded findings.
//
//go:embed yield.txt
var yieldTable string

// ranks maps the kind of a workload and a pattern to the position of their line in yieldTable.
var ranks = sync.OnceValue(func() map[history.Kind]map[string]int {
	all := map[history.Kind]map[string]int{}
	for line := range strings.Lines(yieldTable) {
		fields := strings.Fields(line)
		if len(fields) == 0 || fields[0] == "#" {
			continue
		}
		kind := history.Kind(fields[0])
		if all[kind] == nil {
			all[kind] = map[string]int{}
		}
		all[kind][fields[1]] = len(all[kind])
	}
	return all
})

// Yield returns the rank of p among the probes of the workload with the given kind. The probes with
// rank 0 are the most likely to show a bug. All probes with the same [Pattern] have the same rank,
// whatever the subject.
//
// likely is false if no probe like p has given a recorded finding. All such probes share the last
// rank.
func Yield(kind history.Kind, p script.Probe) (rank int, likely bool) {
	rank, likely = ranks()[kind][Pattern(p.Name())]
	if !likely {
		rank = len(ranks()[kind])
	}
	return rank, likely
}

// Pattern returns the name of a probe without the parts that differ from one subject to the next.
//
// The number of a request becomes "*", as in "release/*/delay-request". The number 0 stays, because
// it stands for the start of the step. The first fault of a follow-up becomes "...", as in
// "release/.../A.release", because it depends on the subject which fault gets the follow-ups. The
// name of a probe without a fault is its own pattern.
func Pattern(name string) string {
	step, rest, hasFault := strings.Cut(name, "/")
	if !hasFault {
		return name
	}
	if parent := ParentName(name); parent != name {
		return step + "/.../" + Pattern(strings.TrimPrefix(name, parent+"/"))
	}
	if strings.HasPrefix(rest, "0/") {
		return name
	}
	_, variant := SplitName(name)
	return step + "/*/" + variant
}
