package backendtest_test

import (
	"context"
	"fmt"

	"github.com/lockproof/lockproof/backends/backendtest"
	"github.com/lockproof/lockproof/backends/memory"
)

// Replace the memory store with your own.
func ExampleRun() {
	err := backendtest.Run(context.Background(), memory.New(), backendtest.Options{})
	fmt.Println(err)
	// Output: <nil>
}
