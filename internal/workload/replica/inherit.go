package replica

// This file decides which environment variables a command inherits from this process. The command
// gets what its interpreter or toolchain needs in order to start, and little else, because other
// variables may hold the addresses and credentials of the user's own servers.

import (
	"cmp"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// inheritedPatterns has the names of the variables that a command inherits, as patterns for
// path.Match. The keys of the map that toolDirs returns are inherited as well.
var inheritedPatterns = []string{
	"PATH", "PWD", "SHELL", "USER", "LOGNAME", "LANG", "LANGUAGE", "LC_*", "TZ", "TZDIR", "TMPDIR", "TMP", "TEMP",
	"LD_LIBRARY_PATH", "DYLD_*_PATH", "SSL_CERT_FILE", "SSL_CERT_DIR",
	"PYTHON*", "VIRTUAL_ENV", "PYENV_VERSION", "WORKON_HOME", "UV_PROJECT_ENVIRONMENT", "POETRY_VIRTUALENVS_*",
	"CONDA_PREFIX", "CONDA_EXE", "CONDA_ENVS_PATH", "MAMBA_ROOT_PREFIX",
	"NODE_PATH", "NODE_OPTIONS", "GEM_HOME", "RUBYLIB", "RBENV_VERSION", "BUNDLE_GEMFILE", "BUNDLE_PATH",
	"JAVA_HOME", "CLASSPATH", "DOTNET_ROOT", "PERL5LIB", "ASDF_DIR", "ASDF_*_VERSION", "RUSTUP_TOOLCHAIN", "CARGO_TARGET_DIR",
	"GOROOT", "GOMODCACHE", "GOFLAGS", "GOWORK", "GOTOOLCHAIN", "GOPROXY", "GOPRIVATE", "CGO_ENABLED",
}

// toolDirs returns the directories in which tools such as pyenv, nvm and Go keep their interpreters,
// packages and caches by default. The home parameter is the user's real home directory. Each key
// of the result is the environment variable that tells a tool where such a directory is. The value
// is "" if the variable should get no default.
//
// A command needs these variables because its HOME is an empty directory, in which the tools would
// find nothing.
func toolDirs(home string) map[string]string {
	in := filepath.Join
	// UserCacheDir and UserConfigDir fail if there is no home directory. Their errors can be
	// ignored, because inheritedVariables then uses none of the default directories.
	cache, _ := os.UserCacheDir()
	config, _ := os.UserConfigDir()
	xdg := func(name, otherwise string) string {
		return cmp.Or(os.Getenv("XDG_"+name+"_HOME"), in(home, otherwise))
	}
	data := xdg("DATA", ".local/share")
	dirs := map[string]string{
		"PYENV_ROOT":            in(home, ".pyenv"),
		"PYTHONUSERBASE":        cmp.Or(lastMatch(in(home, "Library/Python/*")), in(home, ".local")),
		"UV_CACHE_DIR":          in(xdg("CACHE", ".cache"), "uv"),
		"UV_PYTHON_INSTALL_DIR": in(data, "uv/python"),
		"POETRY_CACHE_DIR":      in(cache, "pypoetry"),
		"NVM_DIR":               in(home, ".nvm"),
		"VOLTA_HOME":            in(home, ".volta"),
		"npm_config_cache":      in(home, ".npm"),
		"COREPACK_HOME":         in(xdg("CACHE", ".cache"), "node/corepack"),
		"RBENV_ROOT":            in(home, ".rbenv"),
		"GEM_PATH":              "",
		"CARGO_HOME":            in(home, ".cargo"),
		"RUSTUP_HOME":           in(home, ".rustup"),
		"GOPATH":                in(home, "go"),
		"GOCACHE":               in(cache, "go-build"),
		"GOENV":                 in(config, "go/env"),
		"ASDF_DATA_DIR":         in(home, ".asdf"),
		"MISE_DATA_DIR":         in(data, "mise"),
		"MISE_CONFIG_DIR":       in(xdg("CONFIG", ".config"), "mise"),
		"MISE_STATE_DIR":        in(xdg("STATE", ".local/state"), "mise"),
	}
	// Give GOPATH and GOCACHE no default if the user has set them with "go env -w", because an
	// environment variable would override that setting. Most users have no file of such settings,
	// so an error in reading it is ignored.
	settings, _ := os.ReadFile(cmp.Or(os.Getenv("GOENV"), dirs["GOENV"]))
	for line := range strings.Lines(string(settings)) {
		if name, _, _ := strings.Cut(line, "="); name == "GOPATH" || name == "GOCACHE" {
			dirs[name] = ""
		}
	}
	if gems := cmp.Or(lastMatch(in(home, ".gem/ruby/*")), lastMatch(in(data, "gem/ruby/*"))); gems != "" {
		// A separator at the end makes RubyGems search the system's directories too.
		dirs["GEM_PATH"] = gems + string(filepath.ListSeparator)
	}
	return dirs
}

// lastMatch returns the alphabetically last path that matches a glob pattern, or "" if no path does.
// Among directories that are named after versions, the last is usually the latest.
func lastMatch(pattern string) string {
	matches, _ := filepath.Glob(pattern) // a bad pattern matches nothing
	if len(matches) == 0 {
		return ""
	}
	return matches[len(matches)-1]
}

// inheritedVariables returns the variables, as NAME=VALUE, that a command needs in order to start
// as it would in the user's shell.
func inheritedVariables() (variables []string) {
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		matches := func(pattern string) bool {
			ok, _ := path.Match(pattern, name) // the patterns are valid
			return ok
		}
		if slices.ContainsFunc(inheritedPatterns, matches) {
			variables = append(variables, variable)
		}
	}
	// Add the variables that tell tools where their files are. Use the value that this process has,
	// or else the default from toolDirs.
	home, err := os.UserHomeDir()
	for name, dir := range toolDirs(home) {
		if value, ok := os.LookupEnv(name); ok {
			variables = append(variables, name+"="+value)
		} else if err == nil && dir != "" {
			variables = append(variables, name+"="+dir)
		}
	}
	return variables
}
