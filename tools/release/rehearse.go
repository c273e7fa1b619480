package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// rehearsed is the version that the rehearsal releases.
const rehearsed = "v0.1.0"

// rehearse releases the tree to a local proxy, following CONTRIBUTING.md, and then uses
// the release as an outside module would.
//
//	copy of the tree ─► one version everywhere ─► root zipped ─► backends built, zipped ─► cmd tidied, built, zipped
//	                                                                          outside: go get, go build, go install
func rehearse(ctx context.Context, root string) (err error) {
	temp, err := os.MkdirTemp("", "lockproof-release-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(temp)) }()
	tree, proxyDir, outside := filepath.Join(temp, "tree"), filepath.Join(temp, "proxy"), filepath.Join(temp, "outside")
	for _, dir := range []string{tree, proxyDir, outside} {
		if err := os.Mkdir(dir, 0o755); err != nil {
			return err
		}
	}
	p, err := newProxy(ctx, proxyDir)
	if err != nil {
		return err
	}
	if err := copyTracked(ctx, root, tree); err != nil {
		return err
	}
	all, err := modules(tree)
	if err != nil {
		return err
	}
	if err := p.evict(all); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.evict(all)) }()
	if err := release(ctx, p, tree, all); err != nil {
		return err
	}
	return useAll(ctx, p, outside)
}

// release publishes all modules of the tree.
func release(ctx context.Context, p *proxy, tree string, all []module) error {
	if err := setVersion(tree, rehearsed); err != nil {
		return err
	}
	for _, m := range all {
		start := time.Now()
		dir := filepath.Join(tree, filepath.FromSlash(m.dir))
		// Build against the published modules, not their directories.
		restore, err := withoutReplacements(dir)
		if err != nil {
			return err
		}
		if _, err := runGo(ctx, dir, p.env, "mod", "tidy"); err != nil {
			return fmt.Errorf("%s on its own: %w", m.dir, err)
		}
		if _, err := runGo(ctx, dir, p.env, "build", "./..."); err != nil {
			return fmt.Errorf("%s on its own: %w", m.dir, err)
		}
		if err := restore(); err != nil {
			return err
		}
		if err := p.publish(m, dir); err != nil {
			return fmt.Errorf("pack %s: %w", m.dir, err)
		}
		fmt.Printf("released  %-28s tag %-32s %s\n", m.dir, m.tag(rehearsed), time.Since(start).Round(100*time.Millisecond))
	}
	return nil
}

// withoutReplacements removes the replace directives from a go.mod, since importers ignore
// them. restore puts them back.
func withoutReplacements(dir string) (restore func() error, err error) {
	mod, err := readMod(dir)
	if err != nil {
		return nil, err
	}
	before, err := mod.Format()
	if err != nil {
		return nil, err
	}
	for _, r := range slices.Clone(mod.Replace) {
		if err := mod.DropReplace(r.Old.Path, r.Old.Version); err != nil {
			return nil, err
		}
	}
	name := mod.Syntax.Name
	return func() error { return os.WriteFile(name, before, 0o644) }, writeMod(mod)
}
