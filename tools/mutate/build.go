package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/lockproof/lockproof/tools/mutate/schemata"
)

const oraclePackage = "./tools/mutate/oracle"

// binaries holds a target compiled with all its mutants, and measurements of the unmutated
// code.
type binaries struct {
	// Fingerprint identifies the source that they were built from.
	Fingerprint string
	Oracle      string
	Plan        string
	Tests       testBinary
	Reached     map[int]int // by mutant ID, the number of seeds that it affects
}

// loadBinaries returns the cached binaries, or nil if their fingerprint differs.
func loadBinaries(path, of string) *binaries {
	b := &binaries{}
	text, err := os.ReadFile(path)
	if err != nil || json.Unmarshal(text, b) != nil || b.Fingerprint != of {
		return nil
	}
	return b
}

func (b *binaries) save(path string) error {
	text, err := json.Marshal(b)
	if err != nil {
		return err
	}
	return os.WriteFile(path, text, 0o644)
}

// build compiles the oracle and the test binary with all mutants.
func build(ctx context.Context, o options, p target, s *schemata.Schemata) (*binaries, error) {
	dir, err := filepath.Abs(filepath.Join(o.work, p.name))
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	overlay := struct{ Replace map[string]string }{map[string]string{}}
	for path, text := range s.Texts {
		mutated := filepath.Join(dir, filepath.Base(path))
		if err := os.WriteFile(mutated, []byte(text), 0o644); err != nil {
			return nil, err
		}
		overlay.Replace[path] = mutated
	}
	text, err := json.Marshal(overlay)
	if err != nil {
		return nil, err
	}
	file := filepath.Join(dir, "overlay.json")
	if err := os.WriteFile(file, text, 0o644); err != nil {
		return nil, err
	}
	b := &binaries{Oracle: filepath.Join(dir, "oracle"), Plan: filepath.Join(dir, "plan.json")}
	if p.seeds > 0 {
		if err := goTool(ctx, "build", "-overlay", file, "-o", b.Oracle, oraclePackage); err != nil {
			return nil, err
		}
	}
	if p.sweepOnly {
		return b, nil
	}
	b.Tests = testBinary{Pkg: p.pkg, Path: filepath.Join(dir, p.name+".test")}
	return b, goTool(ctx, "test", "-c", "-vet=off", "-overlay", file, "-o", b.Tests.Path, p.pkg)
}

func goTool(ctx context.Context, args ...string) error {
	cmd := exec.CommandContext(ctx, "go", args...)
	var errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &errs, &errs
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("go %v: %w\n%s", args, err, errs.Bytes())
	}
	return nil
}

// fingerprint hashes the workspace's source that pkgs depend on and, if tests is set,
// their tests and test data.
func fingerprint(ctx context.Context, tests bool, pkgs ...string) (string, error) {
	args := []string{"list", "-deps", "-json=Dir,Module,GoFiles,TestGoFiles,XTestGoFiles,EmbedFiles,ForTest,DepOnly"}
	if tests {
		args = append(args, "-test")
	}
	out, err := exec.CommandContext(ctx, "go", append(args, pkgs...)...).Output()
	if err != nil {
		return "", fmt.Errorf("go list: %w", err)
	}
	files := map[string]bool{}
	dec := json.NewDecoder(bytes.NewReader(out))
	for {
		var l struct {
			Dir                                            string
			Module                                         *struct{ Main bool }
			GoFiles, TestGoFiles, XTestGoFiles, EmbedFiles []string
			DepOnly                                        bool
		}
		if err := dec.Decode(&l); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return "", err
		}
		if l.Module == nil || !l.Module.Main {
			continue
		}
		own := slices.Concat(l.GoFiles, l.EmbedFiles)
		if tests && !l.DepOnly {
			own = slices.Concat(own, l.TestGoFiles, l.XTestGoFiles)
			data, _ := filepath.Glob(filepath.Join(l.Dir, "testdata", "*")) // the patterns are valid
			below, _ := filepath.Glob(filepath.Join(l.Dir, "testdata", "*", "*"))
			for _, d := range slices.Concat(data, below) {
				files[d] = true
			}
		}
		for _, name := range own {
			files[filepath.Join(l.Dir, name)] = true
		}
	}
	files["go.mod"] = true
	return hashFiles(files)
}

func hashFiles(files map[string]bool) (string, error) {
	var sorted []string
	for f := range files {
		sorted = append(sorted, f)
	}
	slices.Sort(sorted)
	h := sha256.New()
	for _, f := range sorted {
		text, err := os.ReadFile(f)
		switch {
		case err == nil:
			fmt.Fprintf(h, "%s %d\n", filepath.Base(f), len(text))
			h.Write(text)
		case filepath.IsAbs(f) && (errors.Is(err, os.ErrNotExist) || isDir(f)):
			// Skip directories, and the test main that the go command generates.
		default:
			return "", err
		}
	}
	return hex.EncodeToString(h.Sum(nil))[:16], nil
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}
