package faketime

import (
	"errors"
	"os/exec"
	"strings"
	"testing"
)

func TestErrNames32BitProgram(t *testing.T) {
	program := compile(t, "exit32.c", "-m32", "-nostdlib", "-static")
	if err := exec.Command(program).Run(); err != nil {
		t.Skip(err)
	}
	c := testClock(t)
	start(t, c, "sh", "-c", `"$0"; cat`, program)()
	if err := c.Err(); !errors.Is(err, errors.ErrUnsupported) || !strings.Contains(err.Error(), "exit32 cannot be set: it is a 32-bit") {
		t.Errorf("got %v", err)
	}
}
