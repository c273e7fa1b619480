package file

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"time"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/lock"
)

// A blocking flock cannot be canceled, so it is polled with exponential backoff and
// jitter.
const (
	minBackoff = 50 * time.Microsecond
	maxBackoff = 2 * time.Millisecond
)

// acquire takes s.sem and the flock, or fails with a definite error. The flock
// excludes other Stores, even in the same process, because each has its own open
// file. The semaphore excludes the goroutines of this Store.
func (s *Store) acquire(ctx context.Context) error {
	select {
	case s.sem <- struct{}{}:
	case <-s.closing:
		return errClosed
	case <-ctx.Done():
		return outcome.CheckContext(ctx)
	}
	err := s.flock(ctx)
	if err == nil {
		if err = s.checkLockFile(); err == nil {
			return nil
		}
		_ = unlockFile(s.lock) // err is more informative
	}
	<-s.sem
	return err
}

func (s *Store) flock(ctx context.Context) error {
	for pause := minBackoff; ; pause = min(2*pause, maxBackoff) {
		got, err := tryLockFile(s.lock)
		if err != nil {
			return fmt.Errorf("%w: flock of %s: %w", lock.ErrUnavailable, s.join(lockName), err)
		}
		if got {
			return nil
		}
		select {
		case <-time.After(pause/2 + rand.N(pause)):
		case <-s.closing:
			return errClosed
		case <-ctx.Done():
			return fmt.Errorf("waiting for the flock of %s: %w", s.join(lockName), outcome.CheckContext(ctx))
		}
	}
}

func (s *Store) release() error {
	err := unlockFile(s.lock)
	<-s.sem
	if err != nil {
		return fmt.Errorf("unlocking %s: %w", s.join(lockName), err)
	}
	return nil
}

// checkLockFile fails if the lock file was deleted or replaced, because other
// processes would not see the flock.
func (s *Store) checkLockFile() error {
	info, err := s.root.Lstat(lockName)
	switch {
	case err == nil && os.SameFile(info, s.lockID):
		return nil
	case err == nil || errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%w: %s was deleted, so it no longer excludes other processes; stop all users of the directory, create it as an empty file if it is missing, and open the store again", lock.ErrRefused, s.join(lockName))
	}
	return notApplied(err)
}

// checkDir fails if the directory is no longer at its path, because a process that
// opens the path now would use a different one.
func (s *Store) checkDir() error {
	info, err := os.Stat(s.path)
	if err == nil && os.SameFile(info, s.dirID) {
		return nil
	}
	if err == nil {
		return fmt.Errorf("%w: the directory was replaced; open it again", lock.ErrRefused)
	}
	return notApplied(err)
}
