package archtest

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

// requirements lists the modules that a go.mod may require. A path that ends in a slash is
// a prefix, and "" allows any. Every module needs an entry.
type requirements struct {
	dir      string
	direct   []string // what the code and its tests import
	indirect []string // allowed indirect requirements; nil allows any
	why      string
	outside  string // why it is not in go.work; a script or .ci/run must test it
}

// testLibraries are allowed in every module.
var testLibraries = []string{"github.com/google/go-cmp", "go.uber.org/goleak", "pgregory.net/rapid"}

var modules = []requirements{
	{".", []string{
		"github.com/HdrHistogram/hdrhistogram-go", // quantiles in reports
		"github.com/anishathalye/porcupine",       // the linearizability search
		"github.com/cockroachdb/datadriven",       // scripts of the simulator's tests
		"github.com/fsnotify/fsnotify",            // the file store's watch
		"github.com/gofrs/flock",                  // locks on temporary directories
		"github.com/mattn/go-runewidth",           // columns of a terminal
		"golang.org/x/net",                        // HPACK, which imports only the standard library
		"golang.org/x/sys",                        // clocks and locks of the system
		"gonum.org/v1/gonum",                      // confidence intervals of benchmarks
	}, []string{
		"github.com/pmezard/go-difflib", "github.com/clipperhouse/uax29/v2", "go.yaml.in/yaml/v3",
	}, "a user of lock or locktest gets no SDK, no server and no Docker", ""},
	{"backends/nats", []string{module, "github.com/nats-io/nats.go"}, []string{
		"github.com/klauspost/compress", "github.com/nats-io/nkeys", "github.com/nats-io/nuid", "golang.org/x/crypto", "golang.org/x/sys", "golang.org/x/text",
	}, "a user of one store gets its SDK and no other's", ""},
	{"backends/dynamodb", []string{module, "github.com/aws/"}, []string{}, "a user of one store gets its SDK and no other's", ""},
	{"backends/etcd", []string{module, "go.etcd.io/etcd/", "google.golang.org/grpc"}, []string{
		"github.com/coreos/go-semver", "github.com/coreos/go-systemd/v22", "github.com/golang/protobuf", "github.com/grpc-ecosystem/grpc-gateway/v2",
		"go.uber.org/multierr", "go.uber.org/zap", "golang.org/x/", "google.golang.org/",
	}, "a user of one store gets its SDK and no other's", ""},
	{"backends/kubernetes", []string{module, "k8s.io/apimachinery", "k8s.io/client-go"}, nil, "a user of one store gets its SDK; the typed clientset is a third of a build", ""},
	{"backends/mongodb", []string{module, "go.mongodb.org/mongo-driver/v2"}, []string{
		"github.com/klauspost/compress", "github.com/davecgh/go-spew", "github.com/xdg-go/", "github.com/youmark/pkcs8", "golang.org/x/",
	}, "a user of one store gets its SDK and no other's", ""},
	{"backends/postgres", []string{module, "github.com/jackc/pgx/v5"}, []string{"github.com/jackc/", "golang.org/x/"}, "a user of one store gets its SDK and no other's", ""},
	{"backends/redis", []string{module, "github.com/redis/go-redis/v9"}, []string{
		"github.com/cespare/xxhash/v2", "go.uber.org/atomic", "golang.org/x/sys",
	}, "a user of one store gets its SDK and no other's", ""},
	{"backends/docstore", []string{module, module + "/backends/dynamodb", "gocloud.dev", "github.com/aws/aws-sdk-go-v2", "github.com/aws/aws-sdk-go-v2/service/dynamodb"}, nil, "a user of one store gets its SDK; DynamoDB must be told to read what was written", ""},
	{"lockotel", []string{module, "go.opentelemetry.io/"}, nil, "OpenTelemetry is optional", ""},
	{"internal/servers", []string{""}, nil, "it starts every kind of server, and connects to it", ""},
	{"testbed", []string{module, module + "/internal/servers"}, nil, "it only registers the servers with locktest", ""},
	{"cmd", []string{""}, nil, "nothing imports it", ""},
	{"tests", []string{""}, nil, "nothing imports it", ""},
	{"tools", []string{""}, nil, "nothing imports it", ""},
	{"examples/ownlock", []string{module}, []string{
		"github.com/HdrHistogram/hdrhistogram-go", "github.com/anishathalye/porcupine", "github.com/fsnotify/fsnotify", "github.com/gofrs/flock",
		"github.com/mattn/go-runewidth", "github.com/clipperhouse/uax29/v2", "golang.org/x/net", "golang.org/x/sys",
	}, "a user of locktest gets no SDK, no server and no Docker", "it models a user's repository"},
	{"examples/etcdmutex", []string{module, "go.etcd.io/etcd/", "go.uber.org/zap", "google.golang.org/grpc"}, nil, "a lock library as it is, and the server that it is for",
		"it models a user's repository"},
	{"examples/natslock", []string{module, "github.com/nats-io/nats.go"}, nil, "it uses an unmodified client library",
		"it models a user's repository"},
	{"examples/gotest", []string{module, module + "/testbed", "example.com/ownlock"}, nil, "testbed brings the SDKs and servers", "it models a user's repository"},
	{"examples/sqlstore", []string{module, "github.com/go-sql-driver/mysql"}, nil, "a store needs only its driver", "it models a user's repository"},
	{"examples/singleton", []string{module, module + "/backends/redis", "github.com/redis/"}, nil, "a user of one store gets one SDK", "it models a user's repository"},
	{"examples/tasks/asynq", []string{"github.com/hibiken/asynq"}, nil, "a queue as it is", "it models a user's repository"},
	{"examples/tasks/river", []string{"github.com/riverqueue/", "github.com/jackc/pgx/v5"}, nil, "a queue as it is", "it models a user's repository"},
	{"examples/vaultlock", []string{module, "github.com/hashicorp/"}, nil, "a lock as it is", "it models a user's repository"},
}

