package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// A registry is a source of libraries, with the adapter kit of its language.
type registry struct {
	name string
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
}

// pip and npm resolve ranges, so a case lists every package. Maven and Go select the same versions of
// the indirect dependencies every time.
var (
	pypi = &registry{
		name: "PyPI", kit: "python/lockproof.py", adapter: "adapter.py", pin: "==",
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
		name: "npm", kit: "node/lockproof.cjs", adapter: "adapter.mjs", pin: "@",
		fetch: func(ctx context.Context, dir string, packages []string) error {
			_, err := output(ctx, dir, append([]string{"npm", "install", "--prefix", ".", "--save-exact", "--ignore-scripts"}, packages...)...)
			return err
		},
		command: func(_ context.Context, dir string) ([]string, error) {
			return []string{"node", filepath.Join(dir, "adapter.mjs")}, nil
		},
	}
	maven = &registry{
		name: "Maven Central", kit: "java/Lockproof.java", adapter: "Adapter.java", pin: ":",
		fetch: fetchJars,
		build: []string{"javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", "lib/*", "-d", "classes", "Adapter.java", "Lockproof.java"},
		command: func(_ context.Context, dir string) ([]string, error) {
			// The flags save CPU time and memory, since many short-lived processes run at once.
			return []string{
				"java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-Xmx64m", "-Xshare:auto",
				"-cp", filepath.Join(dir, "classes") + string(filepath.ListSeparator) + filepath.Join(dir, "lib", "*"), "Adapter",
			}, nil
		},
	}
	goModules = &registry{
		name: "Go", kit: "go/lockproof/lockproof.go", adapter: "main.go", pin: "@",
		fetch: func(ctx context.Context, dir string, packages []string) error {
			if _, err := output(ctx, dir, "env", "GOWORK=off", "go", "mod", "init", "adapter"); err != nil {
				return err
			}
			_, err := output(ctx, dir, append([]string{"env", "GOWORK=off", "go", "get"}, packages...)...)
			return err
		},
		build: []string{"env", "GOWORK=off", "go", "build", "-o", "adapter", "main.go"},
		command: func(_ context.Context, dir string) ([]string, error) {
			return []string{filepath.Join(dir, "adapter")}, nil
		},
	}
)

// fetchJars copies artifacts, given as group:name:version, and their dependencies to dir/lib.
func fetchJars(ctx context.Context, dir string, artifacts []string) error {
	var pom strings.Builder
	pom.WriteString("<project><modelVersion>4.0.0</modelVersion><groupId>adapter</groupId><artifactId>adapter</artifactId><version>1</version><dependencies>\n")
	for _, artifact := range artifacts {
		parts := strings.Split(artifact, ":")
		fmt.Fprintf(&pom, "<dependency><groupId>%s</groupId><artifactId>%s</artifactId><version>%s</version></dependency>\n", parts[0], parts[1], parts[2])
	}
	pom.WriteString("</dependencies></project>\n")
	if err := os.WriteFile(filepath.Join(dir, "pom.xml"), []byte(pom.String()), 0o644); err != nil {
		return err
	}
	_, err := output(ctx, dir, "mvn", "--batch-mode", "--quiet", "--strict-checksums", "-DoutputDirectory=lib", "-DincludeScope=runtime",
		"org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy-dependencies")
	return err
}

// install installs a version of a library with its adapter, and returns the value of --subject. It
// repeats only the steps whose input has changed.
func (c *corpus) install(ctx context.Context, l library, v version) (string, error) {
	r, dir := l.registry, filepath.Join(c.cache, l.adapter+"-"+v.number)
	packages := slices.Concat([]string{l.name + r.pin + v.number}, l.requires, v.requires)
	err := unlessDone(filepath.Join(dir, ".fetched"), fmt.Sprintln(packages), func() error {
		fmt.Fprintf(os.Stderr, "installing %s from %s\n", packages[0], r.name)
		if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o755)); err != nil {
			return err
		}
		return r.fetch(ctx, dir, packages)
	})
	if err != nil {
		return "", err
	}
	if err := c.build(ctx, l, dir); err != nil {
		return "", err
	}
	words, err := r.command(ctx, dir)
	return subject(append(words, strings.Fields(v.option)...)), err
}

// build copies the kit and the adapter to dir, and compiles them.
func (c *corpus) build(ctx context.Context, l library, dir string) error {
	r := l.registry
	kit, err1 := os.ReadFile(filepath.Join(c.root, "adapters", r.kit))
	adapter, err2 := os.ReadFile(filepath.Join(c.root, "adapters", "libraries", l.adapter, r.adapter))
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	return unlessDone(filepath.Join(dir, ".built"), fmt.Sprintf("%x %x %q\n", sha256.Sum256(kit), sha256.Sum256(adapter), r.build), func() error {
		_, name, _ := strings.Cut(r.kit, "/")
		path := filepath.Join(dir, name)
		err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, kit, 0o644), os.WriteFile(filepath.Join(dir, r.adapter), adapter, 0o644))
		if err == nil && r.build != nil {
			_, err = output(ctx, dir, r.build...)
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

// subject returns the --subject that runs a command.
func subject(words []string) string {
	quoted := slices.Clone(words)
	for i, word := range words {
		if strings.ContainsAny(word, " \t'\"") {
			quoted[i] = `"` + strings.ReplaceAll(word, `"`, `"'"'"`) + `"`
		}
	}
	return "exec:" + strings.Join(quoted, " ")
}
