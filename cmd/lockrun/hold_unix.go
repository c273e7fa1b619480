//go:build unix

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/lockproof/lockproof/internal/servers/connect"
	"github.com/lockproof/lockproof/lock"
)

// signalBuffer has room for a burst of all forwarded signals.
const signalBuffer = 16

// holder holds one lock for one job.
type holder struct {
	options
	plan       schedule
	began      time.Time // --wait counts from here
	logf       func(format string, args ...any)
	watcher    *watcher
	signals    chan os.Signal
	renewed    chan struct{} // signaled after each confirmed renewal
	expiryFile *expiryFile   // nil if it could not be created
	signaled   bool          // lockrun has received a termination signal

	interrupted bool // that signal was SIGINT or SIGQUIT
}

// signalError reports that a signal interrupted an operation.
type signalError struct{ signal syscall.Signal }

func (e *signalError) Error() string { return e.signal.String() }

// hold acquires the lock, runs the job and releases the lock.
func hold(ctx context.Context, o options, logf func(format string, args ...any)) (end exitStatus, err error) {
	cmd := exec.Command(o.command[0], o.command[1:]...)
	if cmd.Err != nil { // a missing program fails before the lock is acquired
		return exitStatus{}, commandError(cmd.Err)
	}
	h := &holder{
		options: o, plan: schedule{ttl: o.ttl, grace: o.grace}, logf: logf, began: time.Now(),
		signals: make(chan os.Signal, signalBuffer), renewed: make(chan struct{}, 1),
	}
	notify(h.signals, termSignals()...)
	defer signal.Stop(h.signals)
	// Start it before acquiring, so that its startup does not add to the hold time.
	if h.watcher, err = startWatcher(); err != nil {
		return exitStatus{}, err
	}
	defer h.watcher.stop()
	end, err = h.run(ctx, cmd)
	var by *signalError
	switch {
	case errors.As(err, &by):
		return exitStatus{code: exitSignal + int(by.signal), interrupted: by.signal == syscall.SIGINT}, nil
	case errors.Is(err, lock.ErrHeld):
		err = &exitError{o.conflictCode, err}
	}
	return end, err
}

// notify is signal.Notify, except for signals that were ignored at startup, as under nohup.
func notify(signals chan os.Signal, which ...os.Signal) {
	for _, s := range which {
		if !signal.Ignored(s) {
			signal.Notify(signals, s)
		}
	}
}

// untilSignal returns a context that is canceled by the next termination signal, but
// not before minWait has passed. After stop returns, it consumes no more signals.
func (h *holder) untilSignal(parent context.Context, minWait time.Duration) (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(parent)
	done := make(chan struct{})
	go func() { // ends with ctx
		defer close(done)
		early := time.NewTimer(minWait)
		defer early.Stop()
		by := h.nextTermSignal(ctx)
		select {
		case <-early.C:
			cancel(by)
		case <-ctx.Done():
		}
	}()
	return ctx, func() {
		cancel(nil)
		<-done
	}
}

// nextTermSignal returns the next termination signal, or nil if ctx is done first. It
// drops other signals, which were meant for the job.
func (h *holder) nextTermSignal(ctx context.Context) error {
	for {
		select {
		case s := <-h.signals:
			if slices.Contains(termSignals(), s) {
				return &signalError{s.(syscall.Signal)}
			}
		case <-ctx.Done():
			return nil
		}
	}
}

func termSignals() []os.Signal {
	return []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGQUIT, syscall.SIGHUP}
}

// releaseGrace is how long a release continues despite signals: the signal that ended
// the job often reaches lockrun too, and may be late.
const releaseGrace = 3 * time.Second

