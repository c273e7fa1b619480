package wasi

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/experimental"
)

// defaultMemory is the default of Config.Memory.
const defaultMemory = 1 << 30

const pageSize = 64 << 10

// Module is a compiled program. It can run on any number of nodes in several worlds at once. It
// must be closed.
type Module struct {
	name     string
	runtime  wazero.Runtime
	compiled wazero.CompiledModule
	cache    wazero.CompilationCache
	// nonblock makes standard input non-blocking, which Go programs need: a blocking read would
	// stop all goroutines.
	nonblock bool
	memories memoryPool
}

// Config configures Compile. The zero value is valid.
type Config struct {
	// Memory is the memory limit of an instance, in bytes. The default is 1 GiB.
	Memory int64
	// Cache is the directory of the compilation cache; a large program takes half a minute to
	// compile. The default is lockproof/programs in the user's cache directory.
	Cache string
}

// Compile compiles a program. name is used in error messages. Compile fails if the program imports
// a function that is not simulated.
func Compile(ctx context.Context, name string, wasm []byte, c Config) (*Module, error) {
	if c.Memory == 0 {
		c.Memory = defaultMemory
	}
	if c.Memory < pageSize || c.Memory > 4<<30 {
		return nil, fmt.Errorf("program %s: Memory %d must be between 64 KiB and 4 GiB", name, c.Memory)
	}
	if len(wasm) < 8 || string(wasm[:4]) != "\x00asm" {
		return nil, fmt.Errorf("program %s is not a WebAssembly file; build it with GOOS=wasip1 GOARCH=wasm", name)
	}
	m := &Module{name: name}
	if err := m.compile(ctx, wasm, c); err != nil {
		m.Close()
		return nil, fmt.Errorf("program %s: %w", name, err)
	}
	return m, nil
}

func (m *Module) compile(ctx context.Context, wasm []byte, c Config) error {
	metered, err := meter(wasm)
	if err != nil {
		return err
	}
	dir, err := cacheDir(c.Cache)
	if err != nil {
		return err
	}
	if m.cache, err = wazero.NewCompilationCacheWithDir(dir); err != nil {
		return err
	}
	config := wazero.NewRuntimeConfigCompiler().WithCompilationCache(m.cache).WithCustomSections(true).
		WithMemoryLimitPages(uint32(c.Memory / pageSize))
	m.runtime = wazero.NewRuntimeWithConfig(ctx, config)
	if err := exportSystemCalls(ctx, m.runtime); err != nil {
		return err
	}
	ctx = experimental.WithCompilationWorkers(ctx, runtime.GOMAXPROCS(0))
	if m.compiled, err = m.runtime.CompileModule(ctx, metered); err != nil {
		return err
	}
	if _, ok := m.compiled.ExportedFunctions()["_start"]; !ok {
		return errors.New("it is a library: it does not export _start")
	}
	for _, s := range m.compiled.CustomSections() {
		m.nonblock = m.nonblock || s.Name() == "go:buildid"
	}
	return checkImports(m.compiled)
}

func cacheDir(dir string) (string, error) {
	if dir == "" {
		user, err := os.UserCacheDir()
		if err != nil {
			return "", fmt.Errorf("no directory for the compilation cache: %w", err)
		}
		dir = filepath.Join(user, "lockproof", "programs")
	}
	return dir, os.MkdirAll(dir, 0o755)
}

// Close frees the module. No instance may be running.
func (m *Module) Close() {
	if m.runtime != nil {
		_ = m.runtime.Close(context.Background())
	}
	if m.cache != nil {
		_ = m.cache.Close(context.Background())
	}
}
