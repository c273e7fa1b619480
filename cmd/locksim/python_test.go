package main

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/lockproof/lockproof/internal/slow"
)

func TestTheLockInPythonIsTested(t *testing.T) {
	slow.Test(t)
	python, err := exec.LookPath("python3")
	if err != nil {
		t.Skip("needs python3")
	}
	example, err := filepath.Abs("../../examples/python/natslock.py")
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	for flag, want := range map[string]int{"": exitOK, "--broken": exitViolation} {
		subject := "exec:'" + python + "' '" + example + "' " + flag
		code, stdout, stderr := locksim("run", "--backend", "nats", "--subject", subject, "--duration", "8s", "--seed", "1")
		if code != want {
			t.Errorf("%s: exit code %d, want %d\n%s%s", subject, code, want, stdout, stderr)
		}
	}
	if pages, _ := filepath.Glob("runs/*/report.html"); len(pages) != 2 {
		t.Errorf("the paths in a command are in the name of its folder: %q", files(t))
	}
}
