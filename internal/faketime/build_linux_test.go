package faketime

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/slow"
)

// clockProgram answers each line with the time of a timer, and the time since it started.
const clockProgram = `package main

import (
	"bufio"
	"fmt"
	"os"
	"time"
)

func main() {
	start := time.Now()
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		fmt.Println((<-time.After(time.Millisecond)).UnixNano(), int64(time.Now().Sub(start)))
	}
}
`

func write(t *testing.T, dir, name, text string) {
	t.Helper()
	file := filepath.Join(dir, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
}

func TestBuildGoBelowForeignWorkspace(t *testing.T) {
	slow.Test(t)
	dir := t.TempDir()
	write(t, dir, "go.work", "go 1.26.0\n\nuse ./other\n")
	write(t, dir, "other/go.mod", "module example.com/other\n\ngo 1.26.0\n")
	write(t, dir, "go.mod", "module example.com/mylock\n\ngo 1.26.0\n")
	write(t, dir, "main.go", "package main\n\nfunc main() {}\n")
	if _, err := BuildGo(t.Context(), dir, filepath.Join(dir, "mylock")); err != nil {
		t.Error(err)
	}
	write(t, dir, "main.go", "package main\n\nfunc main() { missing() }\n")
	if _, err := BuildGo(t.Context(), dir, filepath.Join(dir, "mylock")); err == nil || !strings.Contains(err.Error(), "undefined: missing") {
		t.Errorf("error %v, want the compiler's message", err)
	}
}

func TestBuildGoPatchesPackageTime(t *testing.T) {
	slow.Test(t)
	dir := t.TempDir()
	write(t, dir, "go.mod", "module example.com/clock\n\ngo 1.26.0\n")
	write(t, dir, "main.go", clockProgram)
	file := filepath.Join(dir, "clock")
	if patched, err := BuildGo(t.Context(), dir, file); err != nil || !patched {
		t.Fatalf("patched: %t, %v", patched, err)
	}
	if out, err := exec.Command(file).CombinedOutput(); err != nil {
		t.Errorf("without a clock: %v\n%s", err, out)
	}
	clock, err := New()
	if err != nil {
		t.Fatal(err)
	}
	defer clock.Close()
	cmd := exec.Command(file)
	cmd.Env = append(os.Environ(), clock.Env()...)
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	started := time.Now()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = in.Close(), cmd.Wait() }()
	lines := bufio.NewReader(out)
	for _, offset := range []time.Duration{0, time.Hour, -time.Hour - 999*time.Millisecond} {
		if err := clock.Set(offset); err != nil {
			t.Fatal(err)
		}
		from := time.Now()
		_, _ = fmt.Fprintln(in)
		var wall int64
		var elapsed time.Duration
		if _, err := fmt.Fscanln(lines, &wall, &elapsed); err != nil {
			t.Fatal(err)
		}
		if !Shows(time.Unix(0, wall), offset, from, time.Now()) || elapsed < 0 || elapsed > time.Since(started) {
			t.Errorf("offset %s: the wall clock is off by %s, and %s have elapsed", offset, time.Unix(0, wall).Sub(from), elapsed)
		}
	}
	if err := clock.Reaches(cmd.Process.Pid); err != nil {
		t.Error(err)
	}
}
