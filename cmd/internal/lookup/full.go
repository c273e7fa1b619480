package lookup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/internal/subjects/registry"
)

// Full is the name of the program that has the commands of locksim and lockbench with the SDK of
// every store, and the adapters of the lib: subjects. Those take minutes to compile.
const Full = "lockproof-full"

// IsFull reports whether this program is [Full].
func IsFull() bool {
	return !slices.ContainsFunc(Live(), func(k backend.Kind) bool { return k.NeedsSDK })
}

// CheckLinked returns nil if this program can run the subject on the backend. Otherwise the error is
// a *cli.HandOverError to [Full], or says how to install that. It first builds [Full] if it must and can.
//
// Every subject is looked up through CheckLinked, so the program that will run it calls [Announce] here.
func CheckLinked(ctx context.Context, subject, backendName string) error {
	err := checkLinked(ctx, subject, backendName)
	if err == nil {
		Announce(ctx, backendName)
	}
	return err
}

func checkLinked(ctx context.Context, subject, backendName string) error {
	k, err := backend.Find(Live(), backendName)
	if err != nil || !k.NeedsSDK {
		return nil // CheckBackend reports an unknown one
	}
	if err := local.CheckDockerVariable(); err != nil {
		return err
	}
	server, _ := local.FindKind(Servers(), k.Server)
	switch {
	case k.Open == nil:
		return HandOver(ctx, "backend "+k.Name)
	case !(scenario.Scenario{Subject: subject}).ImpliesProcesses() && !strings.HasPrefix(subject, scenario.ApplicationPrefix):
		if _, err := registry.Find(subject); err != nil {
			return nil // no reason to install anything: Subject reports it
		}
		return HandOver(ctx, "subject "+subject+" on "+k.Name)
	case server.Elsewhere() != "":
		return HandOver(ctx, server.Elsewhere()+" is set; unless you unset it or use --backend "+TCPBackend+", that")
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

// HandOver returns a *cli.HandOverError to [Full], which it builds if it can and must. Any other error says that
// the thing which "what" names needs that program.
func HandOver(ctx context.Context, what string) error {
	path, err := needFull(ctx)
	if err != nil {
		return fmt.Errorf("%s needs %w", what, err)
	}
	return &cli.HandOverError{Path: path}
}

// FullDirs returns where [Full] may be: beside this program, in PATH (""), and where go install puts it.
var FullDirs = func() []string {
	self, _ := os.Executable() // if that fails, the first is PATH too
	dirs := []string{filepath.Dir(self), "", os.Getenv("GOBIN")}
	paths := filepath.SplitList(os.Getenv("GOPATH"))
	if home, err := os.UserHomeDir(); len(paths) == 0 && err == nil {
		paths = []string{filepath.Join(home, "go")}
	}
	for _, dir := range paths {
		dirs = append(dirs, filepath.Join(dir, "bin"))
	}
	return dirs
}

// FindFull returns the path of a [Full] that was built from the same source as this program. The error
// continues "... needs", and has the command that installs it.
func FindFull(ctx context.Context) (string, error) {
	if IsFull() {
		return os.Executable()
	}
	var problem error
	for _, dir := range FullDirs() {
		path, err := exec.LookPath(filepath.Join(dir, Full))
		if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err == nil {
			err = checkSource(ctx, path)
		}
		if err == nil || ctx.Err() != nil {
			return path, ctx.Err()
		}
		problem = cmp.Or(problem, fmt.Errorf("but %w", err))
	}
	if path := findBuilt(); path != "" {
		return path, nil
	}
	return "", fmt.Errorf("%s, %w; %s", Full, cmp.Or(problem, errors.New("which is not installed")), installAdvice())
}

// versionTimeout is far more than a program takes to print its version.
const versionTimeout = 20 * time.Second

// checkSource returns an error unless the program at path has the source of this one. A version does
// not identify the files of a clone, so programs built in one must be newer than those files.
func checkSource(ctx context.Context, path string) error {
	ctx, cancel := context.WithTimeout(ctx, versionTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, path, "--version")
	cmd.WaitDelay = time.Second
	out, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("%s does not print its version: %w", path, err)
	}
	own, other := cli.Source(), strings.TrimSpace(strings.TrimPrefix(string(out), Full))
	if other != own {
		return fmt.Errorf("%s has version %.200s, and this program %s", path, other, own)
	}
	return checkAge(cli.CloneDir(), path)
}

// checkAge returns an error if this program or one of the given programs is older than the source in clone.
func checkAge(clone string, programs ...string) error {
	if self, err := os.Executable(); err == nil && !strings.Contains(self, "go-build") { // go run has just checked it
		programs = append(programs, self)
	}
	file, changed := newestSource(clone)
	for _, program := range programs {
		if info, err := os.Stat(program); err == nil && info.ModTime().Before(changed) {
			return fmt.Errorf("%s is older than %s", program, file)
		}
	}
	return nil
}

// newestSource returns the Go file or go.mod of a clone that changed last, apart from tests and from
// nested modules. The time is zero if there is no clone at root.
func newestSource(root string) (file string, changed time.Time) {
	if root == "" {
		return "", changed
	}
	clone := os.DirFS(root)
	_ = fs.WalkDir(clone, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return nil // the go command could not read it either
		}
		if entry.IsDir() {
			_, noModule := fs.Stat(clone, name+"/go.mod")
			if noModule == nil || strings.HasPrefix(entry.Name(), ".") || entry.Name() == "testdata" {
				return fs.SkipDir
			}
		}
		if entry.Name() != "go.mod" && (!strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go")) {
			return nil
		}
		if info, err := entry.Info(); err == nil && info.ModTime().After(changed) {
			file, changed = filepath.Join(root, name), info.ModTime()
		}
		return nil
	})
	return file, changed
}

// installAdvice returns how to install [Full]. A clone may have changed since this program was built,
// so there all must be built again.
func installAdvice() string {
	if version := cli.Source(); cli.IsRelease(version) || downloaded().Sum != "" {
		return "run: go install github.com/lockproof/lockproof/cmd/" + Full + "@" + version
	}
	return "in " + cmp.Or(cli.CloneDir(), "your clone of Lockproof") + ", run: go install ./cmd/locksim ./cmd/lockbench ./cmd/" + Full
}