// checkModule looks at one go.mod.
func checkModule(s *source) []string {
	i := slices.IndexFunc(modules, func(r requirements) bool { return r.dir == s.dir() })
	if i < 0 {
		return []string{fmt.Sprintf("%s: a module without a rule about requirements; give it one here", s.path)}
	}
	r := modules[i]
	among := func(p string, paths []string) bool {
		return slices.ContainsFunc(paths, func(may string) bool {
			return p == may || may == "" || strings.HasSuffix(may, "/") && strings.HasPrefix(p, may)
		})
	}
	var found []string
	for n, line := range strings.Split(s.text, "\n") {
		fields := strings.Fields(strings.TrimPrefix(line, "require "))
		if len(fields) < 2 || !strings.HasPrefix(fields[1], "v") || strings.HasPrefix(line, "replace") || slices.Contains(fields, "=>") {
			continue
		}
		required := fields[0]
		if among(required, r.direct) || among(required, testLibraries) {
			continue
		}
		if strings.HasSuffix(line, "// indirect") && (r.indirect == nil || among(required, r.indirect)) {
			continue
		}
		found = append(found, fmt.Sprintf("%s:%d: it must not require %s: %s", s.path, n+1, required, r.why))
	}
	return found
}

func goMods(all []*source) []*source {
	return slices.DeleteFunc(slices.Clone(all), func(s *source) bool { return s.path != "go.mod" && !strings.HasSuffix(s.path, "/go.mod") })
}

func TestModuleRequirements(t *testing.T) {
	mods := goMods(load(t))
	if len(mods) != len(modules) {
		t.Errorf("%d modules, and rules for %d", len(mods), len(modules))
	}
	for _, s := range mods {
		report(t, checkModule(s))
	}
}

// A module that is neither in the workspace nor named by a script or .ci/run would never be tested.
func TestEveryModuleIsChecked(t *testing.T) {
	work, err := os.ReadFile("../../go.work")
	if err != nil {
		t.Fatal(err)
	}
	check, err := os.ReadFile("../../.ci/run")
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range modules {
		use := "./" + r.dir
		if r.dir == "." {
			use = "."
		}
		used := slices.Contains(strings.Split(string(work), "\n"), "\t"+use)
		if used != (r.outside == "") {
			t.Errorf("%s: used by go.work: %v; the rule says why not: %q", r.dir, used, r.outside)
		}
		example, _, _ := strings.Cut(strings.TrimPrefix(r.dir, "examples/"), "/")
		_, noScript := os.Stat("../../tests/e2e/scripts/testdata/examples/" + example + ".txtar")
		if !used && noScript != nil && !strings.Contains(string(check), r.dir) {
			t.Errorf("%s is not in the workspace, has no script in tests/e2e/scripts, and .ci/run does not name it", r.dir)
		}
	}
}

func TestModuleRequirementsFindsViolations(t *testing.T) {
	for _, c := range []struct{ file, line, want string }{
		{"go.mod", "require github.com/nats-io/nats.go v1.0.0", "gets no SDK"},
		{"go.mod", "require (\n\tgithub.com/nats-io/nats.go v1.0.0\n)", "gets no SDK"},
		{"go.mod", "require (\n\tgithub.com/aws/smithy-go v1.0.0 // indirect\n)", "gets no SDK"},
		{"backends/nats/go.mod", "require github.com/aws/smithy-go v1.0.0 // indirect", "no other's"},
		{"backends/nats/go.mod", "require " + module + "/backends/dynamodb v0.0.0", "no other's"},
		{"backends/dynamodb/go.mod", "require github.com/nats-io/nats.go v1.0.0", "no other's"},
		{"attic/go.mod", "", "without a rule"},
	} {
		wantFinding(t, checkModule(bad(t, c.file, "module x\n\n"+c.line+"\n")), c.file, c.want)
	}
	fine := "module x\n\ngo 1.26.0\n\nreplace " + module + " => ../..\n\nrequire " + module + " v0.0.0\n\nrequire (\n\tgo.uber.org/goleak v1.3.0\n)\n"
	if found := checkModule(bad(t, "backends/nats/go.mod", fine)); len(found) != 0 {
		t.Error(found)
	}
}
