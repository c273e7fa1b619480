package faketime

import (
	"bytes"
	"context"
	"debug/elf"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// libraryVariable names the thread-safe libfaketime if it is in none of the libraryPlaces.
const libraryVariable = "LOCKPROOF_LIBFAKETIME"

// libraryPlaces are where Debian, Red Hat, Arch and `make install` put libfaketime.
var libraryPlaces = []string{
	"/usr/lib/*-linux-*/faketime/libfaketimeMT.so.1", "/usr/lib*/*faketime/libfaketimeMT.so.1",
	"/usr/local/lib/faketime/libfaketimeMT.so.1",
}

var errNotLinux = Unsupportedf("the wall clock of a process can be set only on Linux")

// library is a libfaketime that works on this host.
type library struct {
	path  string
	image []byte // the result of patch
}

var installed = sync.OnceValues(findLibrary)

// Library returns the path of libfaketime, once it has seen it offset the clock of a process. The error
// names the remedy, and wraps errors.ErrUnsupported.
func Library() (path string, err error) {
	l, err := installed()
	return l.path, err
}

func findLibrary() (library, error) {
	if runtime.GOOS != "linux" {
		return library{}, errNotLinux
	}
	paths := []string{os.Getenv(libraryVariable)}
	if paths[0] == "" {
		paths = nil
		for _, pattern := range libraryPlaces {
			found, _ := filepath.Glob(pattern) // the patterns are well-formed
			paths = append(paths, found...)
		}
	}
	err := Unsupportedf("install libfaketime (Debian: apt install libfaketime), or set %s to libfaketimeMT.so.1", libraryVariable)
	for _, path := range paths { // some may be for another architecture
		image, loadErr := load(path)
		if loadErr == nil {
			return library{path, image}, nil
		}
		err = Unsupportedf("libfaketime at %s does not work: %v", path, loadErr)
	}
	return library{}, err
}

// load reads, patches and tries a library.
func load(path string) ([]byte, error) {
	image, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if err := patch(image); err != nil {
		return nil, err
	}
	return image, try(image)
}

// tryTimeout bounds a run of date(1) on an overloaded host.
const tryTimeout = time.Minute

// try checks that date(1) shows the offset.
func try(image []byte) (err error) {
	c, err := newClock(image)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	if err := c.Set(TrialOffset); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), tryTimeout)
	defer cancel()
	date, err := exec.LookPath("date")
	if err != nil {
		date = "/bin/date"
	}
	cmd := exec.CommandContext(ctx, date, "+%s")
	cmd.Env = append(os.Environ(), c.Env()...)
	from := time.Now().Truncate(time.Second)
	output, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("date: %w: %s", err, bytes.TrimSpace(output))
	}
	seconds, err := strconv.ParseInt(strings.TrimSpace(string(output)), 10, 64)
	if err != nil || !Shows(time.Unix(seconds, 0), TrialOffset, from, time.Now()) {
		return fmt.Errorf("date ignored the offset, and printed %q", bytes.TrimSpace(output))
	}
	return nil
}

// hidden are the functions that libfaketime must leave to the C library. It wraps them to change the
// rate of time, which this package does not do, and the wrappers distort a program even at offset 0.
var hidden = []string{
	// These take a deadline on the monotonic clock for one on the wall clock. With version 0.9.10,
	// time.sleep of Python 3.11 fails with EINVAL.
	"clock_nanosleep", "timer_settime", "timerfd_settime",
	// A signal handler that interrupts one of these reads the host's time.
	"nanosleep", "usleep", "sleep", "poll", "ppoll", "select", "pselect", "epoll_wait", "epoll_pwait",
}

// The layout of Elf64_Sym.
const (
	symbolValueOffset = 8
	symbolValueSize   = 8
)

// patch makes two changes to a private copy of libfaketime, which has no settings for them.
//
// It hides functions: the dynamic linker skips a symbol whose value is 0.
//
// It also makes the name of the library's semaphore invalid. Versions without FAKETIME_DISABLE_SHM then
// do without shared memory, instead of leaving two files in /dev/shm for every process that is killed.
func patch(image []byte) error {
	f, err := elf.NewFile(bytes.NewReader(image))
	if err != nil {
		return err
	}
	symbols, err := f.DynamicSymbols()
	if err != nil {
		return err
	}
	table := f.SectionByType(elf.SHT_DYNSYM)
	if f.Class != elf.ELFCLASS64 || table.Offset+table.FileSize > uint64(len(image)) {
		return errors.New("not a 64-bit library")
	}
	for i, s := range symbols {
		if slices.Contains(hidden, s.Name) {
			entry := image[table.Offset:][(i+1)*elf.Sym64Size:] // DynamicSymbols omits the null symbol
			clear(entry[symbolValueOffset:][:symbolValueSize])
		}
	}
	copy(image, bytes.ReplaceAll(image, []byte("/faketime_sem_"), []byte("/faketime/sem_")))
	return nil
}
