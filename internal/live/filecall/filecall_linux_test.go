//go:build amd64 || arm64

package filecall

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/lockproof/lockproof/internal/live/trace"
)

// programs are what the test binary does with one of these arguments. Each starts beside the directory "dir", to which
// "link" leads.
var programs = map[string]func(){
	"paths": func() {
		_ = os.WriteFile("dir-not", nil, 0o600)
		_ = unix.Mkdir("link/sub/", 0o700)
		sub, _ := unix.Open("dir/sub", unix.O_RDONLY, 0)
		fd, _ := unix.Openat(sub, "../f", unix.O_RDWR|unix.O_CREAT|unix.O_EXCL, 0o600)
		_, _ = unix.Writev(fd, [][]byte{[]byte("42")})
		_, _ = unix.Pread(fd, make([]byte, 9), 1)
		unix.CloseOnExec(fd)
		_ = unix.FcntlFlock(uintptr(fd), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK})
		_ = unix.Flock(fd, unix.LOCK_UN)
		_ = unix.Close(fd)
		_ = unix.Symlink("dir/f", "alias")
		_ = unix.Access("alias", unix.F_OK)
		_ = unix.Unlink("alias")
		_ = unix.Fchdir(sub)
		_ = unix.Rename("../f", "no/g")
		_ = unix.Rmdir("../sub")
	},
	"child": func() { _ = exec.Command(os.Args[0], "mkdir").Run() },
	"mkdir": func() {
		if unix.Mkdir("dir/a", 0o700) == unix.EIO {
			unix.Exit(5)
		}
	},
	"threads": func() {
		var both sync.WaitGroup
		both.Go(func() { _ = unix.Mkdir("dir/a", 0o700) })
		both.Go(func() { _ = unix.Mkdir("dir/b", 0o700) })
		both.Wait()
	},
}

func TestMain(m *testing.M) {
	if program := programs[os.Args[len(os.Args)-1]]; program != nil {
		program()
		unix.Exit(0)
	}
	os.Exit(m.Run())
}

// run runs cmd in a new directory, and returns its result.
func run(t *testing.T, cmd *exec.Cmd, handle Handler) error {
	t.Helper()
	if err := trace.Available(); err != nil {
		t.Skip(err)
	}
	cmd.Dir = t.TempDir()
	if err := errors.Join(os.Mkdir(cmd.Dir+"/dir", 0o700), os.Symlink("dir", cmd.Dir+"/link")); err != nil {
		t.Fatal(err)
	}
	hook, err := Hook(cmd.Dir+"/link", handle)
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error)
	if err := trace.Start(cmd, func(err error) { ended <- err }, hook); err != nil {
		return err
	}
	return <-ended
}

func TestCallsAreDecoded(t *testing.T) {
	for program, want := range map[string][]string{
		"child": {"mkdir [a]"},
		"paths": {
			"mkdir [sub]", "open [sub]", "create [f O_EXCL]", "write [f]42", "read [f]2", "fcntl [f F_SETLK F_WRLCK]",
			"unlock [f]", "close [f]", "access [f]", "rename [f sub/no/g]ENOENT", "rmdir [sub]",
		},
	} {
		var got []string
		err := run(t, exec.Command(os.Args[0], program), func(c *Call) {
			r, _ := c.Run()
			got = append(got, fmt.Sprintf("%s %s%s%s%s", c.Op, c.Args, c.Data, r.Data, r.Errno))
		})
		if diff := cmp.Diff(want, got); diff != "" || err != nil {
			t.Errorf("%s: %v\n%s", program, err, diff)
		}
	}
}

func TestFailedCallHasNoEffect(t *testing.T) {
	cmd := exec.Command(os.Args[0], "mkdir")
	err := run(t, cmd, func(c *Call) { c.Fail() })
	if _, missing := os.Stat(cmd.Dir + "/dir/a"); fmt.Sprint(err) != "exit status 5" || missing == nil {
		t.Errorf("the program ended with %v, and stat with %v", err, missing)
	}
}

func TestHeldCallLetsOtherThreadsGoOn(t *testing.T) {
	held, done := make(chan struct{}), make(chan struct{})
	err := run(t, exec.Command(os.Args[0], "threads"), func(c *Call) {
		if c.Args[0] == "a" {
			close(held)
			c.Hold(done)
		} else {
			c.Hold(held)
			defer close(done)
		}
		c.Run()
	})
	if err != nil {
		t.Error(err)
	}
}

// A shell's trap has no SA_RESTART.
func TestHeldCallIsNotInterrupted(t *testing.T) {
	cmd, calls := exec.Command("sh", "-c", `trap 'got=1' USR1; [ -e dir ] && [ "$got" ]`), 0
	err := run(t, cmd, func(c *Call) {
		calls++
		for _, s := range []unix.Signal{unix.SIGUSR1, unix.SIGSTOP, unix.SIGCONT} {
			_ = cmd.Process.Signal(s)
		}
		c.Run()
	})
	if err != nil || calls != 1 {
		t.Errorf("got %v after %d calls", err, calls)
	}
}

func TestHeldCallEndsWithItsProcess(t *testing.T) {
	cmd, ran := exec.Command(os.Args[0], "mkdir"), make(chan bool, 1)
	err := run(t, cmd, func(c *Call) {
		_ = cmd.Process.Kill()
		c.Hold(make(chan struct{}))
		_, ok := c.Run()
		ran <- ok
	})
	if <-ran || fmt.Sprint(err) != "signal: killed" {
		t.Errorf("the call ran, or the program ended with %v", err)
	}
}

func TestStartReportsMissingProgram(t *testing.T) {
	if err := run(t, exec.Command("./missing"), nil); !strings.Contains(fmt.Sprint(err), "./missing: no such file") {
		t.Errorf("got %v", err)
	}
}
