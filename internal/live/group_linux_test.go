package live

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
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

// detaches is a script that starts a child in a session of its own and without its environment, and prints
// the ID of that child. The parent of the child exits at once, so only the mark connects the child to the script.
const detaches = `(env -i setsid sh -c 'echo $$; exec sleep 600' &); exec sleep 600`

// startDetaching starts that script as an application or as an adapter. It returns the ID of the child too.
func startDetaching(t *testing.T, adapter bool) (*Process, string) {
	t.Helper()
	// The script waits until it has its mark.
	const marked = `while [ "$LOCKSIM_PROCESS" ] && ! grep -q '^Max file locks *[0-9]' /proc/$$/limits; do :; done; `
	command := []string{"sh", "-c", marked + detaches}
	if adapter {
		p, err := StartProcess(command)
		if err != nil {
			t.Fatal(err)
		}
		line, _ := p.lines.Next()
		return p, string(line)
	}
	lines := make(chan string, 1)
	p, err := StartProgram(command, os.Environ(), func(line string) { lines <- line })
	if err != nil {
		t.Fatal(err)
	}
	return p, <-lines
}

func wantEnded(t *testing.T, pid string) {
	t.Helper()
	id, err := strconv.Atoi(strings.TrimSpace(pid))
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, "the child has ended", func() bool { return stateOf(id) == 'Z' })
}

func TestDetachedChildEnds(t *testing.T) {
	const variable = "LIVE_TEST_IS_PARENT"
	for name, adapter := range map[string]bool{"application": false, "adapter": true} {
		t.Run(name+" is killed", func(t *testing.T) {
			p, pid := startDetaching(t, adapter)
			p.Kill()
			wantEnded(t, pid)
		})
		t.Run(name+" loses its parent", func(t *testing.T) {
			if os.Getenv(variable) != "" {
				_, pid := startDetaching(t, adapter)
				fmt.Println(pid)
				_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
			}
			parent := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
			parent.Env = append(os.Environ(), variable+"=1")
			output, _ := parent.Output()
			wantEnded(t, string(output))
		})
	}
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
