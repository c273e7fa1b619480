//go:build !unix

package tempdir

import "io/fs"

// IsOwn is always true: on Windows, each user has a separate temporary directory.
func IsOwn(fs.FileInfo) bool { return true }
