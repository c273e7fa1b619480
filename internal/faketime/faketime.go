// Package faketime offsets the wall clock of an unmodified program, on Linux. The monotonic clock
// and the timers that use it are not affected. Begin with [Clock].
//
// A program that reads the time through the C library gets it from libfaketime, by LD_PRELOAD. A Go
// program does not use the C library, and needs the patch of package time that [BuildGo] applies.
// Any other program ignores the offset silently, so callers must verify it, by asking the program for
// its time or with [Clock.Reaches].
package faketime

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/lockproof/lockproof/internal/tempdir"
)

// The files of a Clock.
const (
	libraryFile = "libfaketime.so"
	textFile    = "offset.txt" // libfaketime reads it whenever the program reads the wall clock
	binaryFile  = "offset.bin" // an int64 of nanoseconds, which Go programs map
)

// TrialOffset is an offset for verifying a clock: no delay or time zone can be mistaken for it.
const TrialOffset = 72 * time.Hour

// unsupported is an errors.ErrUnsupported with its own text.
type unsupported string

func (u unsupported) Error() string { return string(u) }
func (unsupported) Unwrap() error   { return errors.ErrUnsupported }

// Unsupportedf returns an error with the given reason that wraps errors.ErrUnsupported.
func Unsupportedf(format string, args ...any) error {
	return unsupported(fmt.Sprintf(format, args...))
}

// Clock is the wall clock of the processes that are started with its Env. It is not safe for
// concurrent use.
type Clock struct {
	dir *tempdir.Dir
	// path is that of dir without symbolic links, as /proc shows it.
	path    string
	preload bool
	shared  sharedInt
}

// New returns a clock with offset 0. Without libfaketime, it reaches only Go programs. The caller must
// call Close.
func New() (*Clock, error) {
	library, _ := installed() // Reaches reports the error
	return newClock(library.image)
}

func newClock(library []byte) (*Clock, error) {
	dir, err := tempdir.New("clock")
	if err != nil {
		return nil, err
	}
	c := &Clock{dir: dir, preload: library != nil}
	if err := c.create(library); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// create writes the clock's files. All users can read them, because a server may drop privileges.
func (c *Clock) create(library []byte) (err error) {
	if c.path, err = filepath.EvalSymlinks(c.dir.Path()); err != nil {
		return err
	}
	if c.path, err = filepath.Abs(c.path); err != nil {
		return err
	}
	if err := os.Chmod(c.path, 0o755); err != nil {
		return err
	}
	if err := c.write(libraryFile, library); err != nil {
		return err
	}
	if err := c.write(binaryFile, make([]byte, sharedSize)); err != nil {
		return err
	}
	if c.shared, err = mapInt(c.file(binaryFile)); err != nil {
		return err
	}
	return c.Set(0)
}

func (c *Clock) file(name string) string { return filepath.Join(c.path, name) }

// write replaces a file atomically.
func (c *Clock) write(name string, data []byte) error {
	next := c.file(name + ".next")
	if err := os.WriteFile(next, data, 0o600); err != nil {
		return err
	}
	if err := os.Chmod(next, 0o644); err != nil { // whatever the umask
		return err
	}
	return os.Rename(next, c.file(name))
}

// Env returns the variables to add to the environment of a program. The libraries in preload are
// loaded after libfaketime.
func (c *Clock) Env(preload ...string) []string {
	env := []string{goVariable + "=" + c.file(binaryFile)}
	if !c.preload {
		return env
	}
	libraries := append([]string{c.file(libraryFile), os.Getenv("LD_PRELOAD")}, preload...)
	return append(env,
		"LD_PRELOAD="+strings.TrimSpace(strings.Join(libraries, " ")),
		"FAKETIME_TIMESTAMP_FILE="+c.file(textFile),
		"FAKETIME_NO_CACHE=1", // or Set would take effect up to 10 s late
		"FAKETIME_DONT_FAKE_MONOTONIC=1",
		"FAKETIME_FORCE_MONOTONIC_FIX=0", // or timed waits in the JVM return at once, and it spins
		"FAKETIME_DISABLE_SHM=1",
		"NO_FAKE_STAT=1", "FAKE_UTIME=0", // the file system has its own clock
	)
}

// Set sets the offset from the host's wall clock. Every reading that begins after Set returns has it.
func (c *Clock) Set(offset time.Duration) error {
	// Seconds without a decimal point, which would depend on the program's locale.
	if err := c.write(textFile, fmt.Appendf(nil, "%+de-9\n", int64(offset))); err != nil {
		return fmt.Errorf("set the wall clock: %w", err)
	}
	c.shared.store(int64(offset))
	return nil
}

// Close removes the clock's files. Its programs should have exited.
func (c *Clock) Close() error { return errors.Join(c.shared.close(), c.dir.Remove()) }

// tolerance allows for a program that reports its time in milliseconds.
const tolerance = 2 * time.Millisecond

// Shows reports whether reading, which a program took between the host's times from and to, has the
// given offset.
func Shows(reading time.Time, offset time.Duration, from, to time.Time) bool {
	host := reading.Add(-offset)
	return host.After(from.Add(-tolerance)) && host.Before(to.Add(tolerance))
}
