package lookup

import (
	"archive/zip"
	"bytes"
	"encoding/json/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"
	"testing/fstest"
	"time"
)

// emptyCache gives the test a user's cache of its own, and hides any installed lockproof-full.
func emptyCache(t *testing.T) {
	t.Helper()
	goCache, err := exec.CommandContext(t.Context(), "go", "env", "GOCACHE").Output()
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("GOCACHE", strings.TrimSpace(string(goCache)))
	for _, variable := range []string{"XDG_CACHE_HOME", "HOME", "LocalAppData"} {
		t.Setenv(variable, t.TempDir())
	}
	clone, module, dirs := Clone, downloaded, FullDirs
	t.Cleanup(func() { Clone, downloaded, FullDirs = clone, module, dirs })
	Clone = func() string { return "" }
	FullDirs = func() []string { return nil }
}

// fakeClone makes Clone return a module whose lockproof-full is tiny. Its files are older than this program.
func fakeClone(t *testing.T, main string) string {
	t.Helper()
	emptyCache(t)
	root, old := t.TempDir(), time.Now().AddDate(-20, 0, 0)
	for name, text := range map[string]string{
		"go.mod": "module example.com/fake\ngo 1.26.0\n", "cmd/" + Full + "/main.go": main,
	} {
		path := filepath.Join(root, name)
		_ = os.MkdirAll(filepath.Dir(path), 0o755)
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil || os.Chtimes(path, old, old) != nil {
			t.Fatal(err)
		}
	}
	Clone = func() string { return root }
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

// fakeDownload makes this program come from a module whose lockproof-full is tiny, and prints its version. The module is
// in a module cache of the test's own, and can no longer be fetched.
func fakeDownload(t *testing.T) *debug.Module {
	t.Helper()
	emptyCache(t)
	m := &debug.Module{Path: "github.com/lockproof/lockproof", Version: "v0.0.0-20000101000000-0123456789ab"}
	file := func(text string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(text)} }
	goMod, root := file("module "+m.Path+"\ngo 1.27.0\n"), m.Path+"@"+m.Version
	var archive bytes.Buffer
	w := zip.NewWriter(&archive) // which cannot fail, since it writes to memory
	for name, text := range map[string]string{
		"go.mod":                      string(goMod.Data),
		"internal/version/version.go": "package version\nvar Release string",
		"cmd/" + Full + "/main.go":    "package main\nimport \"" + m.Path + "/internal/version\"\nfunc main() { print(version.Release) }",
	} {
		f, _ := w.Create(root + "/" + name)
		_, _ = f.Write([]byte(text))
	}
	_ = w.Close()
	proxy, name := t.TempDir(), m.Path+"/@v/"+m.Version
	if err := os.CopyFS(proxy, fstest.MapFS{
		name + ".mod": goMod, name + ".info": file(`{"Version":"` + m.Version + `"}`), name + ".zip": file(archive.String()),
	}); err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	for name, value := range map[string]string{
		"GOMODCACHE": t.TempDir(), "GOFLAGS": "-modcacherw", "GOPROXY": "off", "GOPRIVATE": "", "GONOPROXY": "", "GONOSUMDB": "",
	} {
		t.Setenv(name, value)
	}
	download := exec.CommandContext(t.Context(), "go", "mod", "download", "-json", root)
	download.Env = append(download.Environ(), "GONOSUMDB="+m.Path, "GOPROXY=file:///"+strings.TrimPrefix(filepath.ToSlash(proxy), "/"))
	if out, err := download.Output(); err != nil || json.Unmarshal(out, m) != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	downloaded = func() debug.Module { return *m }
	return m
}

func TestFullIsBuiltFromTheModuleCache(t *testing.T) {
	m := fakeDownload(t)
	built, err := needFull(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if version, err := exec.CommandContext(t.Context(), built).CombinedOutput(); string(version) != m.Version {
		t.Errorf("it has the version %q, %v; want %s", version, err, m.Version)
	}
	if found, err := FindFull(t.Context()); found != built {
		t.Errorf("built %s, and then found %s, %v", built, found, err)
	}

	m.Sum = "h1:other"
	if _, err := needFull(t.Context()); err == nil || !strings.Contains(err.Error(), "is not the source") {
		t.Errorf("with another checksum: %v", err)
	}
	t.Setenv("GOMODCACHE", t.TempDir())
	if _, err := needFull(t.Context()); err == nil || !strings.Contains(err.Error(), "GOPROXY=off") || !strings.Contains(err.Error(), Full+"@") {
		t.Errorf("without the source: %v", err)
	}
}
