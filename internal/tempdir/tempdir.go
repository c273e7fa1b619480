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
// The process holds a lock on a mark, a file next to the directory; the kernel releases the
// lock when the process ends. Only a directory with an unlocked mark is abandoned. A name
// proves nothing, so the mark must belong to this user and contain markText.
type Dir struct {
	path string
	held *flock.Flock
}

// tempMark is the suffix of a mark; the rest is the name of its directory.
const tempMark = ".held"

// markText returns the content of the mark of dir.
func markText(dir string) string {
	return "Lockproof removes " + filepath.Base(dir) + " unless this file is locked.\n"
}

// New creates a directory in os.TempDir, called "lockproof-NAME-" and a random suffix,
// and removes abandoned ones of the same name. The caller must call Remove.
func New(name string) (*Dir, error) { return In(os.TempDir(), name) }

// In is New in another directory.
func In(parent, name string) (*Dir, error) {
	prefix := "lockproof-" + name + "-"
	removeAbandoned(parent, prefix)
	for {
		path, err := os.MkdirTemp(parent, prefix)
		if err != nil {
			return nil, fmt.Errorf("temporary directory: %w", err)
		}
		d := &Dir{path: path, held: markLock(path)}
		ok, err := d.mark()
		if err != nil {
			return nil, errors.Join(fmt.Errorf("temporary directory: %w", err), os.Remove(path))
		}
		if ok {
			return d, nil
		}
	}
}

func markLock(dir string) *flock.Flock {
	return flock.New(dir+tempMark, flock.SetFlag(os.O_RDWR)) // never creates it
}

// mark creates and locks the mark. It returns false if another process has taken the
// directory for abandoned in between.
func (d *Dir) mark() (bool, error) {
	f, err := os.OpenFile(d.held.Path(), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return false, err
	}
	_, err = f.WriteString(markText(d.path))
	if err := errors.Join(err, f.Close()); err != nil {
		return false, errors.Join(err, os.Remove(f.Name()))
	}
	locked, err := d.held.TryLock()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, errors.Join(fmt.Errorf("lock %s: %w", f.Name(), err), os.Remove(f.Name()))
	}
	if _, err := os.Stat(f.Name()); !locked || err != nil {
		return false, d.held.Unlock()
	}
	return true, nil
}

// removeAbandoned removes the directories whose mark is not locked.
func removeAbandoned(parent, prefix string) {
	entries, _ := os.ReadDir(parent) // In reports a bad parent
	for _, entry := range entries {
		name, isMark := strings.CutSuffix(entry.Name(), tempMark)
		dir := filepath.Join(parent, name)
		if !isMark || !strings.HasPrefix(name, prefix) || !isMarked(dir) {
			continue
		}
		d := &Dir{path: dir, held: markLock(dir)}
		if locked, _ := d.held.TryLock(); locked {
			_ = d.Remove() // on failure the next process tries again
		}
	}
}

// isMarked reports whether this package created dir for the current user.
func isMarked(dir string) bool {
	want := markText(dir)
	info, err := os.Lstat(dir + tempMark)
	if err != nil || !info.Mode().IsRegular() || !IsOwn(info) || info.Size() != int64(len(want)) {
		return false
	}
	text, err := os.ReadFile(dir + tempMark)
	return err == nil && string(text) == want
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
