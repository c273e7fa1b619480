package lockproof_test

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/lockproof/lockproof/adapters/go/lockproof"
)

// The main function of an adapter for a lock that is held while a directory exists. The example has
// no output, because Run serves locksim on standard input and output.
func ExampleRun() {
	lockproof.Run(lockproof.Adapter[string]{
		Name:    "mkdir",
		Lease:   "permanent", // nothing removes the directory after a crash
		Connect: func(lockproof.Env) error { return nil },
		TryAcquire: func(_ context.Context, call *lockproof.Call) (string, error) {
			dir := filepath.Join(call.Directory, call.Name)
			err := os.Mkdir(dir, 0o755)
			if errors.Is(err, fs.ErrExist) {
				return "", lockproof.ErrHeld
			}
			return dir, err
		},
		Release: func(_ context.Context, dir string) error { return os.Remove(dir) },
	})
}
