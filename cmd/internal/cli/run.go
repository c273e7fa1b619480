package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"
)

// ExitError is a nonzero exit code whose reason has already been printed.
type ExitError int

func (e ExitError) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

// The exit codes that Run chooses itself.
const (
	exitInterrupted = 2
	exitCannotRun   = 3
)

// Run prepares and executes the root command of locksim or lockbench, and returns its exit code.
func Run(root *cobra.Command, args []string, stdout, stderr io.Writer) int {
	ctx, stop := signalContext()
	defer stop()
	return runContext(ctx, root, args, stdout, stderr)
}

// runContext is Run with a context in the place of the signals.
func runContext(ctx context.Context, root *cobra.Command, args []string, stdout, stderr io.Writer) int {
	status := NewStatus(stderr)
	out := NewOutput(&aboveStatus{status, stdout})
	root.SetArgs(args)
	root.SetOut(out)
	root.SetErr(status.Stderr())
	Prepare(root) // after SetOut: the completion command keeps the writer it finds
	notes, err := withdrawResults(root, args)
	if err == nil {
		err = root.ExecuteContext(status.Context(ctx))
	}
	status.Stop()
	for _, note := range notes {
		PrintMessage(stderr, root.Name(), Line(note))
	}
	if h, ok := errors.AsType[*HandOverError](err); ok {
		err = h.exec(append([]string{root.Name()}, args...)...)
	}
	if err == nil {
		err = out.Err()
	}
	switch code, reported := errors.AsType[ExitError](err); {
	case err == nil:
		return 0
	case reported:
		return int(code)
	case Interrupted(ctx, err):
		fmt.Fprintln(stderr, root.Name()+": interrupted before there was a result")
		return exitInterrupted
	}
	PrintMessage(stderr, root.Name(), ErrorText(err))
	return exitCannotRun
}

// beginCommand checks the flags of cmd, and begins a stage that lasts as long as cmd does. So a wait that has
// no stage of its own is not silent either.
func beginCommand(cmd *cobra.Command, _ []string) error {
	status := StatusOf(cmd.Context())
	if cmd.Hidden { // another program runs it, and reads its output
		status.Stop()
	}
	status.Begin("running", Progress{What: cmd.CommandPath()})
	return emptyFlag(cmd)
}

// interrupts returns the signals that cancel a command. SIGHUP is left alone if it is ignored, as
// under nohup.
func interrupts() []os.Signal {
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) {
		signals = append(signals, syscall.SIGHUP)
	}
	return signals
}

// signalContext returns a context that is canceled by the first of the interrupts. A second signal
// kills the process. The caller must call stop.
func signalContext() (ctx context.Context, stop func()) {
	ctx, stop = signal.NotifyContext(context.Background(), interrupts()...)
	// timeout(1) sends its signal twice, to the process and to its group. A user is slower than this.
	const duplicateWithin = 100 * time.Millisecond
	context.AfterFunc(ctx, func() { time.AfterFunc(duplicateWithin, stop) })
	return ctx, stop
}

// Interrupted reports whether err is due to an interrupt.
func Interrupted(ctx context.Context, err error) bool {
	return ctx.Err() != nil && (errors.Is(err, ctx.Err()) || errors.Is(err, context.Cause(ctx)))
}
