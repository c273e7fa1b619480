//go:build linux || darwin || freebsd

package file_test

import (
	"context"
	"errors"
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
	store, err := file.Open(dir, file.Config{AllowVolatile: true})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer store.Close()

	ctx := context.Background()
	first, _ := store.CompareAndSwap(ctx, "report", "", []byte("alice"))
	_, _ = store.CompareAndSwap(ctx, "report", first, []byte("bob"))

	// A late write with the first revision is rejected.
	_, err = store.CompareAndSwap(ctx, "report", first, []byte("alice"))
	var conflict *lock.ConflictError
	if errors.As(err, &conflict) {
		fmt.Printf("conflict: %s holds it\n", conflict.Current.Value)
	}
	// Output:
	// conflict: bob holds it
}
