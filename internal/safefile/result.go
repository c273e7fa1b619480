package safefile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// Set is the files of one command. The zero value works.
type Set struct {
	files     []*File
	protected []protected
}

// protected is a file that no result may overwrite.
type protected struct {
	what string // for messages
	path string // "" for a stream
	stat func() (fs.FileInfo, error)
}

// Protect keeps the results of the set from overwriting paths, under any name. The
// paths need not exist yet. what describes them in an error, such as "the input".
// Whichever of Protect and Create is called later reports the conflict.
func (s *Set) Protect(what string, paths ...string) error {
	for _, path := range paths {
		s.protected = append(s.protected, protected{what + " " + path, path, func() (fs.FileInfo, error) { return os.Stat(path) }})
	}
	return s.conflict()
}

// ProtectStream is Protect for a standard stream, which may be redirected to a file.
func (s *Set) ProtectStream(what string, stream *os.File) error {
	s.protected = append(s.protected, protected{what: what, stat: stream.Stat})
	return s.conflict()
}

// conflict returns an error if a result file is protected.
func (s *Set) conflict() error {
	for _, p := range s.protected {
		if f := s.find(p.stat); f != nil {
			return fmt.Errorf("%s %s would overwrite %s", f.flag, f.file.Name(), p.what)
		}
	}
	return nil
}

// Uses reports whether a result or a protected path is in dir or below it, so that
// replacing dir would destroy it.
func (s *Set) Uses(dir string) bool {
	return slices.ContainsFunc(s.files, func(f *File) bool { return inside(f.file.Name(), dir) }) ||
		slices.ContainsFunc(s.protected, func(p protected) bool { return p.path != "" && inside(p.path, dir) })
}

// inside reports whether the file at path is in dir or below it.
func inside(path, dir string) bool {
	path, err := filepath.EvalSymlinks(path)
	if err == nil {
		path, err = filepath.Abs(path)
	}
	for ; err == nil && path != filepath.Dir(path); path = filepath.Dir(path) {
		if Same(filepath.Dir(path), dir) {
			return true
		}
	}
	return false
}

// Same reports whether two paths name the same existing file or directory.
func Same(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

// Among reports whether the file at path is one of the others, or is a directory with one of them in or below it.
func Among(path string, others []string) bool {
	return slices.ContainsFunc(others, func(other string) bool { return Same(path, other) || inside(other, path) })
}

// Create opens a file and keeps its contents until the first Write, because it may yet
// turn out to be an input. Two flags cannot name the same file, and
// a named pipe must have a reader, because opening it would block forever otherwise.
// The error names the flag. The set must be closed even after an error.
func (s *Set) Create(flag, path string) (*File, error) {
	info, err := os.Stat(path)
	created := errors.Is(err, fs.ErrNotExist)
	mode := os.O_WRONLY | os.O_CREATE
	if err == nil && info.Mode()&fs.ModeNamedPipe != 0 {
		mode = os.O_WRONLY | syscall.O_NONBLOCK
	}
	opened, err := os.OpenFile(path, mode, 0o666)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", flag, err)
	}
	f := &File{file: opened, flag: flag, created: created}
	if other := s.find(opened.Stat); other != nil {
		_ = opened.Close()
		return nil, fmt.Errorf("%s and %s are both %s; one result would replace the other", other.flag, flag, path)
	}
	s.files = append(s.files, f)
	if err := s.conflict(); err != nil {
		return nil, err
	}
	return f, nil
}

// find returns the result file that stat describes, or nil. Devices may be named twice.
func (s *Set) find(stat func() (fs.FileInfo, error)) *File {
	info, err := stat()
	if err != nil || !info.Mode().IsRegular() {
		return nil
	}
	for _, f := range s.files {
		if there, err := f.file.Stat(); err == nil && os.SameFile(info, there) {
			return f
		}
	}
	return nil
}

// Close closes the files and removes those that Create made and that were never
// written to. It may be called more than once; only the first call returns errors.
func (s *Set) Close() error {
	var errs []error
	for _, f := range s.files {
		errs = append(errs, f.close())
	}
	s.files = nil
	return errors.Join(errs...)
}

// File is a result file. Its first write replaces the old contents.
type File struct {
	file    *os.File // not embedded: its WriteString would write past Write
	flag    string
	created bool // by us
	written bool
}

// Write implements io.Writer.
func (f *File) Write(b []byte) (int, error) {
	if !f.written {
		f.written = true
		if err := f.empty(); err != nil {
			return 0, err
		}
	}
	return f.file.Write(b)
}

// Regular reports whether the file is regular, so that it can be rewritten.
func (f *File) Regular() bool {
	info, err := f.file.Stat()
	return err == nil && info.Mode().IsRegular()
}

// Replace replaces everything written so far by b; to a device or a pipe, it appends
// b. The error names the flag.
func (f *File) Replace(b []byte) error {
	f.written = false // so that Write empties the file
	if _, err := f.Write(b); err != nil {
		return fmt.Errorf("%s: %w", f.flag, err)
	}
	return nil
}

// empty truncates a regular file.
func (f *File) empty() error {
	if !f.Regular() {
		return nil
	}
	if _, err := f.file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	return f.file.Truncate(0)
}

// close closes the file, and removes it if Create made it and it was never written to.
func (f *File) close() error {
	err := f.file.Close()
	if err != nil {
		err = fmt.Errorf("%s: %w", f.flag, err)
	}
	if f.created && !f.written {
		path, failed := filepath.EvalSymlinks(f.file.Name()) // a link to it was there before
		if failed == nil {
			failed = os.Remove(path)
		}
		err = errors.Join(err, failed)
	}
	return err
}
