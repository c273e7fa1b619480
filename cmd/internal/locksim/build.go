package locksim

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/testbed/wasm"
)

func buildCommand() *cobra.Command {
	out := "."
	var tags []string
	var nativeOnly bool
	cmd := &cobra.Command{
		Use:   "build DIR",
		Short: "Compile a lock for the simulator and for real servers",
		Long: `Build compiles the main package in DIR, a lock written against package
locktest/guest, into two programs:

  NAME        for --subject exec:./NAME, on real servers
  NAME.wasm   for --subject wasm:NAME.wasm, in the simulator (--backend sim:...)

Unlike the output of go build, NAME has a wall clock that faults can offset.
If the lock cannot be compiled for the simulator, build explains why; use
--native to leave it out.`,
		Example: `  locksim build ./mylock --out bin
  locksim run --backend sim:nats --subject wasm:bin/mylock.wasm`,
		Args: namedArgs("DIR"),
		RunE: func(cmd *cobra.Command, args []string) error { return build(cmd, args[0], out, tags, nativeOnly) },
	}
	cmd.Flags().StringVar(&out, "out", out, "output directory")
	cmd.Flags().StringSliceVar(&tags, "wasm-tags", nil, "comma-separated build tags for the wasm program")
	cmd.Flags().BoolVar(&nativeOnly, "native", false, "build only the program for real servers")
	cmd.MarkFlagsMutuallyExclusive("native", "wasm-tags")
	return cmd
}

func build(cmd *cobra.Command, dir, out string, tags []string, nativeOnly bool) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	name := filepath.Join(out, filepath.Base(dir))
	native := name
	if info, err := os.Stat(name); err == nil && info.IsDir() {
		native = filepath.Join(name, filepath.Base(dir)) // as for "build ./mylock"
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
		{name + ".wasm", wasm.Prefix + name + ".wasm", func(dir, file string) error { return buildForSimulator(cmd, dir, file, tags) }},
	}
	if nativeOnly {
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
