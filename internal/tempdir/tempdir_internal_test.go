package tempdir

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestNewRemovesAbandonedDirectories(t *testing.T) {
	if os.Getenv("LOCKPROOF_TEST_TEMPDIR") != "" {
		d, err := New("test")
		if err != nil {
			t.Fatal(err)
		}
		t.Log("made", d.path)
		_ = os.Stdout.Sync()
		self, err := os.FindProcess(os.Getpid())
		if err != nil {
			t.Fatal(err)
		}
		_ = self.Kill()
		select {}
	}
	t.Setenv("TMPDIR", t.TempDir())
	alive, err := New("test")
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(os.Args[0], "-test.run", "^"+t.Name()+"$", "-test.v")
	cmd.Env = append(os.Environ(), "LOCKPROOF_TEST_TEMPDIR=1")
	out, err := cmd.CombinedOutput()
	if _, ok := errors.AsType[*exec.ExitError](err); !ok {
		t.Fatalf("the child ended with %v:\n%s", err, out)
	}
	if got := tempDirs(t); len(got) != 2 {
		t.Fatalf("%d directories, want one of the living and one of the dead: %v\n%s", len(got), got, out)
	}
	next, err := New("test")
	if err != nil {
		t.Fatal(err)
	}
	got := strings.Join(tempDirs(t), " ")
	if len(tempDirs(t)) != 2 || !strings.Contains(got, alive.path) || !strings.Contains(got, next.path) {
		t.Errorf("there are %s; want %s and %s", got, alive.path, next.path)
	}
	for _, d := range []*Dir{alive, next, next} {
		if err := d.Remove(); err != nil {
			t.Error(err)
		}
	}
	if left := tempDirs(t); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}

func tempDirs(t *testing.T) []string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(os.TempDir(), "lockproof-test-*"))
	if err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(found, func(path string) bool { return strings.HasSuffix(path, tempMark) })
}

// abandoned returns the path of a directory whose process has ended.
func abandoned(t *testing.T, parent string) string {
	t.Helper()
	d, err := In(parent, "test")
	if err != nil {
		t.Fatal(err)
	}
	if err := d.held.Unlock(); err != nil {
		t.Fatal(err)
	}
	return d.path
}

func TestNewRemovesMarkWithoutDirectory(t *testing.T) {
	parent := filepath.Join(t.TempDir(), "[not a pattern")
	if err := os.Mkdir(parent, 0o700); err != nil {
		t.Fatal(err)
	}
	dir := abandoned(t, parent)
	if err := os.Remove(dir); err != nil {
		t.Fatal(err)
	}
	abandoned(t, parent)
	if _, err := os.Lstat(dir + tempMark); err == nil {
		t.Error("the mark is still there")
	}
}

func TestNewKeepsWhatItDidNotCreate(t *testing.T) {
	for name, change := range map[string]func(dir, mark string) error{
		"no mark":    func(_, mark string) error { return os.Remove(mark) },
		"empty mark": func(_, mark string) error { return os.Truncate(mark, 0) },
		"mark of another directory": func(_, mark string) error {
			return os.Rename(abandoned(t, t.TempDir())+tempMark, mark)
		},
		"mark is a link": func(dir, mark string) error {
			moved := filepath.Join(dir, "moved")
			return errors.Join(os.Rename(mark, moved), os.Symlink(moved, mark))
		},
		"mark of another user": func(_, mark string) error { return os.Chown(mark, os.Getuid()+1, -1) },
		"file": func(dir, mark string) error {
			return errors.Join(os.Remove(mark), os.Remove(dir), os.WriteFile(dir, nil, 0o600))
		},
	} {
		t.Run(name, func(t *testing.T) {
			parent := t.TempDir()
			dir := abandoned(t, parent)
			if err := change(dir, dir+tempMark); err != nil {
				t.Skip(err) // links and owners need privileges
			}
			abandoned(t, parent)
			if _, err := os.Lstat(dir); err != nil {
				t.Error(err)
			}
		})
	}
}
