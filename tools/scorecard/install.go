package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// A registry is a source of libraries, with the adapter kit of its language.
type registry struct {
	name, language string
	// kit is a path below adapters/, whose first element is dropped in an installation. adapter is a file
	// name in the library's directory.
	kit, adapter string
	// pin joins the name and the version of a package.
	pin string
	// fetch installs pinned packages in dir.
	fetch func(ctx context.Context, dir string, packages []string) error
	// build, if set, compiles the adapter in its directory.
	build []string
	// command returns the words that start the adapter in dir.
	command func(ctx context.Context, dir string) ([]string, error)
	// script is the command that runs a source file in the directory of an installation.
	script []string
}

// The registries. pip and npm resolve ranges, so a library lists every package. Maven and Go select the same versions of
// the indirect dependencies every time.
var (
	pyPI = &registry{
		name: "PyPI", language: "Python", kit: "python/lockproof.py", adapter: "adapter.py", pin: "==",
		script: []string{"python3"},
		fetch: func(ctx context.Context, dir string, packages []string) error {
			_, err := output(ctx, dir, append([]string{"python3", "-m", "pip", "install", "--no-deps", "--target", "."}, packages...)...)
			return err
		},
		command: func(ctx context.Context, dir string) ([]string, error) {
			// python3 may be a shell script that takes longer to start than Python does.
			python, err := output(ctx, dir, "python3", "-c", "import sys; print(sys.executable)")
			return []string{strings.TrimSpace(python), filepath.Join(dir, "adapter.py")}, err
		},
	}
	npm = &registry{
		name: "npm", language: "JavaScript", kit: "node/lockproof.cjs", adapter: "adapter.mjs", pin: "@",
		script: []string{"node"},
		fetch: func(ctx context.Context, dir string, packages []string) error {
			_, err := output(ctx, dir, append([]string{"npm", "install", "--prefix", ".", "--save-exact", "--ignore-scripts"}, packages...)...)
			return err
		},
		command: func(_ context.Context, dir string) ([]string, error) {
			return []string{"node", filepath.Join(dir, "adapter.mjs")}, nil
		},
	}
	maven = &registry{
		name: "Maven Central", language: "Java", kit: "java/Lockproof.java", adapter: "Adapter.java", pin: ":",
		script: []string{"java", "-XX:TieredStopAtLevel=1", "-cp", "lib/*"},
		fetch:  fetchJars,
		build:  []string{"javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", "lib/*", "-d", "classes", "Adapter.java", "Lockproof.java"},
		command: func(_ context.Context, dir string) ([]string, error) {
			// The flags save CPU time and memory, since some processes are short-lived. Others host dozens of clients.
			return []string{
				"java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-Xmx256m", "-Xshare:auto",
				"--add-opens=java.base/java.net=ALL-UNNAMED", // for Redisson 2
				"-cp", filepath.Join(dir, "classes") + string(filepath.ListSeparator) + filepath.Join(dir, "lib", "*"), "Adapter",
			}, nil
		},
	}
	// programs has the applications and queues, which applicationScript and queueScript install.
	programs = &registry{
		script: []string{"python3"},
		fetch:  func(context.Context, string, []string) error { return nil },
	}
	goModules = &registry{
		name: "Go", language: "Go", kit: "go/lockproof/lockproof.go", adapter: "main.go", pin: "@",
		script: []string{"go", "run", "-mod=mod"},
		fetch: func(ctx context.Context, dir string, packages []string) error {
			if _, err := output(ctx, dir, "go", "mod", "init", "adapter"); err != nil {
				return err
			}
			_, err := output(ctx, dir, append([]string{"go", "get"}, packages...)...)
			return err
		},
		build: []string{"go", "build", "-mod=mod", "-o", "adapter", "main.go"},
		command: func(_ context.Context, dir string) ([]string, error) {
			return []string{filepath.Join(dir, "adapter")}, nil
		},
	}
)

// UnmarshalText sets r to the registry that a YAML file names.
func (r *registry) UnmarshalText(name []byte) error {
	known := map[string]*registry{"pypi": pyPI, "npm": npm, "maven": maven, "go": goModules, "program": programs}[string(name)]
	if known == nil {
		return fmt.Errorf("unknown registry %q; the registries are pypi, npm, maven, go and program", name)
	}
	*r = *known
	return nil
}

