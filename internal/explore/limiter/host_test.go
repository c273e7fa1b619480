package limiter

import (
	"fmt"
	"math"
	"os"
	"runtime"
	"testing"
	"testing/fstest"
	"time"
)

// files is the contents of a host's files, by their names.
type files map[string]string

func (f files) host(pids ...int) *host {
	root := fstest.MapFS{}
	for name, text := range f {
		root[name] = &fstest.MapFile{Data: []byte(text + "\n")}
	}
	return &host{root: root, processes: func() []int { return pids }}
}

// statLine returns a file stat in which each of the four CPU times is the given number of ticks.
func statLine(state string, ticks, threads int) string {
	return fmt.Sprintf("7 (a) R (b) %s 1 7 7 0 -1 4194304 90 0 0 0 %d %[2]d %[2]d %[2]d 20 0 %d 0 55 8192 300", state, ticks, threads)
}

func TestReadAddsUpOurProcesses(t *testing.T) {
	h := files{
		"proc/7/stat":         statLine("S", 10, 2),
		"proc/7/statm":        "900 30 10 1 0 50 0",
		"proc/7/task/7/stat":  statLine("R", 0, 2),
		"proc/7/task/70/stat": statLine("R", 0, 2),
		"proc/8/stat":         statLine("S", 5, 2),
		"proc/8/statm":        "900 15 10 1 0 50 0",
		"proc/8/task/8/stat":  statLine("S", 0, 2),
		"proc/8/task/80/stat": statLine("R", 0, 2),
		"proc/9/stat":         statLine("R", 1000, 1), // is not ours
		"proc/9/task/9/stat":  statLine("R", 1000, 1),
	}.host(7, 8, 10)
	want := reading{cpu: 600 * time.Millisecond, work: 4, runnable: 1, memory: float64(25 * os.Getpagesize()), available: math.Inf(1)}
	if got := h.read(); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := h.read(); got.work != 2 {
		t.Errorf("the threads of a process that has not run were read again: %+v", got)
	}
	if h.visible() {
		t.Error("the host is visible without /proc/self")
	}
}

func TestLimitsOfAContainer(t *testing.T) {
	const root = "sys/fs/cgroup/"
	all := float64(runtime.GOMAXPROCS(0))
	for name, c := range map[string]struct {
		files           files
		cpus, available float64
	}{
		"no cgroups": {files{}, all, 8192},
		"version 2 without limits": {files{
			"proc/self/cgroup": "0::/", root + "cpu.max": "max 100000", root + "memory.max": "max", root + "memory.current": "500",
		}, all, 8192},
		"version 2, limits of an ancestor": {files{
			"proc/self/cgroup":          "0::/pod/job",
			root + "pod/job/cpu.max":    "max 100000",
			root + "pod/cpu.max":        "50000 100000",
			root + "pod/memory.max":     "4000",
			root + "pod/memory.current": "3000",
			root + "pod/memory.stat":    "anon 2500\ninactive_file 200",
		}, 0.5, 1200},
		"version 1 without limits": {files{
			"proc/self/cgroup":                    "4:memory:/\n1:cpu,cpuacct:/\n0::/",
			root + "cpu/cpu.cfs_quota_us":         "-1",
			root + "cpu/cpu.cfs_period_us":        "100000",
			root + "memory/memory.limit_in_bytes": "9223372036854771712",
		}, all, 8192},
		"version 1, only the container's cgroup is mounted": {files{
			"proc/self/cgroup":                    "4:memory:/docker/1f\n1:cpu,cpuacct:/docker/1f",
			root + "cpu/cpu.cfs_quota_us":         "25000",
			root + "cpu/cpu.cfs_period_us":        "100000",
			root + "memory/memory.limit_in_bytes": "4000",
			root + "memory/memory.usage_in_bytes": "3000",
			root + "memory/memory.stat":           "inactive_file 1\ntotal_inactive_file 200",
		}, 0.25, 1200},
	} {
		c.files["proc/meminfo"] = "MemTotal: 64 kB\nMemAvailable: 8 kB"
		h := c.files.host()
		if h.cpus() != c.cpus || h.available() != c.available {
			t.Errorf("%s: %v CPUs and %v bytes, want %v and %v", name, h.cpus(), h.available(), c.cpus, c.available)
		}
	}
}

func TestThisHost(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has these files")
	}
	h := thisHost()
	r := h.read()
	if !h.visible() || r.work == 0 || r.memory <= 0 || math.IsInf(r.available, 1) {
		t.Errorf("visible: %t; %+v", h.visible(), r)
	}
}

func FuzzHost(f *testing.F) {
	f.Add(statLine("R", 1, 1))
	f.Add("0::/a\nMemAvailable:")
	f.Fuzz(func(t *testing.T, text string) {
		all := files{}
		for _, name := range []string{"proc/self/cgroup", "proc/meminfo", "proc/7/stat", "proc/7/statm", "sys/fs/cgroup/cpu.max"} {
			all[name] = text
		}
		h := all.host(7)
		h.read()
		if h.cpus() <= 0 {
			t.Errorf("%v CPUs", h.cpus())
		}
	})
}
