// Command release maintains the modules of this repository. Run it from the root:
//
//	go run ./tools/release tidy              go mod tidy in each module of the workspace
//	go run ./tools/release tidy -diff        fail if tidy would change anything
//	go run ./tools/release version v0.1.0    make the modules require each other at that version
//	go run ./tools/release rehearse          publish to a local proxy and use the result from outside
//
// Between releases the modules require each other at v0.0.0, which go.work maps to this
// checkout. "go mod tidy" ignores go.work, so it cannot tidy them alone, and code that
// builds here may not build for importers. The rehearsal tests that.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, os.Args[1:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	root, err := os.Getwd()
	if err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(root, "go.work")); err != nil {
		return fmt.Errorf("run this from the root of the repository: %w", err)
	}
	switch {
	case len(args) > 0 && args[0] == "tidy":
		flags := flag.NewFlagSet("tidy", flag.ContinueOnError)
		diff := flags.Bool("diff", false, "report what would change")
		if err := flags.Parse(args[1:]); err != nil {
			return err
		}
		return tidyAll(ctx, root, *diff)
	case len(args) == 2 && args[0] == "version":
		return setVersion(root, args[1])
	case len(args) > 0 && args[0] == "rehearse":
		flags := flag.NewFlagSet("rehearse", flag.ContinueOnError)
		version := flags.String("version", "v0.1.0", "the version to release")
		if err := flags.Parse(args[1:]); err != nil {
			return err
		}
		return rehearse(ctx, root, *version)
	}
	return errors.New("usage: release tidy [-diff] | version VERSION | rehearse")
}
