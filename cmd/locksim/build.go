package main

import (
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/testbed/wasm"
)

func buildCommand() *cobra.Command {
	out := "."
	var tags []string
	cmd := &cobra.Command{
		Use:   "build DIR",
		Short: "Build a program under test for the simulator and for real servers",
		Long: "DIR contains the main package of a lock under test (package locktest/guest).\n" +
			"build compiles it twice with the go command:\n\n" +
			"  NAME        for --subject exec:./NAME, on real servers\n" +
			"  NAME.wasm   for --subject wasm:NAME.wasm, in the simulator (--backend sim:...)\n\n" +
			"If it cannot be compiled for the simulator, build says why.",
		Args: takes("DIR"),
		RunE: func(cmd *cobra.Command, args []string) error { return build(cmd, args[0], out, tags) },
	}
	cmd.Flags().StringVar(&out, "out", out, "directory for the two programs")
	cmd.Flags().StringSliceVar(&tags, "wasm-tags", nil, "build tags of the program for the simulator, separated by commas")
	return cmd
}

func build(cmd *cobra.Command, dir, out string, tags []string) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	name := filepath.Join(out, filepath.Base(dir))
	command := name
	if filepath.Base(name) == name {
		command = "./" + name // what is in the working directory is not in PATH
	}
	for _, program := range []struct {
		file, subject string
		build         func(dir, file string) error
	}{
		{name, harness.CommandPrefix + command, func(dir, file string) error { return wasm.BuildNative(cmd.Context(), dir, file) }},
		{name + ".wasm", wasmPrefix + name + ".wasm", func(dir, file string) error { return buildForSimulator(cmd, dir, file, tags) }},
	} {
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

func buildForSimulator(cmd *cobra.Command, dir, file string, tags []string) error {
	connected, err := wasm.Build(cmd.Context(), dir, file, tags...)
	if err == nil && !connected {
		fmt.Fprintln(cmd.ErrOrStderr(), "locksim: this version of Go is newer than locksim: connect with Env.Server.Dial, package net reaches nobody")
	}
	return err
}
