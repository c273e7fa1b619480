package local

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// cacheDir returns the directory of a downloaded release in the user's cache.
func cacheDir(name, version string) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("servers: no cache directory: %w", err)
	}
	return filepath.Join(cache, "lockproof", name+"-"+version), nil
}

// staged installs the file or directory target. build creates it at the path result, in the temporary
// directory work, so that a failure leaves nothing installed. The result replaces target, unless find
// succeeds by then, because another process was faster.
func staged(target string, find func() (string, error), build func(work, result string) error) error {
	if err := os.MkdirAll(filepath.Dir(target), 0o755); err != nil {
		return err
	}
	work, err := os.MkdirTemp(filepath.Dir(target), "."+filepath.Base(target)+"-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	result := filepath.Join(work, "result")
	if err := build(work, result); err != nil {
		return err
	}
	if os.Rename(result, target) == nil {
		return nil
	}
	if _, err := find(); err == nil {
		return nil
	}
	// target is outdated or was modified.
	if err := os.Rename(target, filepath.Join(work, "old")); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return os.Rename(result, target)
}

// checkSum returns an error unless the file at path has the given SHA-256.
func checkSum(path, want string) error {
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if got := fmt.Sprintf("%x", sha256.Sum256(content)); got != want {
		return fmt.Errorf("%s has SHA-256 %s, want %s", filepath.Base(path), got, want)
	}
	return nil
}
