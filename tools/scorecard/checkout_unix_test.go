//go:build unix

package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestFindCheckoutSkipsSharedDirectory(t *testing.T) {
	root := t.TempDir()
	work := filepath.Join(root, "planted", "source")
	if err := os.MkdirAll(work, 0o755); err != nil {
		t.Fatal(err)
	}
	t.Chdir(work)
	if dir, found := findCheckout("planted/source"); !found || dir != root {
		t.Errorf("got %q, %t; want %s", dir, found, root)
	}
	if err := os.Chmod(root, 0o777|fs.ModeSticky); err != nil {
		t.Fatal(err)
	}
	if dir, found := findCheckout("planted/source"); found {
		t.Errorf("found it in the shared directory %s", dir)
	}
}
