package wasm

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/faketime"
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

func TestBuildNativePatchesPackageTime(t *testing.T) {
	slow.Test(t)
	dir := t.TempDir()
	write(t, dir, "go.mod", "module example.com/clock\n\ngo 1.26.0\n")
	write(t, dir, "main.go", clockProgram)
	file := filepath.Join(dir, "clock")
	if patched, err := BuildNative(t.Context(), dir, file); err != nil || !patched {
		t.Fatalf("patched: %t, %v", patched, err)
	}
	if out, err := exec.Command(file).CombinedOutput(); err != nil {
		t.Errorf("without a clock: %v\n%s", err, out)
	}
	clock, err := faketime.New()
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
		if !faketime.Shows(time.Unix(0, wall), offset, from, time.Now()) || elapsed < 0 || elapsed > time.Since(started) {
			t.Errorf("offset %s: the wall clock is off by %s, and %s have elapsed", offset, time.Unix(0, wall).Sub(from), elapsed)
		}
	}
	if err := clock.Reaches(cmd.Process.Pid); err != nil {
		t.Error(err)
	}
}
