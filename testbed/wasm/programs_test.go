package wasm

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The go command is the authority on what a program is built from.
func TestCacheKeyCoversAllSources(t *testing.T) {
	module, err := moduleDir(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	programs := []Program{NATS()}
	for _, backend := range []string{"sim:nats", "sim:dynamodb", "sim:kubernetes"} {
		p, _ := Reference(backend)
		programs = append(programs, p)
	}
	for _, p := range programs {
		hashed, err := p.sources(module)
		if err != nil {
			t.Fatal(err)
		}
		list := exec.CommandContext(t.Context(), "go", "list", "-deps", "-f",
			`{{range .GoFiles}}{{$.ImportPath}} {{$.Dir}}/{{.}}{{"\n"}}{{end}}`, "./"+p.dir)
		list.Env = append(os.Environ(), "GOOS=wasip1", "GOARCH=wasm", "GOWORK=")
		out, err := list.Output()
		if err != nil || !strings.Contains(string(out), rootModule+"/lock ") {
			t.Fatalf("go list %s: %v\n%s", p.dir, err, out)
		}
		for line := range strings.Lines(string(out)) {
			path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
			if strings.HasPrefix(path, rootModule) && !slices.Contains(hashed, filepath.Clean(file)) {
				t.Errorf("the key of %s does not cover %s", p.dir, file)
			}
		}
	}
}

// A released binary has no source beside it.
func TestFindModuleSaysHowToGetSource(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("PATH", t.TempDir())
	_, err := findModule(t.Context())
	for _, want := range []string{"git clone https://", "https://go.dev/dl"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestLoadUsesCacheWhenSourceIsGone(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv("HOME", t.TempDir())
	gone := func(context.Context) (string, error) { return "", errors.New("gone") }
	noBuild := func(line string) { t.Fatal(line) }
	if _, err := NATS().load(t.Context(), gone, noBuild); err == nil || !strings.Contains(err.Error(), "not cached") {
		t.Fatalf("empty cache: got %v", err)
	}
	module, err := moduleDir(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	key, err := NATS().cacheKey(module)
	if err != nil {
		t.Fatal(err)
	}
	cache, err := os.UserCacheDir()
	if err == nil {
		err = os.MkdirAll(filepath.Join(cache, "lockproof"), 0o700)
	}
	if err != nil {
		t.Fatal(err)
	}
	write(t, cache, "lockproof/natsnode-"+key+".wasm", "current")
	write(t, cache, "lockproof/natsnode-ffffffffffffffff.wasm", "another version")
	for _, find := range []func(context.Context) (string, error){moduleDir, gone} {
		if code, err := NATS().load(t.Context(), find, noBuild); err != nil || string(code) != "current" {
			t.Errorf("got %q, %v", code, err)
		}
	}
}
