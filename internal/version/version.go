// Package version names the version of Lockproof that is part of the running program.
// That program is one of the commands, or a user's test that imports package locktest.
package version

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"runtime/debug"
	"slices"
	"sync"
)

const (
	module = "github.com/lockproof/lockproof"
	// devel is what the go command calls a module whose version it does not know.
	devel = "(devel)"
)

// Release is the version of a program whose build does not record one, such as a released program.
// Only the linker sets it; see .goreleaser.yaml.
var Release string

// Current returns a name that two programs share only if they have the same source of Lockproof, such as "v0.1.0".
// If the version does not pin the source, as in a clone with changes, the name ends in a checksum
// of the executable: "(devel) build 5c0ffee1". It is "" if that is needed and cannot be read.
func Current() string { return current() }

var current = sync.OnceValue(func() string {
	name, pinned := own()
	if pinned {
		return name
	}
	sum, err := checksum()
	if err != nil {
		return ""
	}
	return fmt.Sprintf("%s build %08x", name, sum)
})

// Pinned reports whether the version says which source was built. It does for a downloaded module,
// a release and an unmodified commit.
func Pinned() bool {
	_, pinned := own()
	return pinned
}

func own() (name string, pinned bool) {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return devel, false
	}
	return of(info, Release)
}

// of returns the version of Lockproof in a build, and whether all builds of that version have the same source.
func of(info *debug.BuildInfo, release string) (name string, pinned bool) {
	if i := slices.IndexFunc(info.Deps, func(m *debug.Module) bool { return m.Path == module }); i >= 0 {
		m := cmp.Or(info.Deps[i].Replace, info.Deps[i])
		return cmp.Or(m.Version, devel), m.Sum != ""
	}
	if info.Main.Path != module {
		return devel, false
	}
	// The go command derives the version from the commit, if it knows that.
	name = cmp.Or(release, info.Main.Version, devel)
	modified := slices.Contains(info.Settings, debug.BuildSetting{Key: "vcs.modified", Value: "true"})
	return name, name != devel && !modified
}

// checksum returns a checksum of the executable. Every run of a development build pays for it,
// and it only has to tell builds apart, so it is not a cryptographic hash.
func checksum() (uint32, error) {
	path, err := os.Executable()
	if err != nil {
		return 0, err
	}
	f, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	h := crc32.NewIEEE()
	_, err = io.Copy(h, f)
	return h.Sum32(), err
}