// run connects to the store, acquires the lock, runs the job and releases the lock.
func (h *holder) run(parent context.Context, cmd *exec.Cmd) (end exitStatus, err error) {
	ctx, stop := h.untilSignal(parent, 0)
	defer stop()
	waiting, waitTimer, endWait := newWaitTimer(ctx, h.options, h.began)
	defer endWait()
	warnings := &warnings{off: h.noWarnings, logf: h.logf}
	client, disconnect, err := h.connect(waiting, warnings, waitTimer.hooks())
	if err != nil {
		return end, causeOr(ctx, err)
	}
	defer func() {
		if errors.Is(err, errSilent) || errors.Is(err, lock.ErrUnreachable) {
			return // it would only wait for the store once more
		}
		ctx, stop := h.untilSignal(parent, releaseGrace)
		defer stop()
		disconnect(ctx)
	}()
	waitTimer.answered(0)
	if h.conflictCode != exitOK { // otherwise only the host that runs the job may make cron send mail
		warnings.show()
	}
	lease, err := acquire(waiting, h.options, client, waitTimer)
	earliestRelease := lock.SystemRuntime{}.Now() + h.atLeast
	stop()
	if err := causeOr(ctx, err); err != nil {
		return end, err // a signal may have arrived just before the grant
	}
	warnings.show()
	j, err := h.start(cmd, lease)
	if h.expiryFile != nil {
		defer h.expiryFile.remove()
	}
	if err != nil {
		return end, err
	}
	end = h.supervise(j, lease)
	h.holdUntil(earliestRelease, lease)
	h.release(parent, lease)
	return end, nil
}

// connect opens the store and returns its client. disconnect closes both.
func (h *holder) connect(ctx context.Context, w *warnings, hooks lock.Hooks) (_ *lock.Client, disconnect func(context.Context), _ error) {
	store, closeStore, err := h.open(ctx, connect.Options{TTL: h.ttl, AllowUnsafe: h.allowUnsafe, Logger: slog.New(w)})
	if errors.Is(err, lock.ErrUnsafe) {
		return nil, nil, errors.New(strings.ReplaceAll(err.Error(), "AllowUnsafe", "--allow-unsafe"))
	} else if err != nil {
		return nil, nil, err
	}
	var client *lock.Client
	config, err := h.config(store)
	if err == nil {
		config.Hooks = hooks
		config.Hooks.RenewEnd = h.onRenewal
		config.Hooks.Reset = func(reset *lock.ResetError) {
			h.logf("%s", strings.ReplaceAll(reset.Error(), "FirstToken", "--first-token"))
		}
		config.Logger = slog.New(slog.DiscardHandler) // lockrun reports a lost lease itself
		client, err = lock.New(store, config)
	}
	if err != nil {
		closeStore()
		return nil, nil, err
	}
	return client, func(ctx context.Context) {
		_ = client.Close(ctx) // cleanup only; release has reported any error
		closeStore()
	}, nil
}

// causeOr returns the signal that ended ctx, or err.
func causeOr(ctx context.Context, err error) error {
	if by := (*signalError)(nil); errors.As(context.Cause(ctx), &by) {
		return by
	}
	return err
}

func (h *holder) onRenewal(_ *lock.Lease, err error) {
	if err != nil {
		return
	}
	select {
	case h.renewed <- struct{}{}:
	default:
	}
}

// start starts the job with the lease described in its environment.
func (h *holder) start(cmd *exec.Cmd, lease *lock.Lease) (*job, error) {
	end := lease.ValidUntil()
	cmd.Env = append(os.Environ(), "LOCKPROOF_LOCK="+lease.Name(), "LOCKPROOF_TOKEN="+strconv.FormatUint(lease.Token(), 10))
	if clockIsShared {
		path := "" // do not inherit the path of an enclosing lockrun
		h.expiryFile = newExpiryFile(end)
		if h.expiryFile != nil {
			path = h.expiryFile.path()
		}
		cmd.Env = append(cmd.Env, "LOCKPROOF_LEASE_END="+seconds(end), "LOCKPROOF_LEASE_END_FILE="+path)
	}
	// The job may publish its parent's PID at once.
	notify(h.signals, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGWINCH, syscall.SIGTSTP)
	return startJob(h.watcher, cmd, h.plan.watcherAt(end))
}

