package lookup

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// fakeClone makes Clone return a workspace whose lockproof-full is tiny. Its files are older than this program.
func fakeClone(t *testing.T, main string) string {
	t.Helper()
	goCache, err := exec.CommandContext(t.Context(), "go", "env", "GOCACHE").Output()
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("GOCACHE", strings.TrimSpace(string(goCache)))
	for _, variable := range []string{"XDG_CACHE_HOME", "HOME", "LocalAppData"} {
		t.Setenv(variable, t.TempDir())
	}
	root, old := t.TempDir(), time.Now().AddDate(-20, 0, 0)
	for name, text := range map[string]string{
		"go.work": "go 1.26.0\nuse .\n", "go.mod": "module example.com/fake\ngo 1.26.0\n", "cmd/" + Full + "/main.go": main,
	} {
		path := filepath.Join(root, name)
		_ = os.MkdirAll(filepath.Dir(path), 0o755)
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil || os.Chtimes(path, old, old) != nil {
			t.Fatal(err)
		}
	}
	clone, dirs := Clone, FullDirs
	t.Cleanup(func() { Clone, FullDirs = clone, dirs })
	Clone = func() string { return root }
	FullDirs = func() []string { return nil }
	return root
}

func TestFullIsBuiltWhenNeeded(t *testing.T) {
	root := fakeClone(t, "package main\nfunc main() {}\n")
	if path, err := FindFull(t.Context()); err == nil {
		t.Fatalf("found %s before any build", path)
	}
	built, err := needFull(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if found, err := FindFull(t.Context()); found != built || exec.CommandContext(t.Context(), built).Run() != nil {
		t.Errorf("built %s, and then found %s, %v", built, found, err)
	}
	beforeThisProgram := time.Now().AddDate(-10, 0, 0)
	if err := os.Chtimes(built, beforeThisProgram, beforeThisProgram); err != nil {
		t.Fatal(err)
	}
	if path, err := FindFull(t.Context()); err == nil {
		t.Errorf("found %s, which is older than this program", path)
	}
	if _, err := needFull(t.Context()); err != nil {
		t.Fatal(err)
	}
	later := time.Now().Add(time.Hour)
	if err := os.Chtimes(filepath.Join(root, "go.mod"), later, later); err != nil {
		t.Fatal(err)
	}
	if path, err := FindFull(t.Context()); err == nil {
		t.Errorf("found %s, which is older than its source", path)
	}
}

func TestFailedBuildLeavesNothing(t *testing.T) {
	fakeClone(t, "package main\nfunc main() {")
	if _, err := needFull(t.Context()); err == nil || !strings.Contains(err.Error(), "go install") {
		t.Errorf("got %v", err)
	}
	if left, _ := os.ReadDir(filepath.Dir(builtPath())); len(left) > 0 {
		t.Errorf("left %v", left)
	}
}
