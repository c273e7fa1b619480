package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockproof/lockproof/internal/humanize"
)

// CommandLine returns the command line that repeats a run of cmd. It leaves out the flags that only
// select outputs, and those named in omit.
func CommandLine(cmd *cobra.Command, omit ...string) string {
	omit = append([]string{"out", "json", "junit", "verbose"}, omit...)
	words := []string{cmd.CommandPath()}
	cmd.Flags().Visit(func(f *pflag.Flag) {
		switch list, repeated := f.Value.(pflag.SliceValue); {
		case slices.Contains(omit, f.Name):
		case f.Value.Type() == "bool":
			words = append(words, strings.TrimSuffix("--"+f.Name+"="+f.Value.String(), "=true"))
		case repeated:
			for _, value := range list.GetSlice() {
				words = append(words, "--"+f.Name, humanize.ShellQuote(value))
			}
		default:
			words = append(words, "--"+f.Name, humanize.ShellQuote(f.Value.String()))
		}
	})
	return strings.Join(words, " ")
}
