package reverts

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/slow"
)

const lockDir = "../../lock"

// undoneSource is added to each package. All reverts are compiled into one test
// binary, and the environment selects one.
const undoneSource = `package %s

import "os"

func undone(name string) bool { return os.Getenv("UNDONE") == name }
`

// patched returns the files that the reverts change, by their path within lockDir.
func patched(t *testing.T) map[string]string {
	files := map[string]string{}
	for _, r := range reverts {
		if files[r.file] == "" {
			files[r.file] = read(t, filepath.Join(lockDir, r.file))
		}
		for old, edit := range r.edits {
			if n := strings.Count(files[r.file], old); n != 1 {
				t.Fatalf("%s: %s has %q %d times, want once; adapt the revert to the code", r.name, r.file, old, n)
			}
			edit = strings.NewReplacer("$0", old, "UNDONE", fmt.Sprintf("undone(%q)", r.name)).Replace(edit)
			files[r.file] = strings.Replace(files[r.file], old, edit, 1)
		}
		dir := path.Dir(r.file)
		files[path.Join(dir, "undone.go")] = fmt.Sprintf(undoneSource, path.Base(path.Join(lockDir, dir)))
	}
	return files
}

func TestRevertsMatchCode(t *testing.T) { patched(t) }

func TestRevertsAreCaught(t *testing.T) {
	slow.Test(t)
	overlay := writeOverlay(t, patched(t))
	binaries := map[string]string{}
	for _, r := range reverts {
		dir := path.Join(lockDir, path.Dir(r.file))
		if binaries[dir] == "" {
			binaries[dir] = filepath.Join(t.TempDir(), "test.exe")
			build := exec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-overlay", overlay, "-o", binaries[dir], dir)
			if out, err := build.CombinedOutput(); err != nil {
				t.Fatalf("build %s: %v\n%s", dir, err, out)
			}
		}
		t.Run(r.name, func(t *testing.T) {
			for undone, want := range map[string]string{"": "--- PASS: ", r.name: "--- FAIL: "} {
				cmd := exec.CommandContext(t.Context(), binaries[dir], "-test.v", "-test.failfast", "-test.timeout=5m", "-test.run=^"+r.test+"$")
				cmd.Env = append(os.Environ(), "UNDONE="+undone)
				out, err := cmd.CombinedOutput()
				if !strings.Contains(string(out), want+r.test+" ") {
					t.Errorf("UNDONE=%s: want %s%s, got %v:\n%.2000s", undone, want, r.test, err, out)
				} else if _, failure, ok := strings.Cut(string(out), "_test.go:"); ok && undone != "" {
					line, _, _ := strings.Cut(failure, "\n")
					t.Log("fails at line", line)
				}
			}
		})
	}
}

// writeOverlay returns the path of a file for the go command's -overlay flag.
func writeOverlay(t *testing.T, files map[string]string) string {
	replace := map[string]string{}
	for file, source := range files {
		replace[filepath.Join(lockDir, file)] = write(t, []byte(source))
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		t.Fatal(err)
	}
	return write(t, overlay)
}

func read(t *testing.T, file string) string {
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func write(t *testing.T, content []byte) (file string) {
	file = filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}
