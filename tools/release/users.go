package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// A user is an outside module that imports one of our packages.
type user struct {
	imports     string // from the root module
	file        string // name of its only file
	text        string
	allowedSDKs []string // keys of sdks that may appear in its go.sum
}

// sdks lists, by name, module path prefixes that a user must get only on request.
var sdks = map[string][]string{
	"nats":       {"github.com/nats-io/nats.go"},
	"nats keys":  {"github.com/nats-io/nkeys", "github.com/nats-io/nuid"},
	"a server":   {"github.com/nats-io/nats-server", "go.etcd.io/etcd/server/", "go.etcd.io/raft/", "go.etcd.io/bbolt"},
	"etcd":       {"go.etcd.io/etcd/api/", "go.etcd.io/etcd/client/"},
	"grpc":       {"google.golang.org/grpc", "google.golang.org/genproto"},
	"aws":        {"github.com/aws/"},
	"kubernetes": {"k8s.io/", "sigs.k8s.io/"},
	"mongodb":    {"go.mongodb.org/mongo-driver"},
	"postgres":   {"github.com/jackc/"},
	"redis":      {"github.com/redis/"},
	"gocloud":    {"gocloud.dev", "cloud.google.com/", "google.golang.org/api"},
	"docker":     {"github.com/docker/", "github.com/moby/", "github.com/testcontainers/", "github.com/containerd/"},
	"commands":   {"github.com/spf13/cobra", "github.com/jedib0t/", "gonum.org/v1/plot"},
}

// backend returns a user of one store.
func backend(name string, may ...string) user {
	return user{imports: "backends/" + name, file: "main.go", allowedSDKs: may, text: fmt.Sprintf(`package main

import (
	"fmt"

	"%[1]s/backends/%[2]s"
	"%[1]s/lock"
)

func main() {
	var store *%[2]s.Store
	var _ lock.Store = store
	fmt.Println("it compiles")
}
`, rootModule, name)}
}

// users lists the outside modules that the rehearsal builds.
var users = []user{
	{imports: "lock", file: "main.go", text: `package main

import (
	"fmt"

	"` + rootModule + `/backends/memory"
	"` + rootModule + `/lock"
)

func main() {
	_, err := lock.New(memory.New(), lock.Config{})
	fmt.Println(err)
}
`},
	{imports: "harness", file: "own_test.go", text: ownTest},
	{imports: "locktest", file: "lock_test.go", text: `package own

import (
	"testing"

	"` + rootModule + `/locktest"
	"` + rootModule + `/subjects/reference"
)

func TestLock(t *testing.T) { locktest.Run(t, reference.Subject(), locktest.Seeds(20)) }
`},
	backend("nats", "nats", "nats keys"),
	backend("dynamodb", "aws"),
	backend("etcd", "etcd", "grpc"),
	backend("kubernetes", "kubernetes"),
	backend("mongodb", "mongodb"),
	backend("postgres", "postgres"),
	backend("redis", "redis"),
	backend("docstore", "gocloud", "grpc", "aws"),
}

// ownTest tests a lock with package harness.
const ownTest = `package own

import (
	"testing"

	"` + rootModule + `/fault"
	"` + rootModule + `/harness"
	"` + rootModule + `/harness/backend"
	"` + rootModule + `/harness/scenario"
	"` + rootModule + `/harness/search"
	"` + rootModule + `/linearizability/verdict"
	"` + rootModule + `/subjects/reference"
)

func TestOwnLock(t *testing.T) {
	mine := reference.Subject()
	mine.Name = "mine"
	kinds, err := fault.ParseEffects("all")
	if err != nil {
		t.Fatal(err)
	}
	base := scenario.Scenario{Subject: mine.Name, Kinds: kinds}.WithDefaults()
	s, err := search.Sweep{Subject: mine, Base: base, First: 1, Seeds: 20}.Run(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if s.Verdict == verdict.Violation || s.Seeds != 20 {
		t.Errorf("%s in %d seeds", s.Verdict, s.Seeds)
	}
	base.Backend, base.Kinds, base.Duration, base.LivenessTTLs = "memory", nil, scenario.Duration(1e9), 3
	base.TTL, base.RenewEvery, base.PollEvery, base.RequestTimeout = scenario.Duration(1e8), scenario.Duration(3e7), scenario.Duration(1e7), scenario.Duration(1e7)
	if _, err := harness.Run(t.Context(), mine, base, backend.Memory()); err != nil {
		t.Error(err)
	}
}
`

