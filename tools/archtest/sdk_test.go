package archtest

import (
	"maps"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// sdks lists the import path prefixes that take long to compile, and that a user must get only on request.
var sdks = map[string][]string{
	"nats":        {"github.com/nats-io/nats.go"},
	"nats-server": {"github.com/nats-io/nats-server"},
	"aws":         {"github.com/aws/"},
	"docker":      {"github.com/docker/", "github.com/moby/", "github.com/testcontainers/"},
	"etcd":        {"go.etcd.io/"},
	"gocloud":     {"gocloud.dev", "cloud.google.com/", "google.golang.org/api"},
	"grpc":        {"google.golang.org/grpc"},
	"kubernetes":  {"k8s.io/", "sigs.k8s.io/"},
	"mongodb":     {"go.mongodb.org/"},
	"postgres":    {"github.com/jackc/"},
	"redis":       {"github.com/redis/"},
	"sqlite":      {"modernc.org/"},
}

// embeddedNATS is all that locksim, lockbench, testbed and a test without the tag sdk may link.
const embeddedNATS = "nats nats-server"

// linkedSDKs has the SDKs of what users import or install.
var linkedSDKs = map[string]string{
	"lock": "", "lock/election": "", "lockotel": "", "locktest": "", "backends/file": "", "backends/memory": "",
	"testbed": embeddedNATS, "cmd/locksim": embeddedNATS, "cmd/lockbench": embeddedNATS,
	"backends/docstore":   "aws gocloud grpc",
	"backends/dynamodb":   "aws",
	"backends/etcd":       "etcd grpc",
	"backends/kubernetes": "kubernetes",
	"backends/mongodb":    "mongodb",
	"backends/nats":       "nats",
	"backends/postgres":   "postgres",
	"backends/redis":      "redis",
}

// sdksAmong returns the names of the SDKs to which the packages belong, in order.
func sdksAmong(packages []string) string {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(sdks)), func(name string) bool {
		return !slices.ContainsFunc(sdks[name], func(prefix string) bool {
			return slices.ContainsFunc(packages, func(p string) bool { return strings.HasPrefix(p, prefix) })
		})
	})
	return strings.Join(names, " ")
}

// Everything is in one module, so only the imports keep one store's SDK from the users of another.
func TestLinkedSDKs(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "go", "list", "-C", "../..", "-tags=", "-test", "-f", `{{.ImportPath}}:{{join .Deps " "}}`, "./...")
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v\n%s", err, &stderr)
	}
	unseen := maps.Clone(linkedSDKs)
	for line := range strings.Lines(string(out)) {
		name, deps, _ := strings.Cut(strings.TrimPrefix(line, module+"/"), ":")
		got := sdksAmong(strings.Fields(deps))
		if want, listed := linkedSDKs[name]; listed && got != want {
			t.Errorf("%s links %q, want %q", name, got, want)
		}
		if strings.HasSuffix(name, ".test") && !strings.HasPrefix(embeddedNATS, got) {
			t.Errorf("%s links %q, so its test files need the build tag sdk", name, got)
		}
		delete(unseen, name)
	}
	if len(unseen) > 0 {
		t.Errorf("no such packages: %v", unseen)
	}
}
