package version

import (
	"regexp"
	"runtime/debug"
	"testing"
)

func TestOf(t *testing.T) {
	command := func(version, modified string) debug.BuildInfo {
		info := debug.BuildInfo{Main: debug.Module{Path: module, Version: version}}
		if modified != "" {
			info.Settings = []debug.BuildSetting{{Key: "vcs.modified", Value: modified}}
		}
		return info
	}
	// The version and the commit of the user's own module say nothing about ours.
	user := func(deps ...*debug.Module) debug.BuildInfo {
		info := command("v7.0.0", "false")
		info.Main.Path, info.Deps = "example.com/mylock", deps
		return info
	}
	for _, c := range []struct {
		what          string
		info          debug.BuildInfo
		release, name string
		pinned        bool
	}{
		{"installed", command("v0.1.0", ""), "", "v0.1.0", true},
		{"a release", command(devel, ""), "v0.1.0", "v0.1.0", true},
		{"a clone", command("v0.0.0-20270109000000-489d9fa00000", "false"), "", "v0.0.0-20270109000000-489d9fa00000", true},
		{"a clone with changes", command("v0.1.0+dirty", "true"), "", "v0.1.0+dirty", false},
		{"a release with changes", command(devel, "true"), "v0.1.0", "v0.1.0", false},
		{"without git", command(devel, ""), "", devel, false},
		{"required", user(&debug.Module{Path: module, Version: "v0.1.0", Sum: "h1:x"}), "", "v0.1.0", true},
		{"vendored", user(&debug.Module{Path: module, Version: "v0.1.0"}), "", "v0.1.0", false},
		{"replaced", user(&debug.Module{Path: module, Version: "v0.1.0", Replace: &debug.Module{Path: "../lockproof"}}), "", devel, false},
		{"not listed", user(), "", devel, false},
	} {
		if name, pinned := of(&c.info, c.release); name != c.name || pinned != c.pinned {
			t.Errorf("%s: %q, pinned %v; want %q, %v", c.what, name, pinned, c.name, c.pinned)
		}
	}
}

// The go command does not record a commit in a test.
func TestDevelopmentBuildHasChecksum(t *testing.T) {
	if name := Current(); !regexp.MustCompile(`^\(devel\) build [0-9a-f]{8}$`).MatchString(name) {
		t.Errorf("Current() = %q", name)
	}
}
