package require

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Adapter compiles the Go adapter adapters/libraries/NAME, and returns the path of the program. Our go.mod
// must require its library, so that the test needs no network and compiles no package twice.
func Adapter(t testing.TB, name string) string {
	t.Helper()
	goMod, err := exec.CommandContext(t.Context(), "go", "env", "GOMOD").Output()
	if err != nil {
		t.Fatal(err)
	}
	root := filepath.Dir(strings.TrimSpace(string(goMod)))
	text, err := os.ReadFile(filepath.Join(root, "adapters", "libraries", name, "main.go"))
	if err != nil {
		t.Fatal(err)
	}
	text = bytes.Replace(text, []byte(`"adapter/lockproof"`), []byte(`"github.com/lockproof/lockproof/adapters/go/lockproof"`), 1)
	dir := t.TempDir()
	source, program := filepath.Join(dir, "main.go"), filepath.Join(dir, name)
	if err := os.WriteFile(source, text, 0o644); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-C", root, "-o", program, source).CombinedOutput(); err != nil {
		t.Fatalf("compiling the adapter %s: %v\n%s", name, err, out)
	}
	return program
}