// useAll builds and tests each user in a new module, then installs the commands.
func useAll(ctx context.Context, p *proxy, dir string) error {
	for _, u := range users {
		if err := u.use(ctx, p, filepath.Join(dir, strings.ReplaceAll(u.imports, "/", "-"))); err != nil {
			return fmt.Errorf("outside, with %s: %w", u.imports, err)
		}
	}
	return install(ctx, p, dir)
}

func (u user) use(ctx context.Context, p *proxy, dir string) error {
	start := time.Now()
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	if _, err := runGo(ctx, dir, p.env, "mod", "init", "example.com/outside"); err != nil {
		return err
	}
	if _, err := runGo(ctx, dir, p.env, "get", rootModule+"/"+u.imports+"@"+rehearsed); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(dir, u.file), []byte(u.text), 0o644); err != nil {
		return err
	}
	for _, args := range [][]string{{"mod", "tidy"}, {"vet", "./..."}, {"test", "./..."}} {
		if _, err := runGo(ctx, dir, p.env, args...); err != nil {
			return err
		}
	}
	lines, err := u.checkSum(filepath.Join(dir, "go.sum"))
	if err != nil {
		return err
	}
	fmt.Printf("used      %-28s %d lines in go.sum, %s\n", u.imports, lines, time.Since(start).Round(100*time.Millisecond))
	return nil
}

// checkSum returns an error if a go.sum has an SDK that u does not allow.
func (u user) checkSum(name string) (lines int, err error) {
	text, err := os.ReadFile(name)
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(text)) {
		lines++
		for sdk, paths := range sdks {
			belongs := slices.ContainsFunc(paths, func(p string) bool { return strings.HasPrefix(line, p) })
			if belongs && !slices.Contains(u.allowedSDKs, sdk) {
				return lines, fmt.Errorf("go.sum has %s, which belongs to %s", strings.Fields(line)[0], sdk)
			}
		}
	}
	return lines, nil
}

// install installs the commands and runs them.
func install(ctx context.Context, p *proxy, dir string) error {
	start := time.Now()
	bin := filepath.Join(dir, "bin")
	env := append(slices.Clone(p.env), "GOBIN="+bin)
	for _, name := range []string{"locksim", "lockbench", "lockproof-full", "lockrun"} {
		if _, err := runGo(ctx, dir, env, "install", rootModule+"/cmd/"+name+"@"+rehearsed); err != nil {
			return err
		}
		out, err := runIn(ctx, dir, nil, filepath.Join(bin, name), "--version")
		if err != nil {
			return err
		}
		if !strings.Contains(out, rehearsed) {
			return fmt.Errorf("%s --version says %q, and not %s", name, out, rehearsed)
		}
	}
	if _, err := runIn(ctx, dir, nil, filepath.Join(bin, "locksim"), "run", "--backend", "sim", "--seeds", "100"); err != nil {
		return err
	}
	// This needs lockproof-full, which locksim must find and accept.
	if _, err := runIn(ctx, dir, nil, filepath.Join(bin, "locksim"), "run", "--backend", "docstore-mem", "--faults", "none"); err != nil {
		return err
	}
	fmt.Printf("installed %-28s %s\n", "the programs", time.Since(start).Round(100*time.Millisecond))
	return nil
}
