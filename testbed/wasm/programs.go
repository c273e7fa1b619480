package wasm

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"go/build"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/lockproof/lockproof/internal/checkout"
)

const (
	rootModule    = "github.com/lockproof/lockproof"
	testbedModule = rootModule + "/testbed"
)

// Program is a main package of this module that runs in the simulator.
type Program struct {
	dir   string // relative to this package, with slashes
	title string // for messages
}

// NATS returns the NATS server.
func NATS() Program { return Program{"natsnode", "the NATS server"} }

// Reference returns the reference lock for a simulated backend such as "sim:nats". It
// reports false for any other backend.
func Reference(backend string) (Program, bool) {
	dir, ok := map[string]string{
		"sim:nats": "locknode", "sim:nats-cluster": "locknode", "sim:dynamodb": "locknode/dynamodb", "sim:kubernetes": "locknode/kubernetes",
	}[backend]
	return Program{dir, "the reference lock"}, ok
}

// Load returns the WebAssembly code of the program. The first call compiles it from the
// source of this module, after calling progress, and stores it in the user's cache
// directory. From then on this executable can load it even if the source is gone.
func (p Program) Load(ctx context.Context, progress func(line string)) ([]byte, error) {
	return p.load(ctx, moduleDir, progress)
}

func (p Program) load(ctx context.Context, locate func(context.Context) (string, error), progress func(line string)) ([]byte, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return nil, fmt.Errorf("no cache directory for %s: %w", p.title, err)
	}
	prefix := filepath.Join(cache, "lockproof", strings.ReplaceAll(p.dir, "/", "-")+"-")
	// The key is a hash of the source, so a note remembers it for when the source is gone.
	note := prefix + executableHash() + ".key"
	module, err := locate(ctx)
	if err != nil {
		if key, noNote := os.ReadFile(note); noNote == nil {
			if code, notCached := os.ReadFile(prefix + string(key) + ".wasm"); notCached == nil {
				return code, nil
			}
		}
		return nil, fmt.Errorf("%s is not cached for this executable: %w", p.title, err)
	}
	key, err := p.cacheKey(module)
	if err != nil {
		return nil, err
	}
	file := prefix + key + ".wasm"
	code, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		progress("compiling " + p.title + " for the simulator; this takes minutes, once")
		code, err = p.compile(ctx, module, file)
	}
	if old, _ := os.ReadFile(note); err == nil && executableHash() != "" && string(old) != key {
		_ = os.WriteFile(note, []byte(key), 0o644) // the cache may be read-only
	}
	return code, err
}

// compile builds the program and renames it to file.
func (p Program) compile(ctx context.Context, module, file string) ([]byte, error) {
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return nil, err
	}
	work, err := os.MkdirTemp(filepath.Dir(file), ".wasm-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(work)
	built := filepath.Join(work, filepath.Base(file))
	// The modules of a checkout find each other through its go.work, whatever the user's GOWORK.
	netPatched, err := buildWASI(ctx, filepath.Join(module, "wasm", filepath.FromSlash(p.dir)), built, nil, []string{"GOWORK="})
	if err != nil {
		return nil, err
	}
	if !netPatched {
		return nil, fmt.Errorf("%s needs the simulated network, which this version of the go command cannot build in; use %s", p.title, runtime.Version())
	}
	code, err := os.ReadFile(built)
	if err != nil {
		return nil, err
	}
	return code, os.Rename(built, file)
}

// moduleDir returns the source directory of the testbed module.
func moduleDir(ctx context.Context) (string, error) {
	_, file, _, _ := runtime.Caller(0)
	dir := filepath.Dir(filepath.Dir(file))
	if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil && filepath.IsAbs(dir) {
		return dir, nil
	}
	return findModule(ctx) // this executable was built with -trimpath, or its source has moved
}

// findModule looks for the testbed module in a checkout around the working directory, and then
// among the requirements of the module there.
func findModule(ctx context.Context) (string, error) {
	if dir, found := checkout.Find("testbed/wasm/natsnode/main.go"); found {
		return filepath.Join(dir, "testbed"), nil
	}
	out, err := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}", testbedModule).Output()
	if dir := strings.TrimSpace(string(out)); err == nil && dir != "" {
		return dir, nil
	}
	return "", errors.New("it is compiled from source; run this command once in " + checkout.Clone + ", with Go in PATH (https://go.dev/dl)")
}

// cacheKey hashes the Go version and everything that the program is built from.
func (p Program) cacheKey(module string) (string, error) {
	files, err := p.sources(module)
	if err != nil {
		return "", err
	}
	h := sha256.New()
	fmt.Fprintln(h, runtime.Version())
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return "", err
		}
		fmt.Fprintln(h, filepath.Base(file), len(text))
		_, _ = h.Write(text)
	}
	return hex.EncodeToString(h.Sum(nil))[:16], nil
}

// sources returns the files that determine the program: go.mod and go.sum, which pin its
// dependencies, the code that builds it, and the files of every package that it imports
// from this repository.
func (p Program) sources(module string) ([]string, error) {
	var files []string
	for _, name := range []string{"go.mod", "go.sum", "wasm/build.go", "wasm/simulated.go.txt"} {
		files = append(files, filepath.Join(module, filepath.FromSlash(name)))
	}
	wasi := build.Default
	wasi.GOOS, wasi.GOARCH, wasi.CgoEnabled = "wasip1", "wasm", false
	// Outside a checkout the other modules are released versions, pinned by go.mod.
	root := filepath.Dir(module)
	_, noCheckout := os.Stat(filepath.Join(root, "go.work"))
	queue := []string{testbedModule + "/wasm/" + p.dir}
	for i := 0; i < len(queue); i++ {
		var dir string
		if rel, ok := strings.CutPrefix(queue[i], testbedModule+"/"); ok {
			dir = filepath.Join(module, filepath.FromSlash(rel))
		} else if rel, ok := strings.CutPrefix(queue[i], rootModule+"/"); ok && noCheckout == nil {
			dir = filepath.Join(root, filepath.FromSlash(rel))
		} else {
			continue
		}
		pkg, err := wasi.ImportDir(dir, 0)
		if err != nil {
			return nil, err
		}
		for _, name := range slices.Concat(pkg.GoFiles, pkg.SFiles) {
			files = append(files, filepath.Join(dir, name))
		}
		for _, pattern := range pkg.EmbedPatterns {
			embedded, err := fs.Glob(os.DirFS(dir), pattern)
			if err != nil {
				return nil, err
			}
			for _, name := range embedded {
				files = append(files, filepath.Join(dir, name))
			}
		}
		for _, path := range pkg.Imports {
			if !slices.Contains(queue, path) {
				queue = append(queue, path)
			}
		}
	}
	return files, nil
}

// executableHash identifies the running executable. It is empty if that cannot be read.
var executableHash = sync.OnceValue(func() string {
	path, err := os.Executable()
	if err != nil {
		return ""
	}
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	h := sha256.New()
	if _, err := io.Copy(h, f); err != nil {
		return ""
	}
	return hex.EncodeToString(h.Sum(nil))[:16]
})
