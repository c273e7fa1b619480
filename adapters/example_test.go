package adapters_test

import (
	"fmt"

	"github.com/lockproof/lockproof/adapters"
)

func ExampleFind() {
	kit, err := adapters.Find("python")
	if err != nil {
		fmt.Println(err)
		return
	}
	// kit.Write would copy both files to a directory.
	fmt.Printf("edit %s, which imports %s, and start it with %q\n", kit.Adapter, kit.Library, kit.Run)
	// Output: edit adapter.py, which imports lockproof.py, and start it with "python3 adapter.py"
}
