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

// DefaultMemory is how much memory a program may use by default, in bytes.
const DefaultMemory = 1 << 30

const pageSize = 64 << 10

// Module is a program that was compiled for this machine. It can run on any number of nodes, in
// several worlds at a time. It must be closed.
type Module struct {
	name     string
	runtime  wazero.Runtime
	compiled wazero.CompiledModule
	cache    wazero.CompilationCache
	// nonblock: standard input does not block, as the Go runtime prefers it. A read that blocks
	// would stop all goroutines.
	nonblock bool
	memories memories
}

// Config says how to compile a program. Its zero value is ready for use.
type Config struct {
	// Memory is the most that an instance may use, in bytes. Default DefaultMemory.
	Memory int64
	// Cache is the directory that keeps the result for the next time. Compiling a large program
	// takes half a minute. Default: lockproof/programs in the user's cache directory.
	Cache string
}

// Compile compiles a program. name is what messages call it. A program that imports what is not
// simulated is refused with an *ImportError.
func Compile(ctx context.Context, name string, wasm []byte, c Config) (*Module, error) {
	if c.Memory == 0 {
		c.Memory = DefaultMemory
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
			return "", fmt.Errorf("no place to keep compiled programs: %w", err)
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

// Name returns the name given to Compile.
func (m *Module) Name() string { return m.name }
