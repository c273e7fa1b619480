package fleet

// This file finds the files that make up a program, so that a sweep can tell when it has changed.

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/internal/safefile"
)

var (
	// sourceName matches a file of code, or one that pins the versions of libraries.
	sourceName = regexp.MustCompile(`\.(py|[cm]?[jt]s|go|java|kt|scala|class|jar|rb|php|pl|lua|sh|bash|rs|exs?|cs|dll|so|sql|toml|gradle)$` +
		`|^((uv|poetry|yarn|Cargo|Gemfile)\.lock|go\.(mod|sum)|package(-lock)?\.json|pnpm-lock\.yaml|pom\.xml|requirements.*\.txt|Makefile)$`)
	// settingsName matches a file that a program is likely to read, and not to write.
	settingsName = regexp.MustCompile(`\.(ya?ml|ini|conf|cfg|properties)$`)
	// launcher matches a tool that runs the project in the working directory.
	launcher = regexp.MustCompile(`^(npm|npx|yarn|pnpm|mvn|gradle|cargo|dotnet|make)$`)
	shebang  = regexp.MustCompile(`\A#!`)
	// separators divide a word that is a shell command, a list of paths, or a flag with its value.
	separators = regexp.MustCompile(`[\s'"=:;&|<>()]+`)
)

// DigestProgram returns a hash of the files of the commands with the given words. It covers the executables and the files that
// they name, and the sources beside a script and in a directory that they name. It does not depend on where those are.
func DigestProgram(words []string) string {
	p := program{digests: map[string]string{}}
	for _, word := range words {
		p.addName(word, true)
		for _, part := range separators.Split(word, -1) {
			p.addName(strings.TrimSuffix(part, "/*"), false) // a class path may end in a wildcard
		}
	}
	return fmt.Sprintf("%.6x", sha256.Sum256([]byte(strings.Join(p.lines, "\n"))))
}

// A program collects files.
type program struct {
	// lines has the hash of each file, after its name if it was found in a directory.
	lines []string
	// digests has the hashes by path, and "" for a directory that has been read.
	digests map[string]string
}

// addName adds what a word of a command, or a part of a word, refers to. A part must look like an input, because
// it may be a log to which a shell redirects the output.
func (p *program) addName(name string, whole bool) {
	if name == "" {
		return
	}
	if launcher.MatchString(name) || namesModule(name) {
		p.addSources(".")
	}
	executable, notExecutable := exec.LookPath(name)
	if notExecutable == nil {
		p.addFile("", executable)
	}
	path, err := filepath.EvalSymlinks(name)
	if err != nil {
		return
	}
	switch info, err := os.Stat(path); {
	case err != nil:
	case info.IsDir():
		p.addSources(path)
	case filepath.Ext(path) == ".jar": // it holds its sources
		p.addFile("", path)
	case sourceName.MatchString(filepath.Base(path)) || safefile.Matches(path, shebang):
		p.addFile("", path)
		p.addSources(filepath.Dir(path))
	case whole || settingsName.MatchString(path):
		p.addFile("", path)
	}
}

// namesModule reports whether name is that of a Python module or a Java class in the working directory, such as "app.worker".
func namesModule(name string) bool {
	path := strings.ReplaceAll(name, ".", "/")
	return filepath.IsLocal(path) && slices.ContainsFunc([]string{".py", "/__init__.py", "/__main__.py", ".class"}, func(suffix string) bool {
		_, err := os.Stat(path + suffix)
		return err == nil
	})
}

// addFile adds a file, unless it cannot be read. The program could not read it either.
func (p *program) addFile(name, path string) {
	if _, known := p.digests[path]; !known {
		p.digests[path], _ = safefile.Digest(path, cli.MaxProgramSize)
	}
	if p.digests[path] != "" {
		p.lines = append(p.lines, name+" "+p.digests[path])
	}
}

// addSources adds the sources in and below dir. It leaves out hidden directories and installed libraries. It does not
// descend from a directory that holds much else: the root, the home directory or that of temporary files.
func (p *program) addSources(dir string) {
	if _, read := p.digests[dir]; read {
		return
	}
	p.digests[dir] = ""
	home, _ := os.UserHomeDir() // "" is no directory
	shared := slices.ContainsFunc([]string{"/", home, os.TempDir()}, func(other string) bool { return safefile.Same(dir, other) })
	_ = fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil || name == ".":
		case entry.IsDir() && (shared || entry.Name()[0] == '.' || entry.Name() == "node_modules" || entry.Name() == "site-packages"):
			return fs.SkipDir
		case !entry.IsDir() && sourceName.MatchString(entry.Name()):
			p.addFile(name, filepath.Join(dir, name))
		}
		return nil
	})
}
