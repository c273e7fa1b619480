//go:build !unix

package tempdir

import "io/fs"

// isOwn is always true: on Windows, each user has a separate temporary directory.
func isOwn(fs.FileInfo) bool { return true }
