package locksim

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/adapters"
	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/internal/executor/scenario"
)

func initCommand() *cobra.Command {
	var languages []string
	for _, k := range adapters.Kits() {
		languages = append(languages, k.Language)
	}
	choice := strings.Join(languages, "|")
	var f buildFlags
	cmd := &cobra.Command{
		Use:   "init " + choice + " [DIR] | --build DIR",
		Short: "Write an adapter for your lock library, or build one in Go",
		Long: `Init writes an adapter for a small correct lock to DIR (default "adapter"), with
the kit that it uses. Both need only the language's standard library. Replace
the lock with yours at the four places marked EDIT. No file is overwritten.

With --build it compiles the main package in DIR, for --subject exec:./NAME.
It is like go build, but also works in a workspace that does not use DIR.`,
		Example: `  locksim init python
  locksim init java test/lock
  locksim init --build ./mylock --out bin`,
		Args: func(cmd *cobra.Command, args []string) error {
			switch {
			case cmd.Flags().Changed("build") && len(args) > 0:
				return fmt.Errorf("locksim init --build takes no other argument, but got %q", args[0])
			case cmd.Flags().Changed("build"):
				return nil
			case cmd.Flags().NFlag() > 0:
				return errors.New("--out needs --build")
			case len(args) < 2:
				return cli.Args(choice)(cmd, args)
			}
			return cli.Args(choice, "DIR")(cmd, args)
		},
		ValidArgsFunction: func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
			if len(args) == 0 {
				return languages, cobra.ShellCompDirectiveNoFileComp
			}
			return nil, cobra.ShellCompDirectiveFilterDirs
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if f.dir != "" {
				return f.build(cmd)
			}
			dir := "adapter"
			if len(args) == 2 {
				dir = filepath.Clean(args[1])
			}
			return writeAdapter(cmd.OutOrStdout(), args[0], dir)
		},
	}
	f.register(cmd)
	return cmd
}

func writeAdapter(out io.Writer, language, dir string) error {
	k, err := adapters.FindKit(language)
	if err != nil {
		return err
	}
	if err := k.Write(dir); errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%w; name another directory: locksim init %s DIR", err, language)
	} else if err != nil {
		return err
	}
	fmt.Fprintf(out, "Wrote %s and its kit, %s. Test it:\n\n", filepath.Join(dir, k.Adapter), k.Library)
	if dir != "." {
		fmt.Fprintf(out, "  cd '%s'\n", strings.ReplaceAll(dir, "'", `'\''`))
	}
	if k.Build != "" {
		fmt.Fprintf(out, "  %s\n", k.Build)
	}
	fmt.Fprintf(out, "  locksim probe --backend none --subject '%s'\n\n", scenario.CommandPrefix+k.Run)
	fmt.Fprintf(out, "Then edit the places marked EDIT in %s, and name the lock's server:\n", k.Adapter)
	fmt.Fprintln(out, `--backend redis, --backend tcp://HOST:PORT, or another of "locksim list".`)
	return nil
}