// holdUntil holds the lock until at (--at-least), unless a signal arrives or the lease
// ends.
func (h *holder) holdUntil(at time.Duration, lease *lock.Lease) {
	ctx, stop := h.untilSignal(lease.Context(), 0)
	defer stop()
	if !h.signaled {
		_ = lock.SystemRuntime{}.Sleep(ctx, at-lock.SystemRuntime{}.Now())
	}
}

// release releases the lock, and logs why if others must wait for the lease to expire.
func (h *holder) release(parent context.Context, lease *lock.Lease) {
	ctx, stop := h.untilSignal(parent, releaseGrace)
	defer stop()
	err := lease.Release(ctx)
	if err != nil && !errors.Is(err, lock.ErrLost) && !errors.Is(err, lock.ErrUnconfirmed) {
		h.logf("the command exited, but releasing lock %q failed; others may wait for up to %s: %v", lease.Name(), h.ttl, err)
	}
}

var errJobEnded = errors.New("the job has ended")

// supervise returns when no process of the job is left.
func (h *holder) supervise(j *job, lease *lock.Lease) exitStatus {
	ctx, ended := context.WithCancelCause(lease.Context())
	published := make(chan struct{})
	go func() { h.publishRenewals(ctx, lease); close(published) }()
	terminated := make(chan bool, 1)
	go func() { terminated <- h.enforceLease(ctx, j, lease) }()
	status := h.awaitExit(j, lease)
	h.drain(j, lease, status)
	ended(errJobEnded)
	end := exitStatus{code: status.ExitStatus(), hadTerminal: j.terminalGroup != 0}
	if status.Signaled() {
		end.code = exitSignal + int(status.Signal())
		end.interrupted = status.Signal() == syscall.SIGINT
	}
	switch {
	case <-terminated:
		end = exitStatus{code: exitLost}
	case j.expired.Load():
		end = exitStatus{code: exitLost}
		h.logf("lockrun was paused until the lease of lock %q ran out; the command was killed", lease.Name())
	}
	if j.unwatched.Load() {
		h.logf("the watcher process was killed, so the command was killed too")
	}
	<-published
	j.takeTerminal()
	return end
}

// awaitExit forwards signals until the job's first process exits.
func (h *holder) awaitExit(j *job, lease *lock.Lease) syscall.WaitStatus {
	for {
		select {
		case status := <-j.changed:
			if !status.Stopped() {
				return status
			}
			h.handleStop(j, lease, status.StopSignal())
		case s := <-h.signals:
			if !h.forward(j, s) {
				j.signalFirst(s.(syscall.Signal))
			}
			if slices.Contains(termSignals(), s) {
				j.signal(syscall.SIGCONT) // or a stopped process would not see it
			}
		}
	}
}

// forward sends s to all of the job's processes if it is a signal meant for all, and
// reports whether it is. Other signals only make sense to a program that expects
// them.
func (h *holder) forward(j *job, s os.Signal) bool {
	h.signaled = h.signaled || slices.Contains(termSignals(), s)
	switch s {
	case syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGTSTP:
		h.interrupted = h.interrupted || isInterrupt(s)
		j.signal(s.(syscall.Signal))
		return true
	}
	return false
}

func isInterrupt(s os.Signal) bool { return s == syscall.SIGINT || s == syscall.SIGQUIT }

// drain ends the processes that are left when the first has ended with status. They
// get the grace period, unless the first was itself killed with SIGKILL. The lease
// is renewed and guarded meanwhile.
func (h *holder) drain(j *job, lease *lock.Lease, status syscall.WaitStatus) {
	if status.Signal() != syscall.SIGKILL {
		// After an interrupt some are cleaning up already, while those that a shell
		// put in the background have ignored it. Each kind gets half of the grace
		// period.
		var delay time.Duration
		if h.interrupted || isInterrupt(status.Signal()) {
			delay = h.grace / 2
		}
		if h.awaitGone(j, delay) {
			return
		}
		j.terminate()
		if h.awaitGone(j, h.grace-delay) {
			return
		}
	}
	j.kill()
	if h.awaitGone(j, max(h.grace, killWait)) {
		return
	}
	h.logf("a process of the command cannot be killed; lock %q is held until it ends", lease.Name())
	ctx, stop := h.untilSignal(lease.Context(), 0)
	defer stop()
	select {
	case <-j.gone:
	case <-ctx.Done():
		h.signaled = true
		h.logf("%v; that process keeps running without the lock", context.Cause(ctx))
	}
}

