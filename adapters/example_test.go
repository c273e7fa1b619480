package adapters_test

import (
	"fmt"
	"io/fs"
	"log"

	"github.com/lockproof/lockproof/adapters"
)

func Example() {
	names, err := fs.Glob(adapters.Files, "python/*")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(names)
	// Output: [python/adapter.py python/lockproof.py]
}
