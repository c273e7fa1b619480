// Package install_test installs Lockproof from a git repository, and uses it, as a new user would.
package install_test

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/tests/internal/origin"
)

// A user has an empty folder, and has installed nothing but Go.
type user struct {
	dir, bin string
	env      []string
}

func newUser(t *testing.T, env []string) user {
	t.Helper()
	u := user{dir: t.TempDir(), bin: t.TempDir()}
	u.env = slices.Concat(env, []string{"GOBIN=" + u.bin})
	return u
}

// run returns the output of a command, which must succeed and print what the regular expression want matches.
func (u user) run(t *testing.T, want, program string, args ...string) string {
	t.Helper()
	if program != "go" {
		program = filepath.Join(u.bin, program)
	}
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir, cmd.Env = u.dir, u.env
	out, err := cmd.CombinedOutput()
	if err != nil || !regexp.MustCompile("(?m)"+want).Match(out) {
		t.Fatalf("%s: %v; want %#q in:\n%s", cmd, err, want, out)
	}
	return string(out)
}

// later returns the user in another shell, which has no setting of the installation, and can fetch nothing.
// What Lockproof keeps in the user's cache goes below home.
func (u user) later(t *testing.T, home string) user {
	t.Helper()
	env := os.Environ()
	for _, name := range []string{"GOCACHE", "GOMODCACHE", "GOENV"} {
		env = append(env, name+"="+strings.TrimSpace(u.run(t, "", "go", "env", name)))
	}
	env = append(env, "GOPROXY=off", "GOPRIVATE=", "GOBIN=", "GOPATH="+home, "HOME="+home, "XDG_CACHE_HOME="+home, "LOCKPROOF_DOCKER=off")
	u.env = env
	return u
}

// installCommands installs locksim and lockbench, whose version must match a regular expression.
func installCommands(t *testing.T, r *origin.Repository, query, version string) user {
	t.Helper()
	u := newUser(t, r.Env)
	u.run(t, "", "go", "install", origin.Module+"/cmd/locksim@"+query, origin.Module+"/cmd/lockbench@"+query)
	u.run(t, " "+version+" go", "locksim", "--version")
	u.run(t, " "+version+" go", "lockbench", "--version")
	u.run(t, "^OK ", "locksim", "run", "--seeds", "3")
	return u
}

func TestInstall(t *testing.T) {
	slow.Test(t)
	checkout, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	r := origin.Serve(t, checkout)
	inClone := newUser(t, os.Environ())
	inClone.dir = checkout

	t.Run("without a tag", func(t *testing.T) {
		u := installCommands(t, r, "latest", `v0\.0\.0-\d{14}-\w{12}`)
		u.run(t, "adapter.py", "locksim", "init", "python", "python")
		u.run(t, "main.go", "locksim", "init", "go", "go")
		inClone.run(t, "", "go", "list", "-deps", "./cmd/lockproof-full") // it downloads the SDKs
		runOnRedis(t, u)
	})
	t.Run("in a module", func(t *testing.T) { testOwnLock(t, newUser(t, r.Env)) })
	t.Run("with a tag", func(t *testing.T) {
		tag := r.Tag(t)
		installCommands(t, r, tag, regexp.QuoteMeta(tag))
	})
	t.Run("in a clone", func(t *testing.T) {
		inClone.run(t, "", "go", "install", "./cmd/locksim")
		if changes := r.Changes(t); changes != "" {
			t.Errorf("the checkout has changed:\n%s", changes)
		}
	})
}

// runOnRedis runs the reference lock on Redis, for which locksim must build lockproof-full.
func runOnRedis(t *testing.T, u user) {
	t.Helper()
	if _, err := exec.LookPath("redis-server"); err != nil && !require.Required("redis") {
		t.Skip("needs redis-server")
	}
	home := t.TempDir()
	u = u.later(t, home)
	u.run(t, "(?s)^building lockproof-full.*^OK ", "locksim", "run", "--backend", "redis", "--faults", "none", "--duration", "3s")

	// The other command finds that program, which has the same version.
	var full string
	_ = filepath.WalkDir(home, func(path string, entry fs.DirEntry, err error) error { // if it fails, full cannot be run
		if err == nil && entry.Name() == "lockproof-full" {
			full = path
		}
		return err
	})
	version := u.run(t, "", "locksim", "--version")
	if out, err := exec.CommandContext(t.Context(), full, "locksim", "--version").Output(); string(out) != version {
		t.Errorf("%q has the version %q, %v; want %q", full, out, err, version)
	}
	if out := u.run(t, "uncontended", "lockbench", "acquire", "--backend", "redis", "--cases", "uncontended", "--samples", "10"); strings.Contains(out, "building") {
		t.Errorf("lockbench has built it again:\n%s", out)
	}
}

// testOwnLock tests a lock on embedded NATS from a new module, which requires only Lockproof.
func testOwnLock(t *testing.T, u user) {
	t.Helper()
	u.run(t, "", "go", "mod", "init", "example.com/mylock")
	u.run(t, "", "go", "get", origin.Module)
	if err := os.CopyFS(u.dir, os.DirFS("testdata/mylock")); err != nil {
		t.Fatal(err)
	}
	u.run(t, "", "go", "mod", "tidy")
	u.run(t, "^ *--- PASS: TestLock/none", "go", "test", "-vet=off", "-v")
	sdks := regexp.MustCompile(`(?m)^(k8s\.io|go\.etcd\.io|go\.mongodb\.org|gocloud\.dev|cloud\.google\.com|` +
		`google\.golang\.org/(api|grpc|protobuf/reflect)|github\.com/(aws|redis|jackc|moby|testcontainers))/.*`)
	if found := sdks.FindString(u.run(t, "nats-server", "go", "list", "-deps", "-test")); found != "" {
		t.Errorf("a test on NATS compiles %s", found)
	}
}
