package local

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
)

// condaPrograms can install conda-forge packages without root.
var condaPrograms = []string{"micromamba", "mamba", "conda"}

func findConda() string {
	for _, name := range condaPrograms {
		if program, err := exec.LookPath(name); err == nil {
			return program
		}
	}
	return ""
}

// condaPackage is a server release on conda-forge. It is installed in its own directory in the
// user's cache.
type condaPackage struct {
	server, title string // "mongodb", as in LOCKPROOF_REQUIRE, and "MongoDB"
	name          string // of the package, if it differs from server
	version       string
	program       string // "mongod"
	size          string // of the download, for messages
}

// kind returns the kind of a server that start runs, given its program in PATH or from this package.
func (p condaPackage) kind(start func(ctx context.Context, program string) (*Process, error)) Kind {
	find := func() (string, error) {
		if program, err := exec.LookPath(p.program); err == nil {
			return program, nil
		}
		return p.find("no "+p.program+" in PATH", "install "+p.title)
	}
	return Kind{
		Name: p.server, Optional: true, Find: findProgram(find),
		Install: func(ctx context.Context, progress func(string)) error { return p.get(ctx, progress, find) },
		Start: func(ctx context.Context) (*Process, error) {
			program, err := find()
			if err != nil {
				return nil, err
			}
			return start(ctx, program)
		},
	}
}

func (p condaPackage) dir() (string, error) {
	cache, err := serverCache()
	return filepath.Join(cache, p.server+"-"+p.version), err
}

// find returns the program that get installed, or a *MissingError with detail and remedy.
func (p condaPackage) find(detail, remedy string) (string, error) {
	dir, err := p.dir()
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "bin", p.program)
	if runtime.GOOS == "windows" {
		path = filepath.Join(dir, "Library", "bin", p.program+".exe")
	}
	if program, err := exec.LookPath(path); err == nil {
		return program, nil
	}
	if findConda() != "" {
		remedy = installCommand(p.server) + ", or " + remedy
	}
	return "", &MissingError{p.server, detail, remedy}
}

// get installs the package, unless find already finds the program. It uses micromamba, mamba
// or conda, which verify what they download. If none of them is in PATH, it returns the error
// of find.
func (p condaPackage) get(ctx context.Context, progress func(line string), find func() (string, error)) error {
	_, missing := find()
	conda := findConda()
	if missing == nil || conda == "" {
		return missing
	}
	progress(fmt.Sprintf("installing %s %s from conda-forge (%s) with %s", p.title, p.version, p.size, filepath.Base(conda)))
	if err := p.install(ctx, conda, find); err != nil {
		return fmt.Errorf("servers: %s: %w", p.title, err)
	}
	return nil
}

func (p condaPackage) install(ctx context.Context, conda string, find func() (string, error)) error {
	dir, err := p.dir()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return err
	}
	work, err := os.MkdirTemp(filepath.Dir(dir), "."+p.server+"-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	// The programs locate their libraries by relative path, so the environment can be renamed.
	prefix := filepath.Join(work, "environment")
	cmd := exec.CommandContext(ctx, conda, "create", "--yes", "--prefix", prefix, "--override-channels",
		"--channel", "conda-forge", cmp.Or(p.name, p.server)+"="+p.version)
	cmd.WaitDelay = childGrace
	if out, err := cmd.CombinedOutput(); err != nil {
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		return fmt.Errorf("%s could not install release %s: %w; output:\n%s", filepath.Base(conda), p.version, err, bytes.TrimSpace(out))
	}
	if _, missing := find(); missing == nil {
		return nil // another process installed it first
	}
	return errors.Join(os.RemoveAll(dir), os.Rename(prefix, dir))
}
