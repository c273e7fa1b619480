package live

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"syscall"
	"testing"
)

// stateOf returns the state of a process as ps shows it, or 'Z' if it is gone.
func stateOf(id int) byte {
	stat, err := os.ReadFile("/proc/" + strconv.Itoa(id) + "/stat")
	if err != nil {
		return 'Z'
	}
	return stat[bytes.LastIndexByte(stat, ')')+2]
}

func TestChildrenOfAProgramDieWithUs(t *testing.T) {
	const variable = "LIVE_TEST_IS_PARENT"
	if os.Getenv(variable) != "" {
		// It detaches a child once it has its mark.
		const script = `until grep -q '^Max file locks *[0-9]' /proc/$$/limits; do :; done; env -i setsid sh -c 'echo $$; exec sleep 600' & wait`
		lines := make(chan string)
		if _, err := StartProgram([]string{"sh", "-c", script}, os.Environ(), func(line string) { lines <- line }); err != nil {
			t.Fatal(err)
		}
		fmt.Println(<-lines)
		_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
	}
	parent := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	parent.Env = append(os.Environ(), variable+"=1")
	output, _ := parent.Output()
	id, err := strconv.Atoi(string(bytes.TrimSpace(output)))
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, "the child has ended", func() bool { return stateOf(id) == 'Z' })
}

func TestProcessBehindWrapper(t *testing.T) {
	t.Run("in its group", func(t *testing.T) { testWrapper(t, "") })
	t.Run("in another group", func(t *testing.T) { testWrapper(t, "setsid ") })
}

func testWrapper(t *testing.T, prefix string) {
	// The child of the wrapper ignores the end of its input.
	p, err := StartProcess([]string{"sh", "-c", prefix + `sh -c 'echo "{\"type\":\"ok\"}"; exec sleep 600'; exit`})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Kill()
	if _, err := p.Receive(); err != nil {
		t.Fatal(err)
	}
	group := p.Group()
	if len(group) != 2 || p.Memory() == 0 {
		t.Fatalf("the group is %v and uses %d bytes, want the wrapper and its child", group, p.Memory())
	}
	all := func(want byte) func() bool {
		return func() bool { return !slices.ContainsFunc(group, func(id int) bool { return stateOf(id) != want }) }
	}
	p.Stop()
	eventually(t, "all are stopped", all('T'))
	p.Continue()
	eventually(t, "all have resumed", all('S'))
	p.Stop()
	eventually(t, "all are stopped again", all('T'))
	p.Kill()
	eventually(t, "all have ended", all('Z'))
	if got := p.Memory(); got != 0 {
		t.Errorf("a program that has ended uses %d bytes", got)
	}
}
