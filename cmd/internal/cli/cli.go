// Package cli holds what the commands share: signal handling, command-line validation, progress and
// version information. Begin with [Main] and [Run], and with [Status] for progress.
//
// The first signal cancels the running command, and a second one kills the process. A
// failed write to standard output is an error in every command. An output that is defined with
// [OutputVar] never keeps the result of an earlier command.
package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"

	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/live/lastwords"
	"github.com/lockproof/lockproof/internal/redact"
)

// Line formats a diagnostic as one line, without secrets or control characters.
func Line(text string) string {
	text = strings.TrimSpace(lastwords.Brief(redact.String(text)))
	return humanize.Line(strings.NewReplacer(":\n", ": ", "\n", "; ").Replace(text))
}

// ErrorLine is Line for an error.
func ErrorLine(err error) string {
	line := Line(err.Error())
	if bad := (*url.Error)(nil); errors.As(err, &bad) && bad.Op == "parse" && strings.Contains(line, redact.Mask) {
		line += "; special characters in a password must be percent-encoded" // redaction hides the offending character
	}
	return line
}

// details matches the start of the part of an error that has several lines.
var details = regexp.MustCompile(`\n(note:|last output of) `)

// ErrorText is like ErrorLine, but keeps the lines of notes and of a program's output.
func ErrorText(err error) string {
	message := redact.String(err.Error())
	at := details.FindStringIndex(message)
	if at == nil {
		return ErrorLine(err)
	}
	text := Line(message[:at[0]])
	for line := range strings.Lines(message[at[0]+1:]) {
		text += "\n  " + Line(line)
	}
	return text
}

// Output wraps standard output and records the first write error.
type Output struct {
	w   io.Writer
	err error
}

// NewOutput returns an Output that writes to w.
func NewOutput(w io.Writer) *Output { return &Output{w: w} }

// Write implements io.Writer.
func (o *Output) Write(b []byte) (int, error) {
	n, err := o.w.Write(b)
	if err != nil && o.err == nil {
		o.err = fmt.Errorf("standard output: %w", err)
	}
	return n, err
}

// Err returns the first write error.
func (o *Output) Err() error { return o.err }

// Terminal returns the file behind w and reports whether it is a terminal.
func Terminal(w io.Writer) (*os.File, bool) {
	if o, ok := w.(*Output); ok {
		w = o.w
	}
	if a, ok := w.(*aboveStatus); ok {
		w = a.w
	}
	f, ok := w.(*os.File)
	return f, ok && term.IsTerminal(int(f.Fd()))
}

// Colors reports whether the environment allows colored output.
func Colors() bool { return os.Getenv("NO_COLOR") == "" && !Dumb() }

// Dumb reports whether the terminal does not support escape sequences.
func Dumb() bool { return os.Getenv("TERM") == "dumb" }

// Prepare adds --version and the help and completion commands to root, and makes it reject
// unknown commands, unknown flags and empty flag values. A root without RunE prints its
// help. Call Prepare after adding
// all subcommands and after SetOut, because cobra's completion command captures the output.
func Prepare(root *cobra.Command) {
	root.Version = Version()
	root.SetVersionTemplate("{{.Name}} {{.Version}}\n")
	root.SilenceUsage, root.SilenceErrors = true, true
	if root.RunE == nil {
		root.Args, root.RunE = knownCommand, showHelp
	}
	root.SetFlagErrorFunc(flagError)
	root.SetUsageTemplate(usageTemplate(root.UsageTemplate()))
	root.PersistentPreRunE = beginCommand
	root.SetHelpCommand(helpCommand())
	root.InitDefaultCompletionCmd()
	for _, c := range root.Commands() {
		if c.Name() == "completion" {
			c.Args, c.RunE = knownCommand, showHelp
		}
	}
}

// AddGroup adds commands to root, which its help lists under a title.
func AddGroup(root *cobra.Command, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title})
	for _, cmd := range commands {
		cmd.GroupID = title
		root.AddCommand(cmd)
	}
}

