package main

import (
	"io/fs"
	"os"
	"path/filepath"
)

// findCheckout returns the working directory or the nearest one above it that contains file, a
// slash-separated relative path. It skips a directory that is shared by all
// users, such as /tmp, where anyone could have put the file.
func findCheckout(file string) (dir string, found bool) {
	dir, err := os.Getwd()
	for err == nil {
		if _, err := os.Stat(filepath.Join(dir, filepath.FromSlash(file))); err == nil && !isShared(dir) {
			return dir, true
		}
		if dir == filepath.Dir(dir) {
			break
		}
		dir = filepath.Dir(dir)
	}
	return "", false
}

// isShared reports whether dir has the sticky bit, which marks a directory for all users.
// Permissions would not tell: on Windows and its mounts every directory has them all.
func isShared(dir string) bool {
	info, err := os.Stat(dir)
	return err != nil || info.Mode()&fs.ModeSticky != 0
}
