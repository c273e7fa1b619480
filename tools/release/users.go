package main

import (
	"cmp"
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
	imports     string   // from the root module
	allowedSDKs []string // keys of sdks that may appear in its go.sum
	test        string   // its only file; by default that just imports the package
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

// users lists the outside modules that the rehearsal builds.
var users = []user{
	{imports: "lock"},
	{imports: "backends/memory"},
	{imports: "locktest", test: lockTest},
	{imports: "testbed", allowedSDKs: []string{"nats", "nats keys", "a server", "mongodb"}},
	{imports: "backends/nats", allowedSDKs: []string{"nats", "nats keys"}},
	{imports: "backends/dynamodb", allowedSDKs: []string{"aws"}},
	{imports: "backends/etcd", allowedSDKs: []string{"etcd", "grpc"}},
	{imports: "backends/kubernetes", allowedSDKs: []string{"kubernetes"}},
	{imports: "backends/mongodb", allowedSDKs: []string{"mongodb"}},
	{imports: "backends/postgres", allowedSDKs: []string{"postgres"}},
	{imports: "backends/redis", allowedSDKs: []string{"redis"}},
	{imports: "backends/docstore", allowedSDKs: []string{"gocloud", "grpc", "aws"}},
}

// lockTest tests a lock from outside, with the probes and with simulated seeds.
const lockTest = `package own

import (
	"context"
	"testing"
	"time"

	"` + rootModule + `/lock"
	"` + rootModule + `/locktest"
	"` + rootModule + `/locktest/subject"
)

func TestLock(t *testing.T) { locktest.Run(t, myLock, locktest.Seeds(20)) }

// myLock describes the lock under test, which is here package lock with its defaults.
var myLock = subject.Spec{
	Name:       "mylock",
	Contract:   subject.Contract{Lease: subject.Renewed},
	Promises:   func(subject.Settings) subject.Promises { return subject.Promises{Tokens: true} },
	LossSignal: true,
	New: func(env subject.Env) (subject.Locker, error) {
		client, err := lock.New(env.Store, lock.Config{
			Owner: env.Owner, TTL: env.Settings.TTL, Runtime: env.Runtime,
			Hooks: lock.Hooks{
				RenewStart: func(l *lock.Lease) { env.Observe.RenewInvoked(myLease{l}) },
				RenewEnd:   func(l *lock.Lease, err error) { env.Observe.RenewReturned(myLease{l}, err, false) },
			},
		})
		return myLocker{client}, err
	},
}

type myLocker struct{ client *lock.Client }

func (m myLocker) Acquire(ctx context.Context, name string, o subject.Options) (subject.Lease, error) {
	acquire := m.client.Acquire
	if o.Try {
		acquire = m.client.TryAcquire
	}
	l, err := acquire(ctx, name)
	if err != nil {
		return nil, err
	}
	return myLease{l}, nil
}

type myLease struct{ l *lock.Lease }

func (m myLease) Token() uint64                     { return m.l.Token() }
func (m myLease) ValidUntil() (time.Duration, bool) { return m.l.ValidUntil(), true }
func (m myLease) Lost() context.Context             { return m.l.Context() }
func (m myLease) Release(ctx context.Context) error { return m.l.Release(ctx) }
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
	path := rootModule + "/" + u.imports
	test := cmp.Or(u.test, fmt.Sprintf("package own\n\nimport _ %q\n", path))
	if err := os.WriteFile(filepath.Join(dir, "own_test.go"), []byte(test), 0o644); err != nil {
		return err
	}
	for _, args := range [][]string{{"mod", "init", "example.com/outside"}, {"get", path + "@" + rehearsed}, {"mod", "tidy"}, {"vet", "./..."}, {"test", "./..."}} {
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