// fetchJars copies artifacts, given as group:name:version, and their dependencies to dir/lib.
func fetchJars(ctx context.Context, dir string, artifacts []string) error {
	var pom strings.Builder
	pom.WriteString("<project><modelVersion>4.0.0</modelVersion><groupId>adapter</groupId><artifactId>adapter</artifactId><version>1</version><dependencies>\n")
	for _, artifact := range artifacts {
		parts := strings.Split(artifact, ":")
		fmt.Fprintf(&pom, "<dependency><groupId>%s</groupId><artifactId>%s</artifactId><version>%s</version></dependency>\n",
			parts[0], parts[1], parts[2])
	}
	pom.WriteString("</dependencies></project>\n")
	if err := os.WriteFile(filepath.Join(dir, "pom.xml"), []byte(pom.String()), 0o644); err != nil {
		return err
	}
	_, err := output(ctx, dir, "mvn", "--batch-mode", "--quiet", "--strict-checksums", "-DoutputDirectory=lib", "-DincludeScope=runtime",
		"org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies")
	return err
}

// fetch installs a version of a library, unless that has been done, and returns its directory.
func (w *workspace) fetch(ctx context.Context, l library, v version) (string, error) {
	r, dir := l.Registry, filepath.Join(w.cache, l.Adapter+"-"+v.Number)
	packages := slices.Concat([]string{l.Name + r.pin + v.Number}, l.Requires, v.Requires)
	return dir, unlessDone(filepath.Join(dir, ".fetched"), fmt.Sprintln(packages), func() error {
		fmt.Fprintf(os.Stderr, "installing %s\n", filepath.Base(dir))
		if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o755)); err != nil {
			return err
		}
		return r.fetch(ctx, dir, packages)
	})
}

// install installs a version of a library with its adapter, and returns the value of --subject. It
// repeats only the steps whose input has changed.
func (w *workspace) install(ctx context.Context, l library, v version) (string, error) {
	dir, err := w.fetch(ctx, l, v)
	if err != nil {
		return "", err
	}
	if err := w.build(ctx, l, v, dir); err != nil {
		return "", err
	}
	words, err := l.Registry.command(ctx, dir)
	return execSubject(append(words, strings.Fields(v.Option)...)), err
}

// runScript runs a program of one source file with a version of a library, and returns its standard
// output. env has additional environment variables, as NAME=VALUE.
func (w *workspace) runScript(ctx context.Context, l library, v version, file string, env []string) (string, error) {
	dir, err := w.fetch(ctx, l, v)
	if err != nil {
		return "", err
	}
	source, err := os.ReadFile(file)
	if err != nil {
		return "", err
	}
	name := filepath.Base(file)
	if err := os.WriteFile(filepath.Join(dir, name), source, 0o644); err != nil {
		return "", err
	}
	return output(ctx, dir, slices.Concat([]string{"env"}, env, l.Registry.script, []string{name})...)
}

// adapterFile returns the path of a library's adapter, relative to the repository.
func (l library) adapterFile() string {
	return path.Join("adapters", "libraries", l.Adapter, l.Registry.adapter)
}

// build copies the kit and the adapter to dir, and compiles them.
func (w *workspace) build(ctx context.Context, l library, v version, dir string) error {
	r, build := l.Registry, l.Registry.build
	if v.StandIn != "" {
		build = append(slices.Clip(build), filepath.Join(w.root, filepath.Dir(l.adapterFile()), v.StandIn))
	}
	kit, err1 := os.ReadFile(filepath.Join(w.root, "adapters", r.kit))
	adapter, err2 := os.ReadFile(filepath.Join(w.root, l.adapterFile()))
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	return unlessDone(filepath.Join(dir, ".built"), fmt.Sprintf("%x %x %q\n", sha256.Sum256(kit), sha256.Sum256(adapter), build), func() error {
		_, name, _ := strings.Cut(r.kit, "/")
		file := filepath.Join(dir, name)
		err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, kit, 0o644),
			os.WriteFile(filepath.Join(dir, r.adapter), adapter, 0o644))
		if err == nil && build != nil {
			_, err = output(ctx, dir, build...)
		}
		return err
	})
}

// unlessDone runs step, unless the file stamp shows that its last run had the same input and succeeded.
func unlessDone(stamp, input string, step func() error) error {
	if last, err := os.ReadFile(stamp); err == nil && string(last) == input {
		return nil
	}
	if err := os.RemoveAll(stamp); err != nil {
		return err
	}
	if err := step(); err != nil {
		return err
	}
	return os.WriteFile(stamp, []byte(input), 0o644)
}

// execSubject returns the --subject that runs a command.
func execSubject(words []string) string {
	quoted := slices.Clone(words)
	for i, word := range words {
		if strings.ContainsAny(word, " \t'\"") {
			quoted[i] = `"` + strings.ReplaceAll(word, `"`, `"'"'"`) + `"`
		}
	}
	return "exec:" + strings.Join(quoted, " ")
}
