package archtest

import (
	"fmt"
	"path"
	"strings"
	"testing"
)

// room says what a folder, and all below it, may import besides the standard
// library. The first that matches counts.
type room struct {
	dir   string
	ours  []string // folders of the module, each with all below it
	other bool     // packages of other modules
	why   string
}

var rooms = []room{
	{"lock/election", []string{"lock"}, false, "an election is made of the lock and nothing else"},
	{"lock", []string{"lock"}, false, "whoever takes the lock takes no dependency with it, and it can be read in one sitting"},
	{"lockotel", []string{"lock"}, true, "metrics of the lock; its tests use the memory store"},
	{"backends/backendtest", []string{"lock"}, true, "a backend from elsewhere must be able to import its conformance suite alone"},
	{"backends/internal", []string{"lock", "backends/internal"}, false, "what the stores share brings none of them an SDK"},
	{"backends", []string{"lock", "backends/internal"}, true, "a user of one store must not get the SDK of another, nor the simulator"},
	{"fault", nil, false, "faults are data; what applies them imports them"},
	{"sim/program/network", nil, false, "programs under test are built with it"},
	{"sim/httpserver", []string{"fault", "sim"}, false, "it puts HTTP between the world and a handler; neither knows the other"},
	{"sim/program", []string{"fault", "sim"}, true, "it puts a WebAssembly runtime between the world and a program; neither knows the other"},
	{"sim", []string{"lock", "fault"}, false, "the simulator knows no harness, no checker and no real store; what it needs is deterministic and ours"},
	{"linearizability", []string{"linearizability", "internal/humanize"}, true, "a verdict depends on the history alone, whoever recorded it"},
	{"subjects", []string{"lock", "subjects", "linearizability"}, true, "a subject runs in every world, so it knows none; it says what it promises in the words of the checkers"},
	{"harness/target", []string{"lock", "fault", "sim", "subjects", "backends/memory", "backends/file", "internal/tempdir", "internal/live"}, false, "a store with an SDK is handed over by who links it"},
	{"harness", []string{"lock", "fault", "sim", "linearizability", "subjects", "harness", "internal/live"}, false, "an experiment ends with a verdict; how that is shown is not its business, and it links no SDK"},
	{"locktest/guest", []string{"lock", "subjects", "linearizability", "internal/live", "sim/program/network"}, false, "a program under test takes no harness with it"},
	{"locktest", []string{"lock", "fault", "linearizability", "subjects", "harness", "report", "backends/backendtest", "backends/memory", "internal/humanize"}, false, "the front door for authors leads to the simulator, and to servers that they hand over"},
	{"report", []string{"lock", "fault", "linearizability", "harness", "report", "internal/humanize", "internal/resultfile"}, true, "a report is made from results; it runs nothing"},
	{"internal/live", []string{"lock", "fault", "subjects", "linearizability", "internal/child"}, false, "the live world is one of two behind an interface and does not know the other, nor any store"},
	{"internal/archtest", nil, false, "it reads the source and needs nothing else"},
	{"internal/mutants/schemata", nil, false, "it makes mutants of source and knows none of what is done with them"},
	{"internal/mutants", []string{"fault", "subjects", "linearizability", "harness", "internal"}, true, "it judges mutants as a user judges a lock: by a sweep"},
	{"internal", []string{"internal"}, true, "small helpers that know no room"},
	{"cmd/internal/servers", []string{"internal/child", "internal/tempdir", "cmd/internal/checkout", "cmd/internal/etcdctl", "cmd/internal/require"}, true, "a server is started for any room, so it knows none"},
	{"cmd/internal/targets", []string{"lock", "subjects", "backends", "fault", "harness/target", "harness/wasm", "sim", "cmd/internal/memdynamodb", "cmd/internal/memkubernetes", "cmd/internal/servers", "cmd/internal/stores", "cmd/internal/wasmbuild"}, true, "it opens stores; what is done on them is others' business"},
	{"cmd/internal/clientcmd", []string{"subjects", "locktest/guest", "harness/target", "cmd/internal/targets"}, true, "one client of a lock; what happens to it is up to who starts it"},
	{"cmd/internal/stores", []string{"lock", "backends", "cmd/internal/etcdctl"}, true, "what holds a lock for hours links no server and no harness"},
	{"cmd/internal/bench", []string{"lock", "fault", "sim", "linearizability", "subjects", "backends", "harness", "internal", "cmd/internal/bench", "cmd/internal/targets", "cmd/internal/servers"}, true, "a measurement returns numbers, live or predicted in the simulator; how they are shown is not its business"},
	{"cmd/internal/benchreport", []string{"internal/humanize", "cmd/internal/bench"}, true, "a report is made from results; it runs nothing"},
	{"cmd/internal/fleet", []string{"harness", "report", "internal/resultfile", "internal/tempdir"}, true, "it divides a sweep on the connection that it is given; it starts no server and no process"},
	{"cmd/internal/agents", []string{"lock", "subjects", "harness/target", "cmd/internal/bench", "cmd/internal/stores"}, true, "it measures between machines on the connection that it is given; it starts no server and no process"},
	{"cmd/internal/memdynamodb", nil, true, "a server knows nothing of what it is for"},
	{"cmd/internal/natsnode", []string{"backends/nats"}, true, "a server as it is, with nothing else of ours"},
	{"cmd/internal/memkubernetes", nil, true, "a server knows nothing of what it is for"},
	{"cmd/internal/locknode", []string{"backends", "subjects", "locktest/guest", "cmd/internal/stores"}, true, "the lock as a program under test: it takes no harness with it"},
	{"cmd/internal/release", nil, true, "it packs modules and knows no room"},
	{"cmd/internal/spec", []string{"lock", "fault", "sim", "cmd/internal/servers", "cmd/internal/require"}, true, "it compares the lock with its protocol; a model checker judges, and no checker of ours"},
	{"cmd/internal/scale", []string{"cmd/internal/bench"}, true, "it measures the command as users run it, and links no room that it measures"},
	{"cmd/internal/conformance", []string{"lock", "backends/backendtest", "internal/live"}, true, "its tests try any store; what they share knows none"},
	{"cmd/internal", []string{"internal", "cmd/internal/checkout"}, true, "small helpers of the commands that know no room"},
	{"cmd", nil, true, "flags and printing; it may import every room"},
	{"docker", nil, true, "starts servers and knows no room"},
	{"docs", nil, true, "examples for the documents"},
	{"examples", nil, true, "examples use what users use"},
}

