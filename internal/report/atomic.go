package report

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// A sameRun returns nil if a directory, which is not empty, holds the run that is being written.
type sameRun func(dir string) error

// create fills a temporary directory and renames it to f.Dir.
func (f *Folder) create(same sameRun, fill func(temp string) error) (err error) {
	dir, err := filepath.EvalSymlinks(f.Dir) // or the folder would replace the link
	if err != nil {
		dir = f.Dir
	}
	defer func() {
		if err != nil {
			err = fmt.Errorf("run folder %s: %w", dir, err)
		}
	}()
	if _, err := checkTarget(dir, same); err != nil {
		return err
	}
	parent := filepath.Dir(dir)
	if err := os.MkdirAll(parent, 0o755); err != nil {
		return err
	}
	temp, err := os.MkdirTemp(parent, ".lockproof-*")
	if err != nil {
		return err
	}
	defer os.RemoveAll(temp) // a no-op after the rename
	if err := os.Chmod(temp, 0o755); err != nil {
		return err
	}
	if err := fill(temp); err != nil {
		return err
	}
	if f.Missing != nil {
		f.Missing = fmt.Errorf("run folder %s: incomplete: %w", dir, f.Missing)
	}
	return install(temp, dir, same)
}

// checkTarget reports whether dir holds the same run; another run is an error. It retries
// if another process replaces dir meanwhile.
func checkTarget(dir string, same sameRun) (bool, error) {
	for attempt := 1; ; attempt++ {
		before, err := os.Stat(dir)
		if errors.Is(err, fs.ErrNotExist) {
			return false, nil
		}
		if err != nil {
			return false, err
		}
		entries, err := os.ReadDir(dir)
		if err == nil && len(entries) > 0 {
			err = same(dir)
		}
		if err == nil {
			return len(entries) > 0, nil
		}
		if after, statErr := os.Stat(dir); attempt == maxFolderAttempts || statErr == nil && os.SameFile(before, after) {
			return false, err
		}
	}
}

// maxFolderAttempts bounds the retries when processes race for one folder.
const maxFolderAttempts = 100

// install renames temp to dir. Renaming onto a non-empty directory fails, so only one of
// several concurrent processes wins; the others check dir again.
func install(temp, dir string, isSame sameRun) error {
	for attempt := 1; ; attempt++ {
		same, err := checkTarget(dir, isSame)
		if err != nil {
			return err
		}
		if same {
			err = moveFiles(temp, dir)
		} else if err = removeEmpty(dir); err == nil {
			err = os.Rename(temp, dir)
		}
		if err == nil {
			return nil
		}
		if same || attempt == maxFolderAttempts || !exists(dir) {
			return err
		}
	}
}

// moveFiles moves the files below from to the same paths below to, and leaves the other
// files there alone.
func moveFiles(from, to string) error {
	return fs.WalkDir(os.DirFS(from), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() {
			return os.MkdirAll(filepath.Join(to, name), 0o755)
		}
		return os.Rename(filepath.Join(from, name), filepath.Join(to, name))
	})
}

// removeEmpty removes an empty directory: not every system can rename over one.
func removeEmpty(dir string) error {
	err := os.Remove(dir + string(filepath.Separator)) // the separator spares a dangling link
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func exists(dir string) bool {
	_, err := os.Lstat(dir)
	return err == nil
}

// writeFile writes a file and syncs it, which is needed to detect a full disk. On failure
// it removes the file and returns an error that names it.
func writeFile(dir, name string, write func(io.Writer) error) (err error) {
	path := filepath.Join(dir, name)
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	defer func() {
		if closeErr := file.Close(); err == nil {
			err = closeErr
		}
		if err != nil {
			err = fmt.Errorf("%s: %w", name, errors.Join(withoutPath(err), os.Remove(path)))
		}
	}()
	b := bufio.NewWriterSize(file, 1<<16)
	if err := write(b); err != nil {
		return err
	}
	if err := b.Flush(); err != nil {
		return err
	}
	return file.Sync()
}

// withoutPath strips the temporary path from an error.
func withoutPath(err error) error {
	if path := (*fs.PathError)(nil); errors.As(err, &path) {
		return path.Err
	}
	return err
}
