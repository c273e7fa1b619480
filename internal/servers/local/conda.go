package local

import (
	"cmp"
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"runtime"
)

// findConda returns a program that can install conda-forge packages without root, or "".
func findConda() string { return firstProgram("micromamba", "mamba", "conda") }

// condaPackage is a server release on conda-forge. It is installed in its own directory in the
// user's cache.
type condaPackage struct {
	server, title string // "mongodb", as in LOCKPROOF_REQUIRE, and "MongoDB"
	name          string // of the package, if it differs from server
	version       string
	program       string   // "mongod"
	size          string   // of the download, for messages
	places        []string // patterns of the program's usual locations outside PATH
	otherwise     string   // how else to get it, if there is more to say than "install MongoDB"
}

// find returns the program in PATH, its usual locations or the cache, or a *MissingError.
func (p condaPackage) find() (string, error) {
	if program := cmp.Or(firstProgram(p.program), newestRelease(p.places)); program != "" {
		return program, nil
	}
	dir, err := cacheDir(p.server, p.version)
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
	detail, remedy := "no "+p.program+" in PATH", cmp.Or(p.otherwise, "install "+p.title)
	if p.places != nil {
		detail += " or the usual locations"
	}
	if findConda() != "" {
		remedy = installCommand(p.server) + ", or " + remedy
	}
	return "", &MissingError{p.server, detail, remedy}
}

// get installs the package, unless find already finds the program. It uses micromamba, mamba
// or conda, which verify what they download. If none of them is in PATH, it returns the error
// of find. A failed installation leaves nothing installed.
func (p condaPackage) get(ctx context.Context, progress func(line string)) error {
	_, missing := p.find()
	conda := findConda()
	if missing == nil || conda == "" {
		return missing
	}
	progress(fmt.Sprintf("installing %s %s from conda-forge (%s) with %s", p.title, p.version, p.size, filepath.Base(conda)))
	dir, err := cacheDir(p.server, p.version)
	if err != nil {
		return err
	}
	// The programs locate their libraries by relative path, so the environment can be renamed.
	err = staged(dir, p.find, func(_, prefix string) error {
		return runChild(ctx, exec.Command(conda, "create", "--yes", "--prefix", prefix, "--override-channels",
			"--channel", "conda-forge", cmp.Or(p.name, p.server)+"="+p.version))
	})
	if err != nil {
		return fmt.Errorf("servers: %s: %s could not install release %s: %w", p.title, filepath.Base(conda), p.version, err)
	}
	return nil
}
