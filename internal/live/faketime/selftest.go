package faketime

// This file tests whether the host allows what this package does. The subject of the test is this executable.

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/lockproof/lockproof/internal/live/trace"
)

// Available returns nil if a [Clock] works on this host. Otherwise the error gives the reason, and wraps
// errors.ErrUnsupported. The first call tries it.
func Available() error { return clockTrial() }

var clockTrial = sync.OnceValue(func() error {
	if Skipping() {
		return nil
	}
	if err := trace.Available(); err != nil {
		return Unsupportedf("%v", err)
	}
	if err := tryClock(); err != nil {
		return Unsupportedf("this kernel or container does not allow a program's vDSO to be changed (%v)", err)
	}
	return nil
})

// TrialOffset is an offset for verifying a clock: no delay or time zone can be mistaken for it.
const TrialOffset = 72 * time.Hour

// tolerance allows for a program that reports its time in milliseconds.
const tolerance = 2 * time.Millisecond

// Shows reports whether reading, which a program took between the host's times from and to, has the
// given offset.
func Shows(reading time.Time, offset time.Duration, from, to time.Time) bool {
	host := reading.Add(-offset)
	return host.After(from.Add(-tolerance)) && host.Before(to.Add(tolerance))
}

// tryClock checks that a new process sees the offset, and that the offset can be changed while the process runs.
func tryClock() error {
	c := newClock()
	from := time.Now()
	output, err := runTrial(printTime, func(cmd *exec.Cmd, ended func(error)) error {
		return errors.Join(c.Start(cmd, ended), c.Set(TrialOffset))
	})
	if err := errors.Join(err, c.Err()); err != nil {
		return err
	}
	reading, err := time.Parse(time.RFC3339Nano, output)
	if err != nil || !Shows(reading, TrialOffset, from, time.Now()) {
		return fmt.Errorf("a program ignored the offset, and printed %q", output)
	}
	return nil
}

// printTime is the os.Args[0] with which this executable only prints the time, once its input has ended.
const printTime = "lockproof-clock-test"

func init() {
	if len(os.Args) > 0 && os.Args[0] == printTime {
		_, _ = os.Stdin.Read(make([]byte, 1)) // returns at the end of the input
		fmt.Println(time.Now().Format(time.RFC3339Nano))
		os.Exit(0)
	}
}

// trialTimeout bounds a trial on an overloaded host.
const trialTimeout = time.Minute

// runTrial runs this executable with the given os.Args[0], and returns its output. The program's input ends when the
// start function has returned.
func runTrial(name string, start func(*exec.Cmd, func(error)) error) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), trialTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "/proc/self/exe")
	cmd.Args = []string{name}
	var output bytes.Buffer
	cmd.Stdout = &output
	input, err := cmd.StdinPipe()
	if err != nil {
		return "", err
	}
	ended := make(chan error, 1)
	err = start(cmd, func(err error) { ended <- err })
	_ = input.Close() // it is closed already if the program has ended
	if err != nil {
		return "", err
	}
	err = <-ended
	return strings.TrimSpace(output.String()), err
}
