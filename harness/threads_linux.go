package harness

import (
	"bytes"
	"os"
	"strconv"
	"time"
)

// threads measures how long the runnable threads of a process waited for a CPU. A busy host may delay
// one thread for most of a second while the others run. That delays its goroutine, and any other that
// waits for a mutex it holds. Timers do not show this, because they run on the other threads.
type threads struct {
	directory string // with a subdirectory for each thread (proc(5))
	known     map[string]*thread
	primed    bool
	text      [64]byte
}

type thread struct {
	file   *os.File
	waited time.Duration
	seen   bool
}

// threadsOf returns the threads of a process, or of this one if id is 0.
func threadsOf(id int) *threads {
	if id == 0 {
		return &threads{directory: "/proc/self/task"}
	}
	return &threads{directory: "/proc/" + strconv.Itoa(id) + "/task"}
}

// waited returns the longest wait of a thread that ended since the last call, or 0 if that is not
// available.
func (t *threads) waited() (longest time.Duration) {
	dir, err := os.Open(t.directory)
	if err != nil {
		return 0
	}
	names, _ := dir.Readdirnames(-1) // as many as can be read
	_ = dir.Close()
	if t.known == nil {
		t.known = map[string]*thread{}
	}
	for _, name := range names {
		one, isNew := t.thread(name)
		if one == nil {
			continue
		}
		one.seen = true
		waited, ok := one.read(t.text[:])
		if ok && (t.primed || !isNew) {
			longest = max(longest, waited-one.waited)
		}
		if ok {
			one.waited = waited
		}
	}
	t.primed = true
	for name, one := range t.known {
		if !one.seen {
			_ = one.file.Close()
			delete(t.known, name)
		}
		one.seen = false
	}
	return longest
}

func (t *threads) thread(name string) (one *thread, isNew bool) {
	if known := t.known[name]; known != nil {
		return known, false
	}
	file, err := os.Open(t.directory + "/" + name + "/schedstat")
	if err != nil {
		return nil, false // it has ended, or the system has no such file
	}
	one = &thread{file: file}
	t.known[name] = one
	return one, true
}

// read returns the second number of schedstat: the nanoseconds spent waiting to run. Linux adds a
// wait when it is over.
func (one *thread) read(text []byte) (waited time.Duration, ok bool) {
	n, _ := one.file.ReadAt(text, 0)
	fields := bytes.Fields(text[:n])
	if len(fields) < 2 {
		return 0, false
	}
	ns, err := strconv.ParseInt(string(fields[1]), 10, 64)
	return time.Duration(ns), err == nil
}

func (t *threads) close() {
	for _, one := range t.known {
		_ = one.file.Close()
	}
	t.known = nil
}
