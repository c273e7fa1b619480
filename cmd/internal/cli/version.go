package cli

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"

	"github.com/lockproof/lockproof/internal/safefile"
	"github.com/lockproof/lockproof/internal/version"
)

// MaxProgramSize bounds a program that is read or hashed, in bytes. It is several times
// the size of a Go program that links every SDK.
const MaxProgramSize = 1 << 30

// VersionFlag returns the linker's flag that gives a program its version.
func VersionFlag(name string) string {
	return "-X=github.com/lockproof/lockproof/internal/version.Release=" + name
}

// Downloaded returns the module from which this program was built, if the go command has downloaded it,
// as "go install" with a version does. Otherwise it returns the zero Module.
func Downloaded() debug.Module {
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Sum != "" {
		return info.Main
	}
	return debug.Module{}
}

// Version returns the module version, commit and Go version from the build information.
func Version() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "unknown version " + runtime.Version()
	}
	return versionOf(info)
}

func versionOf(info *debug.BuildInfo) string {
	name := cmp.Or(version.Release, info.Main.Version, "(devel)")
	settings := map[string]string{}
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	if commit := settings["vcs.revision"]; commit != "" {
		name += " commit " + commit
		if settings["vcs.modified"] == "true" {
			name += " (modified)"
		}
	}
	return name + " " + info.GoVersion
}

// Source names the source of this program: the part of [Version] that does not depend on the compiler,
// and [CloneDir].
func Source() string {
	words := strings.Fields(Version())
	source := strings.Join(words[:len(words)-1], " ")
	if strings.HasPrefix(source, "v") { // a pseudo-version includes the commit
		source = words[0]
	}
	if dir := CloneDir(); dir != "" {
		source += " of " + dir
	}
	return source
}

// CloneDir returns the clone in which this program was built. It is "" if the version pins the source,
// or if the build did not record paths.
func CloneDir() string {
	if version.Pinned() {
		return ""
	}
	return SourceDir()
}

// SourceDir returns the root of the source from which this program was built, which may have changed or gone since.
// It is "" for a release and a downloaded module, and if the build did not record paths.
func SourceDir() string {
	_, file, _, _ := runtime.Caller(0)
	if version.Release != "" || Downloaded().Sum != "" || !filepath.IsAbs(file) {
		return ""
	}
	return filepath.Join(filepath.Dir(file), "..", "..", "..")
}

// IsRelease reports whether a result of [Source] is the tag of a release.
func IsRelease(source string) bool {
	return regexp.MustCompile(`^v[\d.]+(-[a-z]+[\d.]*)?$`).MatchString(source)
}

// Identity identifies this program by its contents.
type Identity struct {
	// Binary is the SHA-256 of the executable, in hex.
	Binary string
	// Source is equal for programs built from the same source, on any platform. It is
	// Version, followed by the start of Binary unless Version pins the source.
	Source string
}

// Identify returns the identity of this program. It fails if the executable is unreadable.
func Identify() (Identity, error) { return identify() }

var identify = sync.OnceValues(func() (id Identity, err error) {
	self, err := os.Executable()
	if err == nil {
		id.Binary, err = safefile.Digest(self, MaxProgramSize)
	}
	if err != nil {
		return id, fmt.Errorf("identify this program: %w", err)
	}
	id.Source = Version()
	if !version.Pinned() {
		id.Source += fmt.Sprintf(" sha256:%.16s", id.Binary)
	}
	return id, nil
})