func showHelp(cmd *cobra.Command, _ []string) error { return cmd.Help() }

// helpCommand returns a help command that, unlike cobra's, fails for an unknown topic.
func helpCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "help [COMMAND]",
		Short: "Show the help of a command",
		RunE: func(cmd *cobra.Command, args []string) error {
			topic, rest, err := cmd.Root().Find(args)
			if err == nil && len(rest) > 0 {
				err = knownCommand(topic, rest)
			}
			if err == nil && len(rest) > 0 {
				err = fmt.Errorf("unknown command %q", strings.Join(args, " "))
			}
			if err != nil {
				return err
			}
			topic.InitDefaultHelpFlag()
			topic.InitDefaultVersionFlag()
			return topic.Help()
		},
	}
}

// knownCommand rejects an unknown subcommand and lists the valid ones.
func knownCommand(parent *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	var names []string
	for _, c := range parent.Commands() {
		if c.IsAvailableCommand() || c.Name() == "help" { // cobra does not count help as available
			names = append(names, c.Name())
		}
	}
	if len(names) == 0 {
		return nil
	}
	return fmt.Errorf("unknown command %q; available: %s", args[0], strings.Join(names, ", "))
}

// flagError adds a hint to err: what the flag takes if its value is bad or missing, and otherwise the list of
// valid flags. It reports an unknown command instead, if there is one.
func flagError(cmd *cobra.Command, err error) error {
	if err := knownCommand(cmd, cmd.Flags().Args()); err != nil {
		return err
	}
	if bad, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		f := bad.GetFlag()
		return fmt.Errorf("--%s %q: %s", f.Name, bad.GetValue(), cmp.Or(valueHints[f.Value.Type()], bad.Unwrap().Error()))
	}
	if missing, ok := errors.AsType[*pflag.ValueRequiredError](err); ok {
		_, usage := pflag.UnquoteUsage(missing.GetFlag())
		return fmt.Errorf("--%s needs a value: %s", missing.GetFlag().Name, usage)
	}
	var names []string
	for _, f := range visible(cmd.Flags()) {
		names = append(names, "--"+f.Name)
	}
	return fmt.Errorf("%w; %s takes %s", err, cmd.CommandPath(), strings.Join(names, ", "))
}

// valueHints replaces the errors of the standard library's parsers, by the type of the flag.
var valueHints = map[string]string{
	"duration": "give a duration with its unit, such as 5s, 300ms or 2m",
	"int":      "give a whole number",
	"bool":     "give true or false, or no value",
}

// emptyFlag rejects a flag with an empty value. That is usually an unset shell variable,
// and falling back to the default would hide it.
func emptyFlag(cmd *cobra.Command) (err error) {
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if err == nil && f.Value.String() == "" {
			err = fmt.Errorf("--%s is empty; give it a value, or omit it if it is optional", f.Name)
		}
	})
	return err
}

// Positive returns an error if one of the named flags was given a value that is not more than 0. In a
// configuration, 0 would select the default. Flags that cmd does not have are skipped.
func Positive(cmd *cobra.Command, names ...string) error {
	for _, name := range names {
		if !cmd.Flags().Changed(name) {
			continue
		}
		if value := cmd.Flag(name).Value.String(); value == "0" || value == "0s" || strings.HasPrefix(value, "-") {
			return fmt.Errorf("--%s is %s and must be more than 0", name, value)
		}
	}
	return nil
}

// Args requires exactly the named arguments.
func Args(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) == len(names):
			return nil
		case len(args) < len(names):
			return fmt.Errorf("%s needs %s", cmd.CommandPath(), names[len(args)])
		case len(names) == 0:
			return fmt.Errorf("%s takes no argument, but got %q", cmd.CommandPath(), args[0])
		}
		return fmt.Errorf("%s takes only %s, but also got %q", cmd.CommandPath(), strings.Join(names, " "), args[len(names)])
	}
}
