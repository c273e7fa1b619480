package adapters

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Kit is the adapter kit of one language.
type Kit struct {
	// Language is also the name of the kit's directory in [Files].
	Language string
	// Library is the kit's file and Adapter the file to edit, as slash-separated paths.
	Library, Adapter string
	// Build, if not empty, is the command that compiles the adapter, and Run the one that starts it.
	// Both run in its directory, and no word of them needs quoting.
	Build, Run string
}

// Kits returns all kits.
func Kits() []Kit {
	return []Kit{
		{"python", "lockproof.py", "adapter.py", "", "python3 adapter.py"},
		{"node", "lockproof.cjs", "adapter.mjs", "", "node adapter.mjs"},
		// The flags save CPU time and memory, since dozens of short-lived processes run at once.
		{"java", "Lockproof.java", "Adapter.java", "javac -d classes Adapter.java Lockproof.java", "java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp classes Adapter"},
		// Unlike go build, locksim init --build also works inside a workspace of the user's.
		{"go", "lockproof/lockproof.go", "mylock/main.go", "locksim init --out bin --build mylock", "bin/mylock"},
	}
}

// FindKit returns the kit for a language.
func FindKit(language string) (Kit, error) {
	var languages []string
	for _, k := range Kits() {
		if k.Language == language {
			return k, nil
		}
		languages = append(languages, k.Language)
	}
	return Kit{}, fmt.Errorf("there is no kit for %q; available: %s", language, strings.Join(languages, ", "))
}

// The adapter in Go is a module of its own, which imports its copy of the kit.
const (
	goDirectory = "github.com/lockproof/lockproof/adapters/go"
	goModule    = "adapter"
	goMod       = "module " + goModule + "\n\ngo 1.27\n"
)

// Write writes the kit and its adapter to dir, which it creates if needed. If one of the files exists,
// it writes none, and the error wraps fs.ErrExist.
func (k Kit) Write(dir string) error {
	files := map[string][]byte{}
	for _, name := range []string{k.Library, k.Adapter} {
		text, err := Files.ReadFile(k.Language + "/" + name)
		if err != nil {
			return err
		}
		files[filepath.Join(dir, name)] = bytes.ReplaceAll(text, []byte(goDirectory), []byte(goModule))
	}
	if k.Language == "go" {
		files[filepath.Join(dir, "go.mod")] = []byte(goMod)
	}
	paths := slices.Sorted(maps.Keys(files))
	for _, path := range paths {
		if _, err := os.Lstat(path); err == nil {
			return fmt.Errorf("%s: %w", path, fs.ErrExist)
		}
	}
	for _, path := range paths {
		if err := create(path, files[path]); err != nil {
			return err
		}
	}
	return nil
}

// create writes a file that must not exist.
func create(path string, text []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	return errors.Join(err, f.Close())
}
