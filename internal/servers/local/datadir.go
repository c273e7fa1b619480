package local

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
)

// A dataFile is a file or a directory of a server's initial data.
type dataFile struct {
	path    string // relative to the data directory
	mode    fs.FileMode
	content []byte
}

// initialData has the files that a program such as initdb has created, by the path of the program. They take a few
// tens of megabytes. In memory they need no cleanup, and cannot be left over from another release.
var initialData = struct {
	sync.Mutex
	files map[string][]dataFile
}{files: map[string][]dataFile{}}

// createData creates the data directory of a new server. The first call for a program runs cmd, which must create the
// directory. Later calls copy what that run has created, which takes a small part of the CPU time. No server has run
// on those files, so nothing is carried over from one server to the next.
func createData(ctx context.Context, cmd *exec.Cmd, dir string) error {
	initialData.Lock()
	files := initialData.files[cmd.Path]
	if files != nil {
		initialData.Unlock()
		return writeData(files, dir, cmd)
	}
	defer initialData.Unlock() // other starts wait, which is quicker than to run the program too
	cmd.Env = environ()
	if err := runChild(ctx, cmd); err != nil {
		return err
	}
	files, err := readData(dir)
	if err == nil {
		initialData.files[cmd.Path] = files
	}
	return err
}

// readData returns dir and its contents, with each directory before its files.
func readData(dir string) (files []dataFile, err error) {
	err = fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		file := dataFile{path: path, mode: info.Mode()}
		if !entry.IsDir() {
			file.content, err = os.ReadFile(filepath.Join(dir, path))
		}
		files = append(files, file)
		return err
	})
	return files, err
}

// writeData creates dir with the given files, which belong to the user that cmd would run as.
func writeData(files []dataFile, dir string, cmd *exec.Cmd) error {
	for _, file := range files {
		path := filepath.Join(dir, file.path)
		var err error
		if file.mode.IsDir() {
			err = os.Mkdir(path, file.mode.Perm())
		} else {
			err = os.WriteFile(path, file.content, file.mode.Perm())
		}
		if err := errors.Join(err, giveTo(cmd, path)); err != nil {
			return err
		}
	}
	return nil
}
