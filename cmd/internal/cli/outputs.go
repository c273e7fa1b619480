package cli

// This file withdraws the results of an earlier command from the outputs of this one. That happens before
// the command line is parsed, so that no error and no signal can leave a result that looks like a new one.

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockproof/lockproof/internal/safefile"
)

// A Withdraw takes an earlier result away from path, and may return a note that says where it went. The
// command line may be wrong, so it must touch only what it recognizes as a result, and none of the inputs.
type Withdraw func(path string, inputs []string) (note string, err error)

// outputValue is the value of a flag that names an output.
type outputValue struct {
	path     *string
	withdraw Withdraw
}

func (v outputValue) Set(path string) error { *v.path = path; return nil }
func (v outputValue) String() string        { return *v.path }
func (outputValue) Type() string            { return "string" }

// OutputVar defines a flag that names an output. [Run] calls withdraw for it before anything else.
// Within one program, all outputs with the same name must have the same withdraw.
func OutputVar(fl *pflag.FlagSet, path *string, name, usage string, withdraw Withdraw) {
	fl.Var(outputValue{path, withdraw}, name, usage)
}

// WritesNoResult is the key of an annotation, for a command that accepts the outputs of another and ignores them.
// A hidden command needs none.
const WritesNoResult = "writes no result"

// EmptyFile returns a Withdraw that empties a file whose contents match result. The file itself
// stays, with its links and permissions, as it does when a new result is written.
func EmptyFile(result *regexp.Regexp) Withdraw {
	return func(path string, inputs []string) (string, error) {
		if !safefile.Matches(path, result) || safefile.Among(path, inputs) || isStream(path) {
			return "", nil
		}
		return "", os.Truncate(path, 0)
	}
}

// isStream reports whether standard input or output is redirected to the file at path.
func isStream(path string) bool {
	info, err := os.Stat(path)
	return err == nil && slices.ContainsFunc([]*os.File{os.Stdin, os.Stdout}, func(stream *os.File) bool {
		other, err := stream.Stat()
		return err == nil && os.SameFile(info, other)
	})
}

// withdrawResults calls the Withdraw of each output that args name, and returns their notes.
func withdrawResults(root *cobra.Command, args []string) (notes []string, err error) {
	cmd, rest, _ := root.Find(args) // for an unknown command, it returns the parent
	completes := len(args) > 0 && strings.HasPrefix(args[0], cobra.ShellCompRequestCmd)
	if _, ignores := cmd.Annotations[WritesNoResult]; ignores || cmd.Hidden || completes {
		return nil, nil
	}
	outputs := outputsOf(root)
	paths, inputs := scanArguments(cmd.Flags(), outputs, rest)
	for _, name := range slices.Sorted(maps.Keys(paths)) {
		note, failed := outputs[name](paths[name], inputs)
		if failed != nil {
			err = errors.Join(err, fmt.Errorf("--%s still has an earlier result: %w", name, failed))
		}
		if note != "" {
			notes = append(notes, note)
		}
	}
	return notes, err
}

// outputsOf returns the outputs of cmd and of all commands below it, by the names of their flags.
func outputsOf(cmd *cobra.Command) map[string]Withdraw {
	outputs := map[string]Withdraw{}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if v, ok := f.Value.(outputValue); ok {
			outputs[f.Name] = v.withdraw
		}
	})
	for _, sub := range cmd.Commands() {
		maps.Copy(outputs, outputsOf(sub))
	}
	return outputs
}

// scanArguments returns the path of each output, and all words that are neither flags nor their values. Unlike a
// parser, it goes on after a mistake. It returns nothing if args only ask for help.
func scanArguments(fl *pflag.FlagSet, outputs map[string]Withdraw, args []string) (paths map[string]string, inputs []string) {
	paths = map[string]string{}
	awaiting := "" // the flag whose value comes next
	for i, arg := range args {
		name, value, hasValue := strings.Cut(strings.TrimPrefix(arg, "--"), "=")
		// A flag is not taken for a value, because the value is more likely missing, like that of an unset variable.
		isFlag := strings.HasPrefix(arg, "--")
		switch {
		case arg == "--":
			return paths, append(inputs, args[i+1:]...)
		case arg == "--help", arg == "-h" && awaiting == "":
			return nil, nil
		case isFlag && !hasValue:
			awaiting = ""
			if f := fl.Lookup(name); outputs[name] != nil || f != nil && f.NoOptDefVal == "" {
				awaiting = name
			}
			continue
		case !isFlag:
			name, value = awaiting, arg
		}
		awaiting = ""
		if name == "" {
			inputs = append(inputs, arg)
		} else if outputs[name] != nil && cmp.Or(value, "-") != "-" {
			paths[name] = value
		}
	}
	return paths, inputs
}