// awaitGone reports whether the job's last process ends within d.
func (h *holder) awaitGone(j *job, d time.Duration) bool {
	timeout := time.After(d)
	for {
		select {
		case <-j.gone:
			return true
		case <-timeout:
			return false
		case s := <-h.signals:
			if s != syscall.SIGTSTP { // nothing would resume them
				h.forward(j, s)
			}
		}
	}
}

// handleStop handles a job that the terminal stopped. A job stopped in any other way
// is left alone and keeps its lock.
func (h *holder) handleStop(j *job, lease *lock.Lease, by syscall.Signal) {
	switch by {
	case syscall.SIGTTIN, syscall.SIGTTOU:
		if j.lendTerminal() {
			j.signal(syscall.SIGCONT)
			return
		}
	case syscall.SIGTSTP:
	default:
		return
	}
	had := j.takeTerminal()
	suspend(h.signals)
	if now := (lock.SystemRuntime{}).Now(); !lease.Valid() || now >= h.plan.killAt(lease.ValidUntil()) {
		j.expired.Store(true)
		j.kill() // it must not wake up without a lease
		return
	}
	if had {
		j.lendTerminal()
	}
	j.signal(syscall.SIGCONT)
}

// publishRenewals passes each new expiry time to the watcher and the job, until ctx is
// done.
func (h *holder) publishRenewals(ctx context.Context, lease *lock.Lease) {
	for {
		select {
		case <-h.renewed:
			end := lease.ValidUntil()
			h.watcher.killAt(h.plan.watcherAt(end))
			if h.expiryFile != nil {
				_ = h.expiryFile.write(end) // on failure the file keeps an earlier time
			}
		case <-ctx.Done():
			return
		}
	}
}

// enforceLease terminates the job before its lease expires, and reports whether it
// had to. ctx is done when the job or the lease ends.
func (h *holder) enforceLease(ctx context.Context, j *job, lease *lock.Lease) bool {
	var rt lock.SystemRuntime
	for {
		left := h.plan.terminateAt(lease.ValidUntil()) - rt.Now()
		if left <= 0 {
			break
		}
		if rt.Sleep(ctx, left) != nil {
			return h.killIfLost(ctx, j)
		}
	}
	end, why := lease.ValidUntil(), renewalFailure(lease)
	j.signal(syscall.SIGTERM)
	j.signal(syscall.SIGCONT) // or a stopped process would not see it
	// Log only now: the write blocks if the job has filled a pipe that is not being read.
	h.logf("%s", why)
	if rt.Sleep(ctx, h.plan.killAt(end)-rt.Now()) != nil {
		_ = h.killIfLost(ctx, j)
		return true
	}
	j.kill()
	h.logf("the command did not exit in time and was killed")
	return true
}

// renewalFailure explains why the job is terminated.
func renewalFailure(lease *lock.Lease) string {
	return fmt.Sprintf("lock %q could not be renewed in time; terminating the command: %v",
		lease.Name(), cmp.Or(lease.RenewErr(), errPaused))
}

// errPaused is the cause if no renewal has failed or is still unanswered.
var errPaused = errors.New("lockrun was paused")

// killIfLost kills the job and returns true, unless ctx ended because the job did.
func (h *holder) killIfLost(ctx context.Context, j *job) bool {
	why := context.Cause(ctx)
	if errors.Is(why, errJobEnded) {
		return false
	}
	j.kill()
	h.logf("%v; the command was killed", why)
	if lost, ok := errors.AsType[*lock.LostError](why); ok && lost.Reason == lock.LostReset {
		h.logf("tokens will repeat unless all jobs get a --first-token above every token that was used")
	}
	return true
}
