package clitest

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockproof/lockproof/internal/checkout"
	"github.com/lockproof/lockproof/internal/docpage"
	"github.com/lockproof/lockproof/internal/humanize"
)

// pageWidth is the width of the documentation's pages, in columns.
const pageWidth = 100

// CheckReference checks that docs/reference/commands.md has the help of root and its subcommands,
// without the examples: those of the guides are run. See [docpage.Check].
func CheckReference(t *testing.T, root *cobra.Command) {
	t.Helper()
	r := reference{describedIn: map[string]string{}}
	r.command(root)
	const page = "docs/reference/commands.md"
	dir, _ := checkout.Find(page)
	docpage.Check(t, filepath.Join(dir, page), root.Name(), r.String())
}

// reference renders help as Markdown.
type reference struct {
	strings.Builder
	describedIn map[string]string // from the help of a flag to the first command that has it
}

func (r *reference) command(cmd *cobra.Command) {
	heading := "##"
	if cmd.HasParent() {
		heading = "###"
	}
	fmt.Fprintf(r, "%s %s\n\n", heading, cmd.CommandPath())
	for paragraph := range strings.SplitSeq(cmp.Or(cmd.Long, cmd.Short+"."), "\n\n") {
		if strings.Contains("\n"+paragraph, "\n  ") { // aligned in columns
			r.code(paragraph)
		} else {
			r.prose(paragraph)
		}
	}
	subcommands := slices.DeleteFunc(slices.Clone(cmd.Commands()), func(c *cobra.Command) bool {
		return !c.IsAvailableCommand() || c.Name() == "completion"
	})
	if len(subcommands) == 0 || cmd.HasAvailableLocalFlags() && cmd.HasExample() {
		r.usage(cmd)
	}
	if len(subcommands) == 0 {
		return
	}
	var links []string
	for _, c := range subcommands {
		links = append(links, link(c.CommandPath()))
	}
	r.prose("Commands: " + strings.Join(links, ", ") + ".")
	for _, c := range subcommands {
		r.command(c)
	}
}

// usage writes a command's synopsis and flags. A flag that an earlier command has with the same help is
// only named.
func (r *reference) usage(cmd *cobra.Command) {
	own := pflag.NewFlagSet("", pflag.ContinueOnError)
	var earlier []string
	shared := map[string][]string{}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		help := fmt.Sprint([]string{f.Name, f.Value.Type(), f.Usage, f.DefValue})
		switch first := r.describedIn[help]; {
		case f.Hidden:
		case first == "":
			r.describedIn[help] = cmd.CommandPath()
			own.AddFlag(f)
		default:
			if shared[first] == nil {
				earlier = append(earlier, first)
			}
			shared[first] = append(shared[first], "`--"+f.Name+"`")
		}
	})
	text := cmd.UseLine()
	if own.HasFlags() {
		text += "\n\n" + own.FlagUsagesWrapped(pageWidth)
	}
	r.code(text)
	for _, first := range earlier {
		r.prose("As in " + link(first) + ": " + strings.Join(shared[first], ", ") + ".")
	}
}

func (r *reference) code(text string) {
	r.WriteString("```\n" + strings.TrimRight(text, "\n") + "\n```\n\n")
}

func (r *reference) prose(text string) {
	r.WriteString(humanize.Wrap(strings.Join(strings.Fields(text), " "), pageWidth) + "\n\n")
}

// link returns a link to the section of the command with the given path.
func link(path string) string {
	_, name, _ := strings.Cut(path, " ")
	return "[" + cmp.Or(name, path) + "](#" + strings.ReplaceAll(path, " ", "-") + ")"
}
