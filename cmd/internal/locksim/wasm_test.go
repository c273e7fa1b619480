package locksim

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/slow"
)

// buildMyLock changes to a new directory that has the source of a broken lock in
// ./mylock, and returns the output of "locksim init --build ./mylock".
func buildMyLock(t *testing.T) string {
	t.Helper()
	slow.Test(t)
	source, err := os.ReadFile("testdata/grantall/main.go")
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	if err := os.Mkdir("mylock", 0o700); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{"main.go": string(source), "go.mod": "module example.com/other\n\ngo 1.26.0\n"} {
		if err := os.WriteFile(filepath.Join("mylock", name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return mustExit(t, 0, "init --build ./mylock")
}

// mustExit runs a command line, checks its exit code, and returns all of its output.
func mustExit(t *testing.T, want int, line string) string {
	t.Helper()
	code, stdout, stderr := locksim(strings.Fields(line)...)
	if code != want {
		t.Fatalf("%s: exit code %d, want %d:\n%s%s", line, code, want, stdout, stderr)
	}
	return stdout + stderr
}

const runMyLock = "run --subject wasm:mylock.wasm --backend sim:dynamodb --seed 1 --duration 2s --clients 2"

func TestBuildNativeOnly(t *testing.T) {
	buildMyLock(t)
	out := mustExit(t, 0, "init --build ./mylock --native --out bin")
	if files, _ := filepath.Glob("bin/*"); len(files) != 1 || strings.Contains(out, "wasm") {
		t.Errorf("built %v:\n%s", files, out)
	}
}

func TestBuildSuggestsSubjectsThatExist(t *testing.T) {
	out := buildMyLock(t)
	suggested := regexp.MustCompile(`--subject \w+:([^)]+)`).FindAllStringSubmatch(out, -1)
	if len(suggested) != 2 {
		t.Fatalf("want two subjects:\n%s", out)
	}
	for _, s := range suggested {
		if info, err := os.Stat(s[1]); err != nil || !info.Mode().IsRegular() {
			t.Errorf("%s is not a file: %v", s[0], err)
		}
	}
}

func TestWasmFaultGroups(t *testing.T) {
	buildMyLock(t)
	for _, group := range []string{"network", "store", "clock,network"} {
		mustExit(t, exitViolation, runMyLock+" --faults "+group)
	}
	// A fault that is named explicitly is still refused.
	if out := mustExit(t, 3, runMyLock+" --faults network,duplicate-request"); !strings.Contains(out, "duplicate-request cannot be injected") {
		t.Error(out)
	}
}

func TestWasmReplayFromAnotherDirectory(t *testing.T) {
	buildMyLock(t)
	folder := filepath.Join(t.TempDir(), "run")
	mustExit(t, exitViolation, runMyLock+" --faults none --out "+folder)
	t.Chdir(t.TempDir())
	if out := mustExit(t, exitViolation, "replay "+folder); !strings.Contains(out, "as recorded") {
		t.Error(out)
	}
}

func TestWasmRecordedPath(t *testing.T) {
	buildMyLock(t)
	program, err := filepath.Abs("mylock.wasm")
	if err != nil {
		t.Fatal(err)
	}
	code, err := os.ReadFile(program)
	if err != nil {
		t.Fatal(err)
	}
	folder := filepath.Join(t.TempDir(), "run")
	mustExit(t, exitViolation, runMyLock+" --faults none --out "+folder)
	t.Chdir(t.TempDir())
	for _, command := range []string{"replay", "replay --shrink"} {
		mustExit(t, 3, command+" "+folder+" --json "+program) // would overwrite an input
	}

	// An extra custom section changes the hash of a program, but not its behavior.
	if err := os.WriteFile(program, append(code, 0, 3, 1, 'x', 0), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, command := range []string{"replay", "replay --shrink"} {
		if out := mustExit(t, 3, command+" "+folder); !strings.Contains(out, "is not the program that was recorded") {
			t.Error(out)
		}
	}
	t.Chdir(filepath.Dir(program))
	if out := mustExit(t, exitViolation, "replay "+folder); !strings.Contains(out, "has changed since") {
		t.Error(out)
	}
}
