package cli

import (
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/spf13/cobra"
)

// endings are the ways in which the command of TestCrashIsNotUnknown can end.
var endings = map[string]func() error{
	"unknown": func() error { return ExitError(2) },
	"panic":   func() error { panic("a bug") },
	"goroutine": func() error {
		go panic("a bug")
		select {}
	},
	"fatal": func() error {
		new(sync.Mutex).Unlock()
		return nil
	},
}

func TestCrashIsNotUnknown(t *testing.T) {
	const variable = "CLI_TEST_ENDING"
	if end := endings[os.Getenv(variable)]; end != nil {
		_ = syscall.Setrlimit(syscall.RLIMIT_CORE, &syscall.Rlimit{}) // leave no core file
		os.Exit(Main(&cobra.Command{Use: "tool", RunE: func(*cobra.Command, []string) error { return end() }}, []string{}))
	}
	for place, attributes := range map[string]*syscall.SysProcAttr{
		"host":      nil,
		"container": {Cloneflags: syscall.CLONE_NEWUSER | syscall.CLONE_NEWPID},
	} {
		for name := range endings {
			t.Run(place+"/"+name, func(t *testing.T) {
				cmd := exec.Command(os.Args[0], "-test.run=^TestCrashIsNotUnknown$")
				cmd.Env = append(os.Environ(), variable+"="+name)
				cmd.SysProcAttr = attributes
				output, err := cmd.CombinedOutput()
				state := cmd.ProcessState
				if state == nil {
					t.Skip("this host allows no namespaces:", err)
				}
				want := state.ExitCode() == 2
				if name != "unknown" {
					aborted := Crashed(state) || state.ExitCode() == exitSignal+int(syscall.SIGABRT)
					want = aborted && strings.Contains(string(output), "goroutine")
				}
				if !want {
					t.Errorf("%v\n%s", state, output)
				}
			})
		}
	}
}
