package backend

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/lockproof/lockproof/backends/file"
	"github.com/lockproof/lockproof/internal/tempdir"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// File returns the backend that stores locks in a temporary directory.
func File() Kind {
	return Kind{
		Name:    "file",
		Summary: "a store of local files, in a temporary directory",
		Faults:  InProcessFaults,
		Open:    openFile,
		Attach:  attachFile,
	}
}

// openFile implements Kind.Open. It creates the temporary directory, which is removed when the
// Instance is closed.
func openFile(_ context.Context, o Options) (Instance, error) {
	if err := o.RejectExpiry("file"); err != nil {
		return nil, err
	}
	temp, err := tempdir.New("file")
	if err != nil {
		return nil, err
	}
	// A benchmark times single writes through Connection.Baseline. Give those writes a directory of
	// their own. Waiting clients watch the directory of the locks, and notifying them of each write
	// would distort the times.
	locks := filepath.Join(temp.Path(), "locks")
	baseline := filepath.Join(temp.Path(), "baseline")
	for _, dir := range []string{locks, baseline} {
		if err := os.Mkdir(dir, 0o700); err != nil {
			return nil, errors.Join(fmt.Errorf("create a directory for the locks: %w", err), temp.Remove())
		}
	}
	dial := func(context.Context, string) (*Connection, error) { return connectFile(locks, baseline) }
	return &Servers{
		Description: "files in a temporary directory",
		Directory:   temp.Path(),
		Dial:        dial,
		Stop:        temp.Remove,
	}, nil
}

// fileConfig accepts a directory in memory, because the data need not outlive the run.
var fileConfig = file.Config{AllowUnsafe: true, Logger: slog.New(slog.DiscardHandler)}

// attachFile implements Kind.Attach. It opens a store in s.Directory, which all clients of the run
// share.
func attachFile(_ context.Context, s subject.Server, _ Options) (_ lock.Store, hangUp func(), _ error) {
	store, err := file.Open(s.Directory, fileConfig)
	if err != nil {
		return nil, nil, err
	}
	return store, func() { _ = store.Close() }, nil
}

// connectFile opens a store in dir for the locks, and another in baselineDir for
// Connection.Baseline. Each client opens its own stores, as a separate process would.
func connectFile(dir, baselineDir string) (*Connection, error) {
	store, err := file.Open(dir, fileConfig)
	if err != nil {
		return nil, err
	}
	baseline, err := file.Open(baselineDir, fileConfig)
	if err != nil {
		_ = store.Close()
		return nil, err
	}
	return &Connection{Store: store, Baseline: storeBaseline(baseline), Close: func() {
		_ = store.Close()
		_ = baseline.Close()
	}}, nil
}
