// Package checkout finds files of the repository, for its tools and tests.
package checkout

import (
	"io/fs"
	"os"
	"path/filepath"
)

// Find returns the working directory or the nearest one above it that contains file, a
// slash-separated relative path. It skips a directory that is shared by all
// users, such as /tmp, where anyone could have put the file.
func Find(file string) (dir string, found bool) {
	dir, err := os.Getwd()
	for err == nil {
		if _, err := os.Stat(filepath.Join(dir, filepath.FromSlash(file))); err == nil && !shared(dir) {
			return dir, true
		}
		if dir == filepath.Dir(dir) {
			break
		}
		dir = filepath.Dir(dir)
	}
	return "", false
}

// shared reports whether dir has the sticky bit, which marks a directory for all users.
// Permissions would not tell: on Windows and its mounts every directory has them all.
func shared(dir string) bool {
	info, err := os.Stat(dir)
	return err != nil || info.Mode()&fs.ModeSticky != 0
}
