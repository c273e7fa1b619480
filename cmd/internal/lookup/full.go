package lookup

import (
	"context"
	"fmt"
	"go/build"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/subjects/registry"
	"github.com/lockproof/lockproof/testbed/local"
)

// Full is the name of the program that has the commands of locksim and lockbench with the SDK of
// every store, and the adapters of the lib: subjects. Those take minutes to compile.
const Full = "lockproof-full"

// IsFull reports whether this program is [Full].
func IsFull() bool {
	return !slices.ContainsFunc(Live(), func(k backend.Kind) bool { return k.NeedsSDK })
}

// CheckLinked returns nil if this program can run the subject on the backend. Otherwise the error is
// a *cli.HandOverError to [Full], or says how to install that.
func CheckLinked(ctx context.Context, subject, backendName string) error {
	k, err := backend.Find(Live(), backendName)
	if err != nil || !k.NeedsSDK {
		return nil // CheckBackend reports an unknown one
	}
	server, _ := local.FindKind(Servers(), k.Server)
	switch {
	case k.Open == nil:
		return handOver(ctx, "backend "+k.Name)
	case !strings.HasPrefix(subject, scenario.CommandPrefix) && !strings.HasPrefix(subject, scenario.LibraryPrefix):
		if _, err := registry.Find(subject); err != nil {
			return nil // no reason to install anything: Subject reports it
		}
		return handOver(ctx, "subject "+subject+" on "+k.Name)
	case server.Elsewhere() != "":
		return handOver(ctx, server.Elsewhere()+" is set, and a server that is not a child process")
	case !server.IsChild():
		return PreferFull(ctx) // it may find the server in Docker
	}
	return nil
}

// PreferFull returns a *cli.HandOverError if [Full] is installed and is not this program, and otherwise nil.
func PreferFull(ctx context.Context) error {
	if path, err := FindFull(ctx); err == nil && !IsFull() {
		return &cli.HandOverError{Path: path}
	}
	return nil
}

func handOver(ctx context.Context, what string) error {
	path, err := FindFull(ctx)
	if err != nil {
		return fmt.Errorf("%s needs %w", what, err)
	}
	return &cli.HandOverError{Path: path}
}

// FindFull returns the path of a [Full] that has this program's version. It looks beside this program,
// in PATH, and where go install puts it. The error continues "... needs", and has the command that
// installs it.
func FindFull(ctx context.Context) (string, error) {
	self, err := os.Executable()
	if IsFull() {
		return self, err
	}
	dirs := []string{filepath.Dir(self), "", os.Getenv("GOBIN")}
	for _, dir := range filepath.SplitList(build.Default.GOPATH) {
		dirs = append(dirs, filepath.Join(dir, "bin"))
	}
	own, problem := cli.SourceVersion(cli.Version()), "which is not installed"
	for _, dir := range dirs {
		path, err := exec.LookPath(filepath.Join(dir, Full))
		if err != nil {
			continue
		}
		out, err := exec.CommandContext(ctx, path, "--version").Output()
		other := cli.SourceVersion(strings.TrimPrefix(string(out), Full))
		switch {
		case err != nil:
			problem = fmt.Sprintf("but %s does not run (%v)", path, err)
		case other != own:
			problem = fmt.Sprintf("in version %s, but %s has %s", own, path, other)
		default:
			return path, nil
		}
	}
	return "", fmt.Errorf("%s, %s; %s", Full, problem, installAdvice(own))
}

// installAdvice returns how to install the [Full] of a version. Only a release can be fetched. A clone
// may have changed since this program was built, so there all must be built again.
func installAdvice(version string) string {
	if cli.IsRelease(version) {
		return "run: go install github.com/lockproof/lockproof/cmd/" + Full + "@" + version
	}
	return "in your clone of Lockproof, run: go install ./cmd/locksim ./cmd/lockbench ./cmd/" + Full
}
