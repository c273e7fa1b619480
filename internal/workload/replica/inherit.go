package replica

import (
	"cmp"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// inherited has the patterns of the variables that a program gets from this process, besides those of toolDirs.
var inherited = []string{
	"PATH", "PWD", "SHELL", "USER", "LOGNAME", "LANG", "LANGUAGE", "LC_*", "TZ", "TZDIR", "TMPDIR", "TMP", "TEMP",
	"LD_LIBRARY_PATH", "DYLD_*_PATH", "SSL_CERT_FILE", "SSL_CERT_DIR",
	"PYTHON*", "VIRTUAL_ENV", "PYENV_VERSION", "WORKON_HOME", "UV_PROJECT_ENVIRONMENT", "POETRY_VIRTUALENVS_*",
	"CONDA_PREFIX", "CONDA_EXE", "CONDA_ENVS_PATH", "MAMBA_ROOT_PREFIX",
	"NODE_PATH", "NODE_OPTIONS", "GEM_HOME", "RUBYLIB", "RBENV_VERSION", "BUNDLE_GEMFILE", "BUNDLE_PATH",
	"JAVA_HOME", "CLASSPATH", "DOTNET_ROOT", "PERL5LIB", "ASDF_DIR", "ASDF_*_VERSION", "RUSTUP_TOOLCHAIN", "CARGO_TARGET_DIR",
	"GOROOT", "GOMODCACHE", "GOFLAGS", "GOWORK", "GOTOOLCHAIN", "GOPROXY", "GOPRIVATE", "CGO_ENABLED",
}

// toolDirs returns where tools keep their interpreters and packages by default, by the variable that overrides that.
// With an empty HOME they would not find them.
func toolDirs(home string) map[string]string {
	in := filepath.Join
	cache, _ := os.UserCacheDir() // neither fails if there is a home
	config, _ := os.UserConfigDir()
	xdg := func(name, otherwise string) string {
		return cmp.Or(os.Getenv("XDG_"+name+"_HOME"), in(home, otherwise))
	}
	data := xdg("DATA", ".local/share")
	dirs := map[string]string{
		"PYENV_ROOT": in(home, ".pyenv"), "PYTHONUSERBASE": cmp.Or(lastMatch(in(home, "Library/Python/*")), in(home, ".local")),
		"UV_CACHE_DIR": in(xdg("CACHE", ".cache"), "uv"), "UV_PYTHON_INSTALL_DIR": in(data, "uv/python"), "POETRY_CACHE_DIR": in(cache, "pypoetry"),
		"NVM_DIR": in(home, ".nvm"), "VOLTA_HOME": in(home, ".volta"), "npm_config_cache": in(home, ".npm"),
		"COREPACK_HOME": in(xdg("CACHE", ".cache"), "node/corepack"),
		"RBENV_ROOT":    in(home, ".rbenv"), "GEM_PATH": "", "CARGO_HOME": in(home, ".cargo"), "RUSTUP_HOME": in(home, ".rustup"),
		"GOPATH": in(home, "go"), "GOCACHE": in(cache, "go-build"), "GOENV": in(config, "go/env"),
		"ASDF_DATA_DIR": in(home, ".asdf"), "MISE_DATA_DIR": in(data, "mise"),
		"MISE_CONFIG_DIR": in(xdg("CONFIG", ".config"), "mise"), "MISE_STATE_DIR": in(xdg("STATE", ".local/state"), "mise"),
	}
	settings, _ := os.ReadFile(cmp.Or(os.Getenv("GOENV"), dirs["GOENV"])) // most users have none
	for line := range strings.Lines(string(settings)) {
		if name, _, _ := strings.Cut(line, "="); name == "GOPATH" || name == "GOCACHE" {
			dirs[name] = "" // a variable would override what go env -w has set
		}
	}
	if gems := cmp.Or(lastMatch(in(home, ".gem/ruby/*")), lastMatch(in(data, "gem/ruby/*"))); gems != "" {
		dirs["GEM_PATH"] = gems + string(filepath.ListSeparator) // which keeps the system's gems
	}
	return dirs
}

// lastMatch returns the last path that matches a pattern, which is usually the latest version, or "".
func lastMatch(pattern string) string {
	matches, _ := filepath.Glob(pattern) // a bad pattern matches nothing
	if len(matches) == 0 {
		return ""
	}
	return matches[len(matches)-1]
}

// inheritedVariables returns the variables that a program needs to start as it would in this process's environment.
func inheritedVariables() (variables []string) {
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		matches := func(pattern string) bool {
			ok, _ := path.Match(pattern, name) // the patterns are valid
			return ok
		}
		if slices.ContainsFunc(inherited, matches) {
			variables = append(variables, variable)
		}
	}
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
