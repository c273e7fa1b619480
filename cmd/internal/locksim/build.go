package locksim

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/internal/executor/scenario"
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
	if err := goBuild(cmd.Context(), dir, file); err != nil {
		return err
	}
	command := program
	if filepath.Base(program) == program {
		command = "./" + program // the working directory is not in PATH
	}
	fmt.Fprintf(cmd.OutOrStdout(), "%s  (--subject %s)\n", program, scenario.CommandPrefix+command)
	return nil
}

// goBuild compiles the main package in dir into file. The user's GOPROXY, GOFLAGS and the like apply.
func goBuild(ctx context.Context, dir, file string) error {
	defer cli.StatusOf(ctx).Begin("building", cli.Progress{What: filepath.Base(file)}).End()
	build := func(env ...string) ([]byte, error) {
		cmd := exec.CommandContext(ctx, "go", "build", "-buildvcs=false", "-o", file, ".")
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), env...)
		cmd.WaitDelay = killGrace
		return cmd.CombinedOutput()
	}
	output, err := build()
	if err != nil && outsideWorkspace.Match(output) {
		output, err = build("GOWORK=off")
	}
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(err, exec.ErrNotFound):
		return errors.New("no go command in PATH; install Go (https://go.dev/dl)")
	case err != nil && len(output) > 0:
		return fmt.Errorf("%s does not compile:\n%s", dir, output)
	}
	return err
}

// killGrace is how long the go command may take to exit after it is interrupted.
const killGrace = 5 * time.Second

// outsideWorkspace matches go's error for a module inside a workspace's directory that the
// workspace does not use.
var outsideWorkspace = regexp.MustCompile(`not one of the workspace modules|main modules? \(.*\) does not contain package`)
