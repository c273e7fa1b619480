package cli

// This file lists the flags in a command's help. The list that pflag makes has no groups, and shows each
// switch with the values that it could be given.

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockproof/lockproof/internal/humanize"
)

// flagGroups is the annotation of a command that has a line for each group of its flags: the title, a tab
// and the names.
const flagGroups = "lockproof/flag-groups"

// GroupFlags makes the help of cmd list the named flags under a title, in the given order. Flags that are in
// no group come last.
func GroupFlags(cmd *cobra.Command, title string, names ...string) {
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[flagGroups] += title + "\t" + strings.Join(names, " ") + "\n"
}

func init() { cobra.AddTemplateFuncs(map[string]any{"localFlags": localFlags, "flagList": flagList}) }

// usageTemplate returns cobra's template with our lists of flags.
func usageTemplate(original string) string {
	return strings.NewReplacer(
		"Flags:\n{{.LocalFlags.FlagUsages", "{{localFlags .",
		"{{.InheritedFlags.FlagUsages", "{{flagList .InheritedFlags",
	).Replace(original)
}

// localFlags returns the groups of cmd's own flags, each under its title.
func localFlags(cmd *cobra.Command) string {
	var sections []string
	rest, restTitle := visible(cmd.LocalFlags()), "Flags:"
	for line := range strings.Lines(cmd.Annotations[flagGroups]) {
		title, names, _ := strings.Cut(line, "\t")
		var group []*pflag.Flag
		for name := range strings.FieldsSeq(names) {
			group = append(group, cmd.Flag(name))
		}
		rest = slices.DeleteFunc(rest, func(f *pflag.Flag) bool { return slices.Contains(group, f) })
		sections, restTitle = append(sections, title+"\n"+describeFlags(group)), "Other flags:"
	}
	if len(rest) > 0 {
		sections = append(sections, restTitle+"\n"+describeFlags(rest))
	}
	return strings.Join(sections, "\n")
}

func flagList(set *pflag.FlagSet) string { return describeFlags(visible(set)) }

// visible returns the flags that are not hidden.
func visible(set *pflag.FlagSet) (flags []*pflag.Flag) {
	set.VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			flags = append(flags, f)
		}
	})
	return flags
}

// describeFlags returns two columns, with the flags and what they do.
func describeFlags(flags []*pflag.Flag) string {
	indent := 0
	for _, f := range flags {
		indent = max(indent, len(synopsis(f))+2)
	}
	var b strings.Builder
	for _, f := range flags {
		_, usage := pflag.UnquoteUsage(f)
		switch {
		case slices.Contains([]string{"", "0", "0s", "false", "[]"}, f.DefValue):
		case f.Value.Type() == "string":
			usage += fmt.Sprintf(" (default %q)", f.DefValue)
		default:
			usage += " (default " + f.DefValue + ")"
		}
		left := synopsis(f)
		for line := range strings.SplitSeq(humanize.Wrap(usage, Width-indent), "\n") {
			fmt.Fprintf(&b, "%-*s%s\n", indent, left, line)
			left = ""
		}
	}
	return b.String()
}

// synopsis returns a flag as it is typed, with a name for its value unless it is a switch.
func synopsis(f *pflag.Flag) string {
	text := "--" + f.Name
	if f.Shorthand != "" {
		text = "-" + f.Shorthand + ", " + text
	}
	if value, _ := pflag.UnquoteUsage(f); f.Value.Type() != "bool" {
		text += " " + value
	}
	return "  " + text
}
