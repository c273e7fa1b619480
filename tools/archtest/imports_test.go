package archtest

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A layer is a directory tree and the rules for its imports.
type layer struct {
	dir      string
	only     []string // if not nil, the only other trees that it may import
	external bool     // whether it may import third-party packages
}

// layers lists the source tree from the bottom up. A package may import its own layer
// and those listed before it. It belongs to the layer with the longest matching dir.
var layers = []layer{
	{dir: "internal", external: true}, // small helpers; the larger internal packages follow
	// These parts of the real world know nothing of locks or faults.
	{dir: "internal/live/lastwords", only: []string{}},
	{dir: "internal/live/child", only: []string{"internal", "internal/live/lastwords"}, external: true},
	{dir: "internal/live/trace", only: []string{}, external: true},
	{dir: "internal/live/filecall", only: []string{"internal/live/trace"}, external: true},
	{dir: "internal/live/faketime", only: []string{"internal/live/child", "internal/live/trace"}, external: true},
	{dir: "lock", only: []string{}},
	{dir: "lockotel", only: []string{"lock"}, external: true},
	{dir: "backends/internal", only: []string{"lock"}},
	{dir: "backends", only: []string{"lock", "backends/internal"}, external: true},
	// A collection on DynamoDB needs the client options and checks of the native backend.
	{dir: "backends/docstore", only: []string{"lock", "backends/internal", "backends/dynamodb"}, external: true},
	{dir: "internal/servers/connect", only: []string{"lock", "backends", "internal"}, external: true},
	{dir: "adapters", only: []string{}},
	{dir: "adapters/libraries", only: []string{}, external: true},
	{dir: "fault", only: []string{}},
	{dir: "internal/wire", only: []string{"internal", "fault"}, external: true},
	{dir: "history", only: []string{"fault", "internal"}},
	{dir: "history/worklog", only: []string{"fault", "history"}},
	{dir: "internal/oracle", only: []string{"history", "internal/textfile"}},
	{dir: "internal/historytest", only: []string{"fault", "history", "internal/oracle"}},
	{dir: "linearizability/limits", only: []string{"history"}},
	{dir: "linearizability/verdict", only: []string{"internal", "history"}},
	{dir: "linearizability", only: []string{"linearizability", "fault", "internal", "history", "internal/oracle"}, external: true},
	{dir: "locktest/subject", only: []string{"lock", "history"}},
	{dir: "internal/subjects", only: []string{"internal/humanize", "internal/redact", "internal/live/lastwords", "lock", "history", "internal/oracle", "locktest/subject"}, external: true},
	{dir: "sim", only: []string{"lock", "fault"}},
	{dir: "internal/wire/simlog", only: []string{"lock", "fault", "internal/wire", "sim"}},
	{dir: "internal/live", only: []string{"internal", "internal/live", "lock", "fault", "internal/wire", "history", "locktest/subject", "internal/subjects"}},
	{dir: "internal/workload/timing", only: []string{}},
	// Scripts act and the driver records. Neither may judge, so neither may import linearizability.
	{dir: "internal/executor/script", only: []string{"fault", "history", "internal/workload/timing"}},
	{dir: "internal/executor/racefile", only: []string{"internal/textfile", "fault"}},
	{dir: "internal/executor/scenario", only: []string{"internal/textfile", "internal/executor/racefile", "lock", "fault", "history", "internal/oracle", "locktest/subject", "internal/subjects", "sim", "internal/live", "internal/executor/script"}},
	{dir: "internal/executor/backend"},
	{dir: "internal/executor/world"},
	{dir: "internal/executor/call", only: []string{"lock", "history", "locktest/subject", "internal/subjects", "sim", "internal/executor"}},
	{dir: "internal/executor"},
	{dir: "internal/workload/random"},
	// This layer has the Workload interface, and every workload that has no line of its own, so that a new
	// one needs none. workloadProblem has further rules.
	{dir: "internal/workload", only: []string{"internal", "lock", "fault", "internal/wire", "history", "linearizability", "locktest/subject", "internal/subjects", "sim", "internal/live", "internal/executor", "internal/workload/timing"}},
	{dir: "internal/workload/library", only: []string{"internal", "lock", "fault", "internal/wire", "history", "linearizability", "locktest/subject", "internal/subjects", "sim", "internal/executor", "internal/workload/timing", "internal/workload"}},
	{dir: "internal/workload/registry"},
	{dir: "internal/explore/finding", only: []string{"history", "linearizability", "internal/executor"}},
	{dir: "internal/explore/search"},
	{dir: "internal/explore"},
	{dir: "internal/workload/apptest"},
	{dir: "internal/report", only: []string{"internal", "internal/live/lastwords", "lock", "fault", "sim", "internal/wire", "history", "internal/oracle", "linearizability", "internal/executor", "internal/workload", "internal/explore"}, external: true},
	{dir: "locktest"},
	{dir: "internal/servers", external: true},
	{dir: "testbed", only: []string{"internal/executor/backend", "internal/servers"}},
	{dir: "internal/workload/bench", external: true},
	{dir: "cmd", external: true},
	{dir: "tools", external: true},
	{dir: "tests", external: true},
	{dir: "examples", external: true},
	{dir: "docker", only: []string{}, external: true},
}