func roomOf(dir string) *room {
	for i := range rooms {
		if within(dir, rooms[i].dir) {
			return &rooms[i]
		}
	}
	return nil
}

const porcupine = "github.com/anishathalye/porcupine"

// checkImports: data flows one way (DESIGN: scenario, world, history, verdict,
// report), and each room can be used without those that come after it.
func checkImports(s *source) []string {
	var found []string
	r := roomOf(s.dir())
	if r == nil {
		return []string{fmt.Sprintf("%s: folder %s has no rule about imports; give it one here", s.path, s.dir())}
	}
	free := r.dir == "cmd" || r.dir == "docs" || r.dir == "examples" || s.isTest()
	for _, spec := range s.tree.Imports {
		p := strings.Trim(spec.Path.Value, `"`)
		ours, inModule := strings.CutPrefix(p, module+"/")
		switch {
		case p == porcupine && !s.inDirs("linearizability"):
			found = append(found, s.at(spec, "only linearizability imports porcupine: its verdicts need the checks that are made before it is asked"))
		case inModule && within(ours, "cmd") && (!s.inDirs("cmd") || !within(ours, "cmd/internal")):
			found = append(found, s.at(spec, "nothing imports a command: what is worth importing belongs in a room"))
		case s.inDirs("backends") && inModule && within(ours, "backends") && !s.isTest() && !within(ours, s.dir()) && !within(ours, "backends/internal"):
			found = append(found, s.at(spec, "a backend imports another backend: %s", r.why))
		case free || !strings.Contains(strings.Split(p, "/")[0], "."):
		case ours == "internal/redact" && s.inDirs("cmd", "harness", "report"): // wherever a server's errors are printed or recorded
		case inModule && !allowed(r.ours, ours) && !within(ours, s.dir()):
			found = append(found, s.at(spec, "%s must not import %s: %s", r.dir, ours, r.why))
		case !inModule && !r.other:
			found = append(found, s.at(spec, "%s imports the standard library and this module only, not %s: %s", r.dir, p, r.why))
		}
	}
	return found
}

func allowed(roots []string, dir string) bool {
	for _, root := range roots {
		if within(dir, root) {
			return true
		}
	}
	return false
}

func TestRoomsImportOnlyWhatTheyMay(t *testing.T) {
	for _, s := range goFiles(load(t), true) {
		report(t, checkImports(s))
	}
}

func TestABadImportIsFound(t *testing.T) {
	for _, c := range []struct{ file, imported, want string }{
		{"lock/x.go", "golang.org/x/sync/errgroup", "takes no dependency"},
		{"lock/x.go", module + "/fault", "lock must not import fault"},
		{"lock/election/x.go", module + "/sim", "an election is made of the lock"},
		{"backends/nats/x.go", module + "/backends/memory", "another backend"},
		{"backends/nats/x.go", module + "/sim", "backends must not import sim"},
		{"backends/internal/watch/x.go", "github.com/nats-io/nats.go", "brings none of them an SDK"},
		{"backends/internal/watch/x.go", module + "/backends/memory", "another backend"},
		{"fault/x.go", module + "/lock", "faults are data"},
		{"sim/x.go", module + "/harness", "the simulator knows no harness"},
		{"sim/x.go", "golang.org/x/exp/rand", "sim imports the standard library"},
		{"linearizability/x.go", module + "/harness", "whoever recorded it"},
		{"subjects/x.go", module + "/sim", "so it knows none"},
		{"internal/live/x.go", module + "/sim", "does not know the other"},
		{"harness/x.go", module + "/backends/nats", "it links no SDK"},
		{"harness/x.go", "github.com/nats-io/nats.go", "it links no SDK"},
		{"harness/target/x.go", module + "/backends/nats", "handed over by who links it"},
		{"backends/nats/x_test.go", module + "/cmd/internal/servers", "nothing imports a command"},
		{"cmd/internal/bench/x.go", module + "/cmd/internal/benchreport", "how they are shown"},
		{"cmd/lockbench/x.go", module + "/cmd/locksim", "nothing imports a command"},
		{"harness/x.go", module + "/report", "how that is shown"},
		{"report/x.go", module + "/sim", "it runs nothing"},
		{"harness/x.go", porcupine, "only linearizability"},
		{"harness/x_test.go", porcupine, "only linearizability"},
		{"report/x_test.go", module + "/cmd/locksim", "nothing imports a command"},
		{"attic/x.go", "fmt", "has no rule"},
	} {
		text := fmt.Sprintf("package %s\n\nimport _ %q\n", path.Base(path.Dir(c.file)), c.imported)
		wantFinding(t, checkImports(bad(t, c.file, text)), c.file, c.want)
	}
	fine := bad(t, "backends/nats/x.go", "package nats\n\nimport (\n\"fmt\"\n\"github.com/nats-io/nats.go\"\n\""+module+"/lock\"\n\""+module+"/backends/internal/watch\"\n)\n")
	if found := checkImports(fine); len(found) != 0 {
		t.Error(found)
	}
}
