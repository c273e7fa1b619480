// Package tempdir creates temporary directories that do not outlive their process for
// long: if the process is killed, the next one removes them.
package tempdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/gofrs/flock"
)

// Dir is a temporary directory that is removed by the next process that calls New if
// this one is killed.
//
// The process holds a lock on a marker file next to the directory; the kernel releases the
// lock when the process ends. The marker outlives the directory:
//
//	marker created, locked | directory created ... directory removed | marker removed
//
// A directory without a locked marker is therefore abandoned, whenever its process was
// killed.
type Dir struct {
	path string
	held *flock.Flock
}

// tempMark is the suffix of a mark; the rest is the name of its directory.
const tempMark = ".held"

// oldTempMark is the mark of earlier versions, inside the directory.
const oldTempMark = "lockproof.held"

// New creates a directory in os.TempDir, called "lockproof-NAME-" and a random suffix,
// and removes abandoned ones of the same name. The caller must call Remove.
func New(name string) (*Dir, error) { return In(os.TempDir(), name) }

// In is New in another directory.
func In(parent, name string) (*Dir, error) {
	prefix := "lockproof-" + name + "-"
	removeAbandoned(parent, prefix)
	for {
		mark, err := os.CreateTemp(parent, prefix+"*"+tempMark)
		if err != nil {
			return nil, fmt.Errorf("temporary directory: %w", err)
		}
		path := mark.Name()
		if err := mark.Close(); err != nil {
			return nil, fmt.Errorf("temporary directory: %w", err)
		}
		d := &Dir{path: strings.TrimSuffix(path, tempMark), held: flock.New(path, flock.SetFlag(os.O_RDWR))}
		ok, err := d.held.TryLock()
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			_ = os.Remove(path)
			return nil, fmt.Errorf("lock the mark of temporary directory %s: %w", d.path, err)
		}
		// Another process may have removed it as abandoned before it was locked.
		if _, err := os.Stat(path); !ok || err != nil {
			_ = d.held.Unlock()
			continue
		}
		if err := os.Mkdir(d.path, 0o700); err != nil {
			return nil, errors.Join(fmt.Errorf("temporary directory: %w", err), d.Remove())
		}
		return d, nil
	}
}

// removeAbandoned removes directories whose mark is missing or not locked.
func removeAbandoned(parent, prefix string) {
	found, err := filepath.Glob(filepath.Join(parent, prefix+"*"))
	if err != nil {
		return
	}
	for _, path := range found {
		dir, isMark := strings.CutSuffix(path, tempMark)
		mark := dir + tempMark
		if _, err := os.Lstat(mark); !isMark && err == nil {
			continue // handled by its own directory entry
		} else if !isMark {
			if mark = filepath.Join(dir, oldTempMark); !exists(mark) {
				_ = os.RemoveAll(dir)
				continue
			}
		}
		hold := flock.New(mark, flock.SetFlag(os.O_RDWR)) // never creates it
		if ok, err := hold.TryLock(); err == nil && ok {
			if os.RemoveAll(dir) == nil {
				_ = os.Remove(mark)
			}
			_ = hold.Unlock()
		}
	}
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// Remove removes the directory and its contents. It may be called more than once.
func (d *Dir) Remove() error {
	err := os.RemoveAll(d.path)
	if err == nil && d.held.Locked() {
		err = os.Remove(d.path + tempMark)
	}
	_ = d.held.Unlock()
	if err != nil {
		return fmt.Errorf("temporary directory: %w", err)
	}
	return nil
}

// Path returns the path of the directory, which is empty at first.
func (d *Dir) Path() string { return d.path }
