package file

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/backends/internal/policy"
	"github.com/lockproof/lockproof/lock"
)

// openTimeout is how long Open waits for the flock.
const openTimeout = 10 * time.Second

// Open returns a Store on an existing directory, initializing it if it is empty. It
// removes the temporary files and index entries of crashed writes.
//
// Open fails with [lock.ErrRefused] if the directory is missing, is not writable,
// or is neither empty nor a store, and with [lock.ErrUnsafe] if it is not on a local
// disk; the error says how to fix it. It fails with [lock.ErrUnavailable] if
// another process holds the flock for 10 s.
func Open(dir string, config Config) (*Store, error) {
	s, err := open(dir, config)
	if err != nil {
		return nil, fmt.Errorf("file: %s: %w", dir, err)
	}
	return s, nil
}

func open(dir string, config Config) (*Store, error) {
	config.PollEvery = cmp.Or(config.PollEvery, 20*time.Millisecond)
	if config.PollEvery < 0 {
		return nil, fmt.Errorf("%w: Config.PollEvery %v is negative", lock.ErrRefused, config.PollEvery)
	}
	if err := supported(); err != nil {
		return nil, err
	}
	if dir == "" {
		return nil, fmt.Errorf("%w: the path is empty", lock.ErrRefused)
	}
	path, err := filepath.Abs(dir)
	if err != nil {
		return nil, notApplied(err)
	}
	s := &Store{place: outcome.Place("file: " + path), path: path, config: config, sem: make(chan struct{}, 1), closing: make(chan struct{})}
	if err := s.openDir(); err != nil {
		return nil, err
	}
	if err = s.openStore(); err == nil {
		return s, nil
	}
	_ = s.closeFiles() // err is more informative
	return nil, err
}

func (s *Store) openDir() error {
	info, err := os.Stat(s.path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%w: there is no such directory; create it on a local disk", lock.ErrRefused)
	case err != nil:
		return notApplied(err)
	case !info.IsDir():
		return fmt.Errorf("%w: it is not a directory", lock.ErrRefused)
	}
	if s.root, err = os.OpenRoot(s.path); err != nil {
		return notApplied(err)
	}
	if s.dir, err = s.root.Open("."); err != nil {
		_ = s.root.Close()
		return notApplied(err)
	}
	return nil
}

func (s *Store) openStore() error {
	var err error
	if s.dirID, err = s.dir.Stat(); err != nil {
		return notApplied(err)
	}
	kind, name, err := fileSystem(s.dir)
	if err != nil {
		return notApplied(err)
	}
	if err := s.config.checkFileSystem(kind, name); err != nil {
		return err
	}
	if err := s.openLock(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(context.Background(), openTimeout, fmt.Errorf("another process has held it for %v", openTimeout))
	defer cancel()
	if err := s.acquire(ctx); err != nil {
		return err
	}
	if err := cmp.Or(s.prepare(), s.release()); err != nil {
		return err
	}
	// The local kernel does not see writes from other hosts.
	s.watch = newHub(s.path, s.config.NoWatch || kind == network)
	return nil
}

// checkFileSystem refuses an unsafe file system unless c allows it.
func (c Config) checkFileSystem(kind fsKind, name string) error {
	var risks []string
	switch kind {
	case network:
		risks = []string{"the directory is on a network or FUSE file system (" + name + "), whose flock and fsync cannot be trusted; use one on a local disk"}
	case volatile:
		risks = []string{"the directory is in memory (" + name + "), so a reboot loses the fencing tokens; use one on a disk"}
	case local:
	}
	return policy.Check(context.Background(), "file", c.AllowUnsafe, c.Logger, risks)
}

// openLock opens the lock file. It creates the file only in a new store, which has
// no floor file. The lock file is always created before the floor file, so a floor
// file without a lock file means that the lock file was deleted.
func (s *Store) openLock() error {
	flags := os.O_RDWR
	if _, err := s.root.Lstat(floorName); errors.Is(err, fs.ErrNotExist) {
		if s.config.Existing {
			return fmt.Errorf("%w: it is not a store: no lock was ever used there", lock.ErrRefused)
		}
		flags |= os.O_CREATE
	}
	var err error
	s.lock, err = s.root.OpenFile(lockName, flags|openFlags, 0o600)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%w: %s was deleted; stop all users of the directory, then create it as an empty file", lock.ErrRefused, s.join(lockName))
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w: it cannot be written; all users of the directory must run as the user who owns it: %w", lock.ErrRefused, err)
	case err != nil:
		return notApplied(err)
	}
	if s.lockID, err = s.lock.Stat(); err != nil {
		return notApplied(err)
	}
	if !s.lockID.Mode().IsRegular() {
		return fmt.Errorf("%w: %s is not a regular file; stop all users of the directory and move it away", lock.ErrRefused, s.join(lockName))
	}
	return nil
}

// prepare initializes or validates the directory. The caller must hold the flock,
// so any temporary file belongs to a crashed write.
func (s *Store) prepare() error {
	entries, err := fs.ReadDir(s.root.FS(), ".")
	if err != nil {
		return notApplied(err)
	}
	if err := s.repairIndex(entries); err != nil {
		return notApplied(err)
	}
	var stray string
	var found bool
	for _, entry := range entries {
		switch name := entry.Name(); {
		case name == floorName:
			found = true
		case strings.HasPrefix(name, tempPrefix):
			if err := s.root.Remove(name); err != nil {
				return notApplied(err)
			}
		case name != lockName && name != "lost+found":
			stray = name
		}
	}
	if found {
		if _, err := s.readFloor(); err != nil {
			return err
		}
		return s.checkWritable()
	}
	if strings.HasSuffix(stray, recordSuffix) || strings.HasSuffix(stray, indexSuffix) {
		_, err := s.readFloor() // reports the missing floor file
		return err
	}
	if stray != "" {
		return fmt.Errorf("%w: it is neither a store nor empty: it holds %q; use an empty directory", lock.ErrRefused, stray)
	}
	// A new store's floor is the current time in microseconds, so revisions do not
	// repeat after the directory is emptied, provided the clock is right.
	return s.replace(floorName, encodeFloor(uint64(max(1, time.Now().UnixMicro()))), func() error { return nil })
}

// checkWritable creates and removes a file, so that Open fails rather than the
// first write.
func (s *Store) checkWritable() error {
	const name = tempPrefix + "probe"
	f, err := s.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err == nil {
		err = errors.Join(f.Close(), s.root.Remove(name))
	}
	if err != nil {
		return notApplied(fmt.Errorf("it cannot be written: %w", err))
	}
	return nil
}

// fsKind classifies file systems.
type fsKind int

const (
	local fsKind = iota
	network
	volatile
)
