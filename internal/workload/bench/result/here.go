package result

// This file records where and when a result was measured: the machine, the date, and the commit of
// Lockproof.

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"time"
)

// New returns an empty result stamped with the current commit, time and machine.
func New(kind Kind) *Result {
	host := Machine{OS: runtime.GOOS, Arch: runtime.GOARCH, CPU: cpuModel(), Cores: runtime.NumCPU(), Go: runtime.Version()}
	return &Result{
		Schema:  Schema,
		Kind:    kind,
		Commit:  commit(),
		Date:    time.Now().UTC().Truncate(time.Second),
		Machine: host,
	}
}

// cpuModel returns the CPU's model name on Linux, and "" elsewhere.
func cpuModel() string {
	info, _ := os.ReadFile("/proc/cpuinfo") // other systems lack the file, and info is then empty
	for line := range strings.Lines(string(info)) {
		if key, value, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(key) == "model name" {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// commit returns the git commit from which this program was built, followed by "+dirty" if the
// source had uncommitted changes. Of a downloaded module it returns the version. It returns "" if the commit is unknown.
func commit() string {
	var revision, dirty string
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			switch {
			case s.Key == "vcs.revision":
				revision = s.Value
			case s.Key == "vcs.modified" && s.Value == "true":
				dirty = "+dirty"
			}
		}
	}
	if revision != "" {
		return revision + dirty
	}

	_, source, _, ok := runtime.Caller(0)
	if _, below, downloaded := strings.Cut(source, "github.com/lockproof/lockproof@"); downloaded {
		version, _, _ := strings.Cut(below, "/")
		return version
	}

	// "go run" does not record the commit in the binary, so ask git about the directory of this
	// source file. A build with -trimpath has no absolute path, and so no directory to ask about.
	if !ok || !filepath.IsAbs(source) {
		return ""
	}
	git := func(args ...string) string {
		out, err := exec.Command("git", append([]string{"-C", filepath.Dir(source)}, args...)...).Output()
		if err != nil {
			return ""
		}
		return strings.TrimSpace(string(out))
	}
	revision = git("rev-parse", "HEAD")
	if revision != "" && git("status", "--porcelain", "--untracked-files=no") != "" {
		dirty = "+dirty"
	}
	return revision + dirty
}

// String describes the machine in one line.
func (m Machine) String() string {
	cpu := cmp.Or(m.CPU, "unknown CPU")
	return fmt.Sprintf("%s/%s, %s, %d cores, %s", m.OS, m.Arch, cpu, m.Cores, m.Go)
}
