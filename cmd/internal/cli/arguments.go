package cli

import (
	"slices"

	"github.com/spf13/pflag"
)

// Arguments returns the arguments that give another process the flags that were set in fl, apart from the
// exceptions, and the program that followed "--", if there is one.
func Arguments(fl *pflag.FlagSet, program []string, except ...string) (args []string) {
	fl.VisitAll(func(flag *pflag.Flag) {
		if !flag.Changed || slices.Contains(except, flag.Name) {
			return
		}
		values := []string{flag.Value.String()}
		if list, repeated := flag.Value.(pflag.SliceValue); repeated {
			values = list.GetSlice()
		}
		for _, value := range values {
			args = append(args, "--"+flag.Name+"="+value)
		}
	})
	if len(program) > 0 {
		args = slices.Concat(args, []string{"--"}, program)
	}
	return args
}
