package stall

import (
	"bytes"
	"os"
	"strconv"
	"syscall"
	"time"
	"unsafe"
)

// idleAfter is how long a thread must not have run to count as idle. Runtimes run their periodic tasks
// at least once a second.
const idleAfter = 2 * time.Second

// threads measures how long the runnable threads of a process waited for a CPU. A busy host may delay
// one thread for most of a second while the others run. That delays its goroutine, and any other that
// waits for a mutex it holds. Timers do not show this, because they run on the other threads.
//
// A wait ends when its thread runs. So the CPU time of the process, which one system call returns, tells
// whether any thread needs to be read, and whether any of the idle ones does.
type threads struct {
	id        int
	directory string // with a subdirectory for each thread (proc(5))
	known     map[string]*thread
	// The active threads were last up to date at sampled, and all threads at complete. The process had
	// then used cpu, of which the known threads do not account for others.
	sampled, complete time.Time
	cpu, others       time.Duration
	text              [64]byte
}

type thread struct {
	file        *os.File
	ran, waited time.Duration
	active      time.Time // when it was last found to have run
}

// threadsOf returns the threads of a process. Their waits so far do not count.
func threadsOf(id int) *threads {
	t := &threads{id: id, directory: "/proc/" + strconv.Itoa(id) + "/task", known: map[string]*thread{}}
	t.sample(true, func(time.Time, time.Duration) {})
	return t
}

// sample reports the longest waits that have ended since the last call, with the time after which they
// ended. Unless all is set, the waits of idle threads may be left for a later call.
func (t *threads) sample(all bool, report func(after time.Time, wait time.Duration)) {
	now, cpu := time.Now(), t.cpuTime()
	previous := t.sampled
	t.sampled = now
	if cpu > 0 && cpu == t.cpu {
		t.complete = now
		return
	}
	isActive := func(one *thread) bool { return now.Sub(one.active) < idleAfter }
	if longest := t.read(isActive); longest > 0 {
		report(previous, longest)
	}
	if cpu == 0 || t.unaccounted() != t.others {
		if !all {
			return
		}
		t.discover()
		if longest := t.read(func(one *thread) bool { return !isActive(one) }); longest > 0 {
			report(t.complete, longest)
		}
		t.others = t.unaccounted() // too much if a thread is running, which only causes another scan
	}
	t.complete, t.cpu = now, cpu
}

// cpuTime returns the CPU time of the process, or 0 if it is not available.
func (t *threads) cpuTime() time.Duration {
	const schedulerClock = 2 // CPUCLOCK_SCHED, as in clock_getcpuclockid(3)
	var ts syscall.Timespec
	_, _, _ = syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, uintptr(^t.id<<3|schedulerClock), uintptr(unsafe.Pointer(&ts)), 0)
	return time.Duration(ts.Nano())
}

// unaccounted returns the CPU time of the process that was not read from the known threads.
func (t *threads) unaccounted() time.Duration {
	rest := t.cpuTime()
	for _, one := range t.known {
		rest -= one.ran
	}
	return rest
}

// read reads the selected threads and returns their longest wait. It forgets those that have ended.
func (t *threads) read(selected func(*thread) bool) (longest time.Duration) {
	for name, one := range t.known {
		if !selected(one) {
			continue
		}
		ran, waited, ok := one.read(t.text[:])
		if !ok {
			_ = one.file.Close()
			delete(t.known, name)
			continue
		}
		if ran != one.ran {
			one.active = t.sampled
		}
		longest = max(longest, waited-one.waited)
		one.ran, one.waited = ran, waited
	}
	return longest
}

// discover adds the threads that are new, as idle ones.
func (t *threads) discover() {
	dir, err := os.Open(t.directory)
	if err != nil {
		return
	}
	names, _ := dir.Readdirnames(-1) // as many as can be read
	_ = dir.Close()
	for _, name := range names {
		if t.known[name] != nil {
			continue
		}
		// This fails if the thread has ended, or the system has no such file.
		if file, err := os.Open(t.directory + "/" + name + "/schedstat"); err == nil {
			t.known[name] = &thread{file: file}
		}
	}
}

// read returns the first two numbers of schedstat: the nanoseconds spent running, and waiting to run.
// Linux adds a wait when it is over.
func (one *thread) read(text []byte) (ran, waited time.Duration, ok bool) {
	n, _ := syscall.Pread(int(one.file.Fd()), text, 0) // ReadAt would read again to find the end
	first, rest, _ := bytes.Cut(text[:max(0, n)], []byte(" "))
	second, _, _ := bytes.Cut(rest, []byte(" "))
	running, err1 := strconv.ParseInt(string(first), 10, 64)
	waiting, err2 := strconv.ParseInt(string(second), 10, 64)
	return time.Duration(running), time.Duration(waiting), err1 == nil && err2 == nil
}

func (t *threads) count() int { return len(t.known) }

func (t *threads) close() {
	for _, one := range t.known {
		_ = one.file.Close()
	}
	clear(t.known)
}
