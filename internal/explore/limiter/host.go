package limiter

// This file reads the state of a Linux host; see proc(5) and cgroups(7). Any file may be missing, because
// its process has ended, or because the system has no such file.

import (
	"io/fs"
	"math"
	"os"
	"path"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/internal/live/child"
)

// A reading is the state of our processes, which are this process and its descendants.
type reading struct {
	// cpu is the CPU time that our processes have used so far, including those that have ended.
	cpu time.Duration
	// work counts the processes and threads that were read.
	work int
	// runnable counts the threads of the descendants that are running or waiting for a CPU. Those of this
	// process do not count. On a busy host its timers keep a few of them waiting, however few probes run.
	runnable int
	// memory is how many bytes our processes use, and available is how many more they can get.
	memory, available float64
}

// A host is the source of readings.
type host struct {
	// root is the root of the file system.
	root fs.FS
	// processes returns the IDs of our processes. That of this process comes first.
	processes func() []int
	// used has the CPU time of each process at the last reading.
	used map[int]time.Duration
}

func thisHost() *host {
	return &host{root: os.DirFS("/"), processes: child.OwnTree}
}

// visible reports whether the host can be read.
func (h *host) visible() bool { return len(h.stat("proc/self")) > 0 }

// cpus returns how many CPUs our processes can use. GOMAXPROCS follows the quota of a container too, but
// is a whole number, and at least 2.
func (h *host) cpus() float64 {
	cpus := float64(runtime.GOMAXPROCS(0))
	for _, dir := range h.cgroups("cpu") {
		version1 := h.text(dir+"/cpu.cfs_quota_us") + " " + h.text(dir+"/cpu.cfs_period_us")
		words := strings.Fields(h.text(dir+"/cpu.max") + " " + version1)
		// Without a quota, the first word is "max" or -1.
		if len(words) == 2 && number(words[0]) > 0 && number(words[1]) > 0 {
			cpus = min(cpus, number(words[0])/number(words[1]))
		}
	}
	return cpus
}

// These are indexes in the result of host.stat.
const (
	stateField   = 0
	timeField    = 11 // the first of utime, stime, cutime and cstime
	threadsField = 17
)

// tick is the unit of the times in a file named stat. It is USER_HZ, and does not depend on the kernel's HZ.
const tick = 10 * time.Millisecond

// maxThreads is how many threads of a process are read. Reading hundreds of threads several times a second
// would take a large share of a CPU.
const maxThreads = 32

// read takes a reading.
func (h *host) read() reading {
	r := reading{available: h.available()}
	used := map[int]time.Duration{}
	for i, pid := range h.processes() {
		dir := "proc/" + strconv.Itoa(pid)
		stat := h.stat(dir)
		if len(stat) == 0 {
			continue
		}
		for _, ticks := range stat[timeField : timeField+4] {
			used[pid] += time.Duration(number(ticks)) * tick
		}
		r.cpu += used[pid]
		r.work++
		switch {
		case i == 0: // this process
		case stat[threadsField] != "1" && used[pid] != h.used[pid]:
			h.readThreads(dir, &r)
		case stat[stateField] == "R": // the first thread stands for a process that has hardly run
			r.runnable++
		}
		// Count the resident pages without the shared ones, which would count once for each process.
		pages := strings.Fields(h.text(dir + "/statm"))
		if len(pages) > 2 {
			r.memory += (number(pages[1]) - number(pages[2])) * float64(os.Getpagesize())
		}
	}
	h.used = used
	return r
}

// readThreads adds the threads of the process in dir to r.
func (h *host) readThreads(dir string, r *reading) {
	threads, _ := fs.ReadDir(h.root, dir+"/task")
	for _, thread := range threads[:min(len(threads), maxThreads)] {
		stat := h.stat(dir + "/task/" + thread.Name())
		r.work++
		if len(stat) > 0 && stat[stateField] == "R" {
			r.runnable++
		}
	}
}

// available returns how many more bytes of memory our processes can get, from the host and within the
// limits of their cgroups.
func (h *host) available() float64 {
	available := math.Inf(1)
	kB, ok := lookUp(h.text("proc/meminfo"), "MemAvailable:")
	if ok {
		available = kB * 1024
	}
	versions := []struct{ limit, usage, reclaimable string }{
		{"memory.limit_in_bytes", "memory.usage_in_bytes", "total_inactive_file"},
		{"memory.max", "memory.current", "inactive_file"},
	}
	for _, dir := range h.cgroups("memory") {
		for _, names := range versions {
			limit := number(h.text(dir + "/" + names.limit)) // 0 for "max"
			if limit > 0 {
				// The usage includes cached files, which the kernel drops when it needs the memory.
				reclaimable, _ := lookUp(h.text(dir+"/memory.stat"), names.reclaimable)
				available = min(available, limit-number(h.text(dir+"/"+names.usage))+reclaimable)
			}
		}
	}
	return available
}

// cgroups returns the directories of the cgroups whose limits for a controller apply to this process:
// its own cgroup, and the ancestors of that. In a container, only the topmost directory may exist, and is
// then that of the container's cgroup.
func (h *host) cgroups(controller string) (dirs []string) {
	for line := range strings.Lines(h.text("proc/self/cgroup")) {
		// A line is ID:CONTROLLERS:PATH. Version 2 has one line for all controllers, which names none.
		parts := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(parts) < 3 {
			continue
		}
		mount := "sys/fs/cgroup"
		if slices.Contains(strings.Split(parts[1], ","), controller) {
			mount += "/" + controller
		} else if parts[1] != "" {
			continue
		}
		for dir := path.Clean("/" + parts[2]); dir != "/"; dir = path.Dir(dir) {
			dirs = append(dirs, mount+dir)
		}
		dirs = append(dirs, mount)
	}
	return dirs
}

// stat returns the fields that follow the command's name in the file stat of a process or a thread. It
// returns nil if the file cannot be read.
func (h *host) stat(dir string) []string {
	text := h.text(dir + "/stat")
	fields := strings.Fields(text[strings.LastIndexByte(text, ')')+1:])
	if len(fields) <= threadsField {
		return nil
	}
	return fields
}

// text returns the contents of a file, or "" if it cannot be read.
func (h *host) text(name string) string {
	data, _ := fs.ReadFile(h.root, name)
	return string(data)
}

// lookUp returns the number that follows the word key in text.
func lookUp(text, key string) (value float64, ok bool) {
	words := strings.Fields(text)
	i := slices.Index(words, key)
	if i < 0 || i+1 == len(words) {
		return 0, false
	}
	return number(words[i+1]), true
}

// number returns the number in text, or 0 if there is none.
func number(text string) float64 {
	n, _ := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	return float64(n)
}
