package locksim

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/testbed/wasm"
)

// buildFlags are the flags of locksim init --build.
type buildFlags struct {
	dir, out   string
	tags       []string
	nativeOnly bool
}

func (f *buildFlags) register(cmd *cobra.Command) {
	fl := cmd.Flags()
	fl.StringVar(&f.dir, "build", "", "compile the Go adapter in this `directory`")
	fl.StringVar(&f.out, "out", ".", "with --build, the output directory")
	fl.StringSliceVar(&f.tags, "wasm-tags", nil, "with --build, comma-separated build tags for the wasm program")
	fl.BoolVar(&f.nativeOnly, "native", false, "with --build, only the program for real servers")
	cmd.MarkFlagsMutuallyExclusive("native", "wasm-tags")
}

func (f *buildFlags) build(cmd *cobra.Command) error {
	dir, err := filepath.Abs(f.dir)
	if err != nil {
		return err
	}
	name := filepath.Join(f.out, filepath.Base(dir))
	native := name
	if info, err := os.Stat(name); err == nil && info.IsDir() {
		native = filepath.Join(name, filepath.Base(dir)) // as for "--build ./mylock"
	}
	command := native
	if filepath.Base(native) == native {
		command = "./" + native // the working directory is not in PATH
	}
	programs := []struct {
		file, subject string
		build         func(dir, file string) error
	}{
		{native, scenario.CommandPrefix + command, func(dir, file string) error { return buildForHost(cmd, dir, file) }},
		{name + ".wasm", wasm.Prefix + name + ".wasm", func(dir, file string) error { return buildForSimulator(cmd, dir, file, f.tags) }},
	}
	if f.nativeOnly {
		programs = programs[:1]
	}
	for _, program := range programs {
		file, err := filepath.Abs(program.file)
		if err == nil {
			err = program.build(dir, file)
		}
		if err != nil {
			return err
		}
		fmt.Fprintf(cmd.OutOrStdout(), "%s  (--subject %s)\n", program.file, program.subject)
	}
	return nil
}

func buildForHost(cmd *cobra.Command, dir, file string) error {
	patched, err := wasm.BuildNative(cmd.Context(), dir, file)
	if err == nil && !patched {
		fmt.Fprintln(cmd.ErrOrStderr(), "locksim: clock faults will not reach this program: that needs Linux, and a Go that is installed (not fetched by GOTOOLCHAIN) and not newer than locksim")
	}
	return err
}

func buildForSimulator(cmd *cobra.Command, dir, file string, tags []string) error {
	connected, err := wasm.Build(cmd.Context(), dir, file, tags...)
	if err == nil && !connected {
		fmt.Fprintln(cmd.ErrOrStderr(), "locksim: this version of Go is newer than locksim: package net cannot connect in the simulator; use Env.Server.Dial")
	}
	return err
}
