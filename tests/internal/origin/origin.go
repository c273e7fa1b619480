// Package origin serves the checkout to the go command as Lockproof's repository, so that a test can
// install Lockproof as a user does. Nothing is asked of the real host.
//
// The go command keeps using the user's module cache. The build cache knows a package by its directory, so
// with another module cache it would compile every dependency again. The versions that this package makes up
// therefore pass through that cache. They are dated 2000, which no real one is, and are removed afterwards.
package origin

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gofrs/flock"
)

// Module is the path of Lockproof's module.
const Module = "github.com/lockproof/lockproof"

const (
	address = "https://" + Module
	date    = "2000-01-01T00:00:00Z"
	// madeUp begins the pseudo-version of a commit with that date, and every tag.
	madeUp = "v0.0.0-20000101"
)

// A Repository is a bare repository with one commit, which has the files of the checkout as they are.
type Repository struct {
	// Env is the environment in which the go command fetches [Module] from this repository.
	Env []string

	dir, checkout string
}

// Serve returns a repository without tags, which lasts as long as the test.
func Serve(t *testing.T, checkout string) *Repository {
	t.Helper()
	guardCache(t)
	temp := t.TempDir()
	r := &Repository{dir: filepath.Join(temp, "lockproof.git"), checkout: checkout}
	config, local := filepath.Join(temp, "gitconfig"), url.URL{Scheme: "file", Path: filepath.ToSlash(r.dir)}
	text := fmt.Sprintf("[url %q]\ninsteadOf = %s\n[user]\nname = Test\nemail = test@example.com\n", &local, address)
	if err := errors.Join(os.WriteFile(config, []byte(text), 0o644), os.Mkdir(r.dir, 0o755)); err != nil {
		t.Fatal(err)
	}
	// A hook of git's has variables that name the user's repository.
	r.Env = slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "GIT_") && !strings.HasPrefix(v, "GIT_SSL_")
	})
	r.Env = append(r.Env, "GIT_CONFIG_GLOBAL="+config, "GIT_CONFIG_NOSYSTEM=1", "GOPRIVATE="+Module, "GONOPROXY="+Module, "GONOSUMDB="+Module)
	r.git(t, "init", "--bare", "--initial-branch=main")
	r.git(t, "--work-tree", checkout, "add", "--all")
	// Tests that run at once have different commits, so that the tag of one does not name the commit of another.
	r.git(t, "--work-tree", checkout, "commit", "--message", t.Name())
	return r
}

// Tag tags the commit, and returns the tag.
func (r *Repository) Tag(t *testing.T) string {
	t.Helper()
	tag := madeUp + ".tag-" + r.git(t, "rev-parse", "--short=12", "HEAD")
	r.git(t, "tag", tag)
	return tag
}

// Changes lists the files of the checkout that differ from the commit, apart from those that git ignores.
func (r *Repository) Changes(t *testing.T) string {
	t.Helper()
	return r.git(t, "--work-tree", r.checkout, "status", "--porcelain")
}

func (r *Repository) git(t *testing.T, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "git", append([]string{"--git-dir", r.dir}, args...)...)
	cmd.Dir = r.dir
	cmd.Env = slices.Concat(r.Env, []string{"GIT_AUTHOR_DATE=" + date, "GIT_COMMITTER_DATE=" + date})
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return strings.TrimSpace(string(out))
}

// guardCache removes the made-up versions from the module cache when the last of the tests that use them ends,
// in any process. That includes what a killed test has left.
func guardCache(t *testing.T) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "go", "env", "GOMODCACHE").Output()
	cache := strings.TrimSpace(string(out))
	users := flock.New(filepath.Join(cache, "cache", "lockproof-tests.lock"))
	if err := cmp.Or(err, users.RLock()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		released := users.Unlock()
		last, err := users.TryLock()
		if last {
			err = errors.Join(removeVersions(cache), removeClone(cache), users.Unlock())
		}
		if err := errors.Join(released, err); err != nil {
			t.Errorf("clean the module cache: %v", err)
		}
	})
}

func removeVersions(cache string) (err error) {
	downloads := "cache/download/" + Module + "/@v/"
	for _, pattern := range []string{Module + "@" + madeUp + "*", downloads + madeUp + "*"} {
		names, _ := fs.Glob(os.DirFS(cache), pattern) // the pattern is valid
		for _, name := range names {
			err = errors.Join(err, removeReadOnly(filepath.Join(cache, name)))
		}
	}
	list := filepath.Join(cache, downloads, "list")
	if text, missing := os.ReadFile(list); missing == nil {
		kept := slices.DeleteFunc(slices.Collect(strings.Lines(string(text))), func(v string) bool { return strings.HasPrefix(v, madeUp) })
		err = errors.Join(err, os.WriteFile(list, []byte(strings.Join(kept, "")), 0o644))
	}
	return err
}

// removeClone removes the go command's clone of the repository, which has the made-up commits and tags.
// Beside each clone is a file with its address.
func removeClone(cache string) (err error) {
	names, _ := fs.Glob(os.DirFS(cache), "cache/vcs/*.info") // the pattern is valid
	for _, name := range names {
		info := filepath.Join(cache, name)
		if text, _ := os.ReadFile(info); strings.HasSuffix(string(text), ":"+address) {
			err = errors.Join(err, os.RemoveAll(strings.TrimSuffix(info, ".info")), os.Remove(info))
		}
	}
	return err
}

// removeReadOnly is like os.RemoveAll, for a tree whose directories are read-only.
func removeReadOnly(root string) error {
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			return os.Chmod(path, 0o755)
		}
		return err
	})
	return errors.Join(err, os.RemoveAll(root))
}
