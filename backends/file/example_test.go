//go:build linux || darwin || freebsd

package file_test

import (
	"context"
	"fmt"
	"os"

	"github.com/lockproof/lockproof/backends/file"
	"github.com/lockproof/lockproof/lock"
)

func ExampleOpen() {
	dir, err := os.MkdirTemp("", "locks")
	if err != nil {
		fmt.Println(err)
		return
	}
	defer os.RemoveAll(dir)
	// A real service keeps its locks on a disk and can use the zero Config.
	store, err := file.Open(dir, file.Config{AllowUnsafe: true})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer store.Close()

	ctx := context.Background()
	locks, err := lock.New(store, lock.Config{Owner: "worker-7"})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer locks.Close(ctx)
	err = locks.Do(ctx, "report", func(_ context.Context, lease *lock.Lease) error {
		fmt.Println("the lock is ours, with token", lease.Token())
		return nil
	})
	if err != nil {
		fmt.Println(err)
	}
	// Output: the lock is ours, with token 1
}
