package wasm

import (
	"context"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/lockproof/lockproof/harness/wasm"
	"github.com/lockproof/lockproof/sim/wasi"
	"github.com/lockproof/lockproof/subjects"
)

// Prefix starts the name of a subject that is a WebAssembly file, as in "wasm:FILE".
const Prefix = "wasm:"

// Subject returns the lock implemented by a WebAssembly program that speaks the subject
// protocol. The compiled program stays in memory until the process exits.
func Subject(ctx context.Context, name string, code []byte) (subjects.Subject, error) {
	module, err := wasi.Compile(ctx, filepath.Base(strings.TrimPrefix(name, Prefix)), code, wasi.Config{})
	if err != nil {
		return subjects.Subject{}, err
	}
	s, err := wasm.Lock(ctx, name, module)
	s.Digest = fmt.Sprintf("%x", sha256.Sum256(code))
	return s, err
}