// layerOf returns the index in layers of the layer that contains dir, or -1.
func layerOf(dir string) int {
	best := -1
	for i, l := range layers {
		if within(dir, l.dir) && (best < 0 || len(l.dir) > len(layers[best].dir)) {
			best = i
		}
	}
	return best
}

// inTree reports whether dir is in a tree that layer.only names. There, "internal" stands for
// the small helpers alone, and not for the layers that share their folder. Likewise,
// "internal/workload" stands for that one package.
func inTree(dir, tree string) bool {
	if tree == "internal" {
		return layerOf(dir) == layerOf("internal")
	}
	if tree == "internal/workload" {
		return dir == tree
	}
	return within(dir, tree)
}

// checkImports reports the imports of s that break a rule. Test files are exempt from
// the layers; the go.mod rules in modules_test.go still keep SDKs out of them.
func checkImports(s *source) []string {
	if layerOf(s.dir()) < 0 {
		return []string{fmt.Sprintf("%s: directory %s is in no layer; add it to layers", s.path, s.dir())}
	}
	var found []string
	for _, spec := range s.tree.Imports {
		if problem := importProblem(s, strings.Trim(spec.Path.Value, `"`)); problem != "" {
			found = append(found, s.at(spec, "%s", problem))
		}
	}
	return found
}

const porcupine = "github.com/anishathalye/porcupine"

// importProblem returns why s must not import the package imported, or "".
func importProblem(s *source, imported string) string {
	from := layerOf(s.dir())
	l := layers[from]
	dir, ours := strings.CutPrefix(imported, module+"/")
	standard := !strings.Contains(strings.Split(imported, "/")[0], ".")
	switch {
	case imported == porcupine && l.dir != "linearizability":
		return "only linearizability may import porcupine: a history must be validated before the search"
	case ours && within(dir, "cmd") && (l.dir != "cmd" || !within(dir, "cmd/internal")):
		return "commands must not be imported"
	case standard || s.isTest():
	case !ours:
		if !l.external && (l.dir != "lock" || !within(imported, "golang.org/x/sys")) { // for the clock of macOS
			return fmt.Sprintf("%s must not import the third-party package %s", l.dir, imported)
		}
	case workloadProblem(s, dir) != "":
		return workloadProblem(s, dir)
	case layerOf(dir) == from:
		if l.dir == "backends" && !within(dir, s.dir()) {
			return "a backend must not import another backend"
		}
	case layerOf(dir) > from:
		return fmt.Sprintf("%s imports upward: %s", l.dir, dir)
	case l.only != nil && !slices.ContainsFunc(l.only, func(tree string) bool { return inTree(dir, tree) }):
		return fmt.Sprintf("%s must not import %s, only %v", l.dir, dir, l.only)
	}
	return ""
}

// isWorkload reports whether dir is the folder of a workload for probes, or package replica, on which
// some of them build.
func isWorkload(dir string) bool {
	i := layerOf(dir)
	return dir != "internal/workload" && i >= 0 && (layers[i].dir == "internal/workload" || layers[i].dir == "internal/workload/library")
}

// mayReadVerdicts matches the names of the files in which a workload plans its probes and names their
// failures. All its other files play probes.
var mayReadVerdicts = regexp.MustCompile(`^(workload|plan|name)(_\w+)?\.go$`)

