package local

import (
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

// staged calls install with a temporary directory next to target, and then removes that. A download
// is completed there and renamed to target, so that a failure leaves nothing installed.
func staged(target string, install func(work string) error) error {
	if err := os.MkdirAll(filepath.Dir(target), 0o755); err != nil {
		return err
	}
	work, err := os.MkdirTemp(filepath.Dir(target), "."+filepath.Base(target)+"-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	return install(work)
}
