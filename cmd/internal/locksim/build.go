package locksim

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/faketime"
)

// buildFlags are the flags of locksim init --build.
type buildFlags struct{ dir, out string }

func (f *buildFlags) register(cmd *cobra.Command) {
	fl := cmd.Flags()
	fl.StringVar(&f.dir, "build", "", "compile the Go adapter in this `directory`")
	fl.StringVar(&f.out, "out", ".", "with --build, the output directory")
}

func (f *buildFlags) build(cmd *cobra.Command) error {
	dir, err := filepath.Abs(f.dir)
	if err != nil {
		return err
	}
	program := filepath.Join(f.out, filepath.Base(dir))
	if info, err := os.Stat(program); err == nil && info.IsDir() {
		program = filepath.Join(program, filepath.Base(dir)) // as for "--build ./mylock"
	}
	file, err := filepath.Abs(program)
	if err != nil {
		return err
	}
	patched, err := faketime.BuildGo(cmd.Context(), dir, file)
	if err != nil {
		return err
	}
	if !patched {
		fmt.Fprintln(cmd.ErrOrStderr(), "locksim: clock faults will not reach this program: that needs Linux, and a Go that is installed (not fetched by GOTOOLCHAIN) and not newer than locksim")
	}
	command := program
	if filepath.Base(program) == program {
		command = "./" + program // the working directory is not in PATH
	}
	fmt.Fprintf(cmd.OutOrStdout(), "%s  (--subject %s)\n", program, scenario.CommandPrefix+command)
	return nil
}
