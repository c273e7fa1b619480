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
//
// Begin reading at the function run.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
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
	switch command := strings.Join(args, " "); {
	case command == "tidy":
		return tidyAll(ctx, root, false)
	case command == "tidy -diff":
		return tidyAll(ctx, root, true)
	case len(args) == 2 && args[0] == "version":
		return setVersion(ctx, root, args[1])
	case command == "rehearse":
		return rehearse(ctx, root)
	}
	return errors.New("usage: release tidy [-diff] | version VERSION | rehearse")
}
