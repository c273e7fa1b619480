package safefile

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/gofrs/flock"
)

// maxUpdateSize is the largest file that Update reads, in bytes.
const maxUpdateSize = 16 << 20

// lockSuffix names the file that is locked during a change. It is never removed, or two processes could
// lock two files of that name.
const lockSuffix = ".lock"

// Update replaces the contents of a file with the result of change. If the file does not
// exist, old is nil and the directory is created. Nothing is written if change returns an
// error or the same contents.
//
//	lock --- read, change --- temporary file, sync --- rename --- unlock
//
// Concurrent updates are serialized. A reader without the lock sees the old or the new
// contents, even after a crash.
func Update(path string, change func(old []byte) ([]byte, error)) (err error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	// Opening a pipe would block, and a symbolic link would create a file elsewhere.
	if info, err := os.Lstat(path + lockSuffix); err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("%s is %w; remove it", path+lockSuffix, ErrNotRegular)
	}
	held := flock.New(path + lockSuffix)
	if err := held.Lock(); err != nil {
		return fmt.Errorf("lock %s: %w", path+lockSuffix, err)
	}
	defer func() { err = errors.Join(err, held.Unlock()) }()
	old, err := ReadFile(path, maxUpdateSize)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	fresh, err := change(old)
	if err != nil || old != nil && bytes.Equal(old, fresh) {
		return err
	}
	return Replace(path, fresh, 0o644)
}

// Replace replaces a file atomically, without the lock. At no time is it open to more users than perm allows.
func Replace(path string, b []byte, perm fs.FileMode) (err error) {
	temp, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*")
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, os.Remove(temp.Name()))
		}
	}()
	_, err = temp.Write(b)
	if err == nil {
		err = temp.Sync() // only that detects a full disk
	}
	if err := errors.Join(err, temp.Close()); err != nil {
		return err
	}
	if err := os.Chmod(temp.Name(), perm); err != nil {
		return err
	}
	return os.Rename(temp.Name(), path)
}
