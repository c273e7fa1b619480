package safefile_test

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/safefile"
)

func TestUnwrittenFileIsUnchanged(t *testing.T) {
	dir := t.TempDir()
	fresh, older, replaced := filepath.Join(dir, "fresh"), filepath.Join(dir, "older"), filepath.Join(dir, "replaced")
	for _, path := range []string{older, replaced} {
		if err := os.WriteFile(path, []byte("an older and longer result"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var s safefile.Set
	for _, path := range []string{fresh, older} {
		if _, err := s.Create("--json", path); err != nil {
			t.Fatal(err)
		}
	}
	w, err := s.Create("--json", replaced)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"a new ", "result"} {
		if _, err := io.WriteString(w, text); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 {
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := os.Stat(fresh); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("an empty file was left behind: %v", err)
	}
	for path, want := range map[string]string{older: "an older and longer result", replaced: "a new result"} {
		if got, err := os.ReadFile(path); err != nil || string(got) != want {
			t.Errorf("%s holds %q, %v; want %q", path, got, err, want)
		}
	}
}

func TestErrorNamesFlag(t *testing.T) {
	var s safefile.Set
	if _, err := s.Create("--junit", t.TempDir()); err == nil || !strings.HasPrefix(err.Error(), "--junit: ") {
		t.Error(err)
	}
}

func TestCreateRejectsSameFileTwice(t *testing.T) {
	dir := t.TempDir()
	path, link := filepath.Join(dir, "x"), filepath.Join(dir, "link")
	if err := os.Symlink("x", link); err != nil {
		t.Skip(err)
	}
	for _, again := range []string{path, filepath.Join(dir, ".", "x"), link} {
		var s safefile.Set
		if _, err := s.Create("--json", path); err != nil {
			t.Fatal(err)
		}
		if _, err := s.Create("--junit", again); err == nil || !strings.Contains(err.Error(), "--json and --junit are both") {
			t.Errorf("%s: %v", again, err)
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
		if left, _ := os.ReadDir(dir); len(left) != 1 {
			t.Errorf("left behind: %v", left)
		}
	}
	var s safefile.Set
	for _, flag := range []string{"--json", "--junit"} {
		if _, err := s.Create(flag, os.DevNull); err != nil {
			t.Error(err)
		}
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

func TestReplaceTruncates(t *testing.T) {
	path := filepath.Join(t.TempDir(), "x")
	var s safefile.Set
	f, err := s.Create("--json", path)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"a long result", "short"} {
		if err := f.Replace([]byte(text)); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(path); err != nil || string(got) != "short" {
		t.Errorf("%q, %v", got, err)
	}
}

func TestReadFileLimit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "input")
	if err := os.WriteFile(path, []byte("abc"), 0o600); err != nil {
		t.Fatal(err)
	}
	if b, err := safefile.ReadFile(path, 3); err != nil || string(b) != "abc" {
		t.Errorf("at the limit: %q, %v", b, err)
	}
	if _, err := safefile.ReadFile(path, 2); err == nil {
		t.Error("no error beyond the limit")
	}
}

func TestProtectStream(t *testing.T) {
	stream, err := os.Create(filepath.Join(t.TempDir(), "redirected"))
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	var s safefile.Set
	defer func() { _ = s.Close() }()
	if err := s.ProtectStream("standard input", stream); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Create("--json", stream.Name()); err == nil || !strings.Contains(err.Error(), "would overwrite standard input") {
		t.Errorf("got %v", err)
	}
}