// workloadProblem returns why the rules for workloads forbid s to import our package dir, or "".
func workloadProblem(s *source, dir string) string {
	judges := dir == "internal/workload" || inTree(dir, "linearizability") && dir != "linearizability/limits" // a script waits by the limits
	switch {
	case isWorkload(dir) && (within(s.dir(), "internal/explore") || s.dir() == "internal/workload"):
		return "only the interface of a workload may be known here, not " + dir
	case !isWorkload(s.dir()):
	case isWorkload(dir) && dir != "internal/workload/replica" && !within(dir, s.dir()):
		return "a workload must not import another workload"
	case dir == "linearizability":
		return "a workload must leave checking to workload.Judge"
	case judges && !mayReadVerdicts.MatchString(path.Base(s.path)):
		return "code that plays a probe must not judge it; only workload.go, plan*.go and name*.go may import " + dir
	}
	return ""
}

func TestImports(t *testing.T) {
	for _, s := range goFiles(load(t), true) {
		report(t, checkImports(s))
	}
}

func TestImportsFindsViolations(t *testing.T) {
	for _, c := range []struct{ file, imported, want string }{
		{"lock/x.go", "golang.org/x/sync/errgroup", "third-party"},
		{"lock/x.go", module + "/fault", "upward"},
		{"lock/x.go", module + "/internal/humanize", "lock must not import"},
		{"lock/election/x.go", module + "/sim", "upward"},
		{"backends/nats/x.go", module + "/backends/memory", "another backend"},
		{"backends/nats/x.go", module + "/sim", "upward"},
		{"backends/internal/watch/x.go", "github.com/nats-io/nats.go", "third-party"},
		{"backends/internal/watch/x.go", module + "/backends/memory", "upward"},
		{"internal/servers/connect/x.go", module + "/internal/servers/container", "upward"},
		{"fault/x.go", module + "/lock", "fault must not import"},
		{"sim/x.go", module + "/internal/executor", "upward"},
		{"sim/x.go", "golang.org/x/exp/rand", "third-party"},
		{"linearizability/x.go", module + "/internal/executor", "upward"},
		{"internal/subjects/x.go", module + "/sim", "upward"},
		{"internal/live/x.go", module + "/sim", "live must not import"},
		{"internal/executor/x.go", "github.com/nats-io/nats.go", "third-party"},
		{"internal/executor/x.go", module + "/internal/report", "upward"},
		{"internal/executor/x.go", porcupine, "only linearizability"},
		{"internal/executor/x_test.go", porcupine, "only linearizability"},
		{"internal/report/x.go", module + "/internal/live", "report must not import"},
		{"internal/report/x_test.go", module + "/cmd/locksim", "commands"},
		{"internal/servers/x.go", module + "/internal/workload/bench", "upward"},
		{"internal/workload/bench/x.go", module + "/cmd/internal/cli", "commands"},
		{"cmd/lockbench/x.go", module + "/cmd/locksim", "commands"},
		{"internal/explore/x.go", module + "/internal/workload/library", "only the interface"},
		{"internal/explore/x.go", module + "/internal/workload/replica", "only the interface"},
		{"internal/workload/x.go", module + "/internal/workload/leader", "only the interface"},
		{"internal/workload/tasks/plan.go", module + "/internal/workload/leader", "another workload"},
		{"internal/workload/tasks/plan.go", module + "/internal/explore", "upward"},
		{"internal/workload/leader/plan.go", module + "/linearizability", "workload.Judge"},
		{"internal/workload/library/play.go", module + "/linearizability/verdict", "must not judge"},
		{"internal/workload/ping/play.go", module + "/internal/workload", "must not judge"},
		{"attic/x.go", "fmt", "no layer"},
	} {
		text := fmt.Sprintf("package %s\n\nimport _ %q\n", path.Base(path.Dir(c.file)), c.imported)
		wantFinding(t, checkImports(bad(t, c.file, text)), c.file, c.want)
	}
	good := bad(t, "backends/nats/x.go", "package nats\n\nimport (\n\"fmt\"\n\"github.com/nats-io/nats.go\"\n\""+module+"/lock\"\n\""+module+"/backends/internal/watch\"\n)\n")
	if found := checkImports(good); len(found) != 0 {
		t.Error(found)
	}
}
