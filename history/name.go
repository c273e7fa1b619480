package history

import (
	"fmt"
	"strings"
)

// constant is an enumeration whose values have names, such as Op.
type constant interface {
	~uint8
	fmt.Stringer
}

// parseName sets *into to the constant from first to last that has the given name.
func parseName[T constant](into *T, what string, name []byte, first, last T) error {
	for c := first; c <= last; c++ {
		if c.String() == string(name) {
			*into = c
			return nil
		}
	}
	var names []string
	for c := first; c <= last; c++ {
		names = append(names, c.String())
	}
	return fmt.Errorf("unknown %s %q: must be one of %s", what, name, strings.Join(names, ", "))
}
