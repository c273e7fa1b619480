package file

import (
	"cmp"
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/backends/internal/outcome"
)

// An index is a subdirectory that lists the records of one directory of keys. It has an
// empty file, called an entry, for each record. The records themselves stay in the store's
// directory, for two reasons. A single watcher then sees them all. And a listing may miss
// a file that a rename replaces meanwhile, whereas an entry is never replaced.
//
// A crash can leave an entry without its record. So a write keeps a temporary file for as
// long as that can happen, and Open repairs the indexes if it finds a temporary file.
//
// The callers of all functions in this file must hold the flock.

// createIndexed is like replace, for a new key that is in a directory.
func (s *Store) createIndexed(key string, data []byte, commit func() error) error {
	name, temp := fileName(key), tempPrefix+rand.Text()
	err := s.writeTemp(temp, data)
	if err == nil {
		err = s.addEntry(indexName(outcome.DirOf(key)), name)
	}
	if err != nil {
		s.cleanUp(key, temp)
		return notApplied(err)
	}
	if err := s.publish(commit, stepRename, func() error { return s.root.Rename(temp, name) }); err != nil {
		s.cleanUp(key, temp)
		return err
	}
	return nil
}

// removeIndexed deletes the record of a key that is in a directory, by renaming it to a
// temporary file.
func (s *Store) removeIndexed(key string, commit func() error) error {
	name, temp := fileName(key), tempPrefix+rand.Text()
	if err := s.publish(commit, stepUnlink, func() error { return s.root.Rename(name, temp) }); err != nil {
		return err
	}
	s.cleanUp(key, temp)
	return nil
}

// cleanUp removes the entry of key unless the record exists, and then the write's temporary
// file. If either step fails, the next Open repeats it.
func (s *Store) cleanUp(key, temp string) {
	if s.dropStaleEntry(indexName(outcome.DirOf(key)), fileName(key)) == nil {
		_ = s.root.Remove(temp)
	}
}

// addEntry durably adds the name of a record to an index.
func (s *Store) addEntry(index, name string) error {
	if err := s.at(stepIndex); err != nil {
		return err
	}
	if err := s.root.Mkdir(index, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	entry, err := s.root.OpenFile(path.Join(index, name), os.O_WRONLY|os.O_CREATE|openFlags, 0o600)
	if err != nil {
		return err
	}
	if err := entry.Close(); err != nil {
		return err
	}
	dir, err := s.root.Open(index)
	if err != nil {
		return err
	}
	return cmp.Or(dir.Sync(), dir.Close(), s.syncDir())
}

// dropStaleEntry removes name from an index unless the record exists, and then the index
// if it is empty. A deletion of the record must be durable by now.
func (s *Store) dropStaleEntry(index, name string) error {
	if _, err := s.root.Lstat(name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := s.at(stepUnindex); err != nil {
		return err
	}
	if err := s.root.Remove(path.Join(index, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	_ = s.root.Remove(index) // fails unless it is empty
	return nil
}

// repairIndex removes the entries and empty indexes that crashed writes have left. files is
// the listing of the store's directory.
func (s *Store) repairIndex(files []fs.DirEntry) error {
	if !slices.ContainsFunc(files, func(f fs.DirEntry) bool { return strings.HasPrefix(f.Name(), tempPrefix) }) {
		return nil
	}
	if err := s.syncDir(); err != nil { // the crashed write may have been a deletion
		return err
	}
	for _, index := range files {
		if !index.IsDir() || !strings.HasSuffix(index.Name(), indexSuffix) {
			continue
		}
		entries, err := fs.ReadDir(s.root.FS(), index.Name())
		if err != nil {
			return err
		}
		for _, entry := range entries {
			if !strings.HasSuffix(entry.Name(), recordSuffix) {
				continue
			}
			if err := s.dropStaleEntry(index.Name(), entry.Name()); err != nil {
				return err
			}
		}
		_ = s.root.Remove(index.Name()) // fails unless it is empty
	}
	return nil
}
