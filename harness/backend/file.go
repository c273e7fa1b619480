package backend

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/lockproof/lockproof/backends/file"
	"github.com/lockproof/lockproof/internal/tempdir"
)

// File returns the backend that stores locks in a temporary directory.
func File() Kind {
	return Kind{
		Name: "file", Summary: "a store of local files, in a temporary directory", Faults: InProcessFaults, Open: openFile,
	}
}

// fileInstance is a directory, without a server or network.
type fileInstance struct {
	dir      string
	baseline string       // a separate directory that no client watches
	temp     *tempdir.Dir // the parent of both
}

func openFile(_ context.Context, o Options) (Instance, error) {
	if err := o.RejectExpiry("file"); err != nil {
		return nil, err
	}
	temp, err := tempdir.New("file")
	if err != nil {
		return nil, err
	}
	f := fileInstance{filepath.Join(temp.Path(), "locks"), filepath.Join(temp.Path(), "baseline"), temp}
	for _, dir := range []string{f.dir, f.baseline} {
		if err := os.Mkdir(dir, 0o700); err != nil {
			return nil, errors.Join(fmt.Errorf("create a directory for the locks: %w", err), temp.Remove())
		}
	}
	return f, nil
}

func (f fileInstance) Describe() string   { return "files in a temporary directory" }
func (f fileInstance) Address(int) string { return "" }
func (f fileInstance) Faults() Faults     { return Faults{} }
func (f fileInstance) Close() error       { return f.temp.Remove() }

// Connect opens the directory as another process would. A memory file system is fine for temporary
// data.
func (f fileInstance) Connect(context.Context, int, string) (*Connection, error) {
	store, err := file.Open(f.dir, file.Config{AllowVolatile: true})
	if err != nil {
		return nil, err
	}
	baseline, err := file.Open(f.baseline, file.Config{AllowVolatile: true})
	if err != nil {
		_ = store.Close()
		return nil, err
	}
	return &Connection{Store: store, Baseline: storeBaseline(baseline), Close: func() {
		_ = store.Close()
		_ = baseline.Close()
	}}, nil
}
