package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/mod/modfile"
)

// tidyAll tidies every module of the workspace. With diff it only reports changes.
//
// "go install" rejects a go.mod with replace directives, so cmd has none. Each module is
// therefore tidied using a temporary copy of its go.mod that has them.
func tidyAll(ctx context.Context, root string, diff bool) error {
	all, err := modules(root)
	if err != nil {
		return err
	}
	var errs []error
	for _, m := range all {
		changed, err := tidy(ctx, root, m, all, diff)
		if err != nil {
			return fmt.Errorf("%s: %w", m.dir, err)
		}
		for _, name := range changed {
			if diff {
				errs = append(errs, fmt.Errorf("%s/%s is not tidy; `go run ./tools/release tidy` makes it so", m.dir, name))
			} else {
				fmt.Println("tidied", filepath.ToSlash(filepath.Join(m.dir, name)))
			}
		}
	}
	return errors.Join(errs...)
}

// tidy works on copies of go.mod and go.sum, and returns which of the two differ
// from what they were.
func tidy(ctx context.Context, root string, m module, all []module, diff bool) (changed []string, err error) {
	dir := filepath.Join(root, m.dir)
	temp, err := os.MkdirTemp("", "lockproof-tidy-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(temp)) }()
	for _, name := range []string{"go.mod", "go.sum"} {
		text, _ := os.ReadFile(filepath.Join(dir, name)) // go.mod has been read, and go.sum may be missing
		if err := os.WriteFile(filepath.Join(temp, name), text, 0o644); err != nil {
			return nil, err
		}
	}
	add, drop := []string{"mod", "edit"}, []string{"mod", "edit"}
	for _, other := range all {
		replaced := slices.ContainsFunc(m.mod.Replace, func(r *modfile.Replace) bool { return r.Old.Path == other.path })
		if other.path != m.path && !replaced {
			add = append(add, "-replace="+other.path+"="+filepath.Join(root, other.dir))
			drop = append(drop, "-dropreplace="+other.path)
		}
	}
	for _, args := range [][]string{add, {"mod", "tidy"}, drop} {
		if _, err := runGo(ctx, dir, []string{"GOWORK=off", "GOFLAGS=-mod=mod"}, append(args, "-modfile="+filepath.Join(temp, "go.mod"))...); err != nil {
			return nil, err
		}
	}
	return copyChanged(temp, dir, diff)
}

// copyChanged copies go.mod and go.sum from temp to dir if they differ.
func copyChanged(temp, dir string, diff bool) (changed []string, err error) {
	for _, name := range []string{"go.mod", "go.sum"} {
		now, err := os.ReadFile(filepath.Join(temp, name))
		if err != nil {
			return nil, err
		}
		before, err := os.ReadFile(filepath.Join(dir, name))
		if err == nil && bytes.Equal(now, before) {
			continue
		}
		changed = append(changed, name)
		if diff {
			continue
		}
		if err := os.WriteFile(filepath.Join(dir, name), now, 0o644); err != nil {
			return nil, err
		}
	}
	return changed, nil
}
