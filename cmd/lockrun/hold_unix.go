//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// openTimeout bounds how long it may take to connect to the store.
const openTimeout = 15 * time.Second

// signalBuffer has room for a burst of every signal that is passed on.
const signalBuffer = 16

// holder holds one lock for one job.
type holder struct {
	options
	plan    schedule
	say     func(format string, args ...any)
	watcher *watcher
	signals chan os.Signal
	renewed chan struct{} // has an element if a renewal was confirmed since it was last read
	notice  *notice       // nil if there is none
	asked   bool          // the job was told to end by a signal to us

	interrupted bool // that signal was SIGINT or SIGQUIT
}

// interruption is a signal that ended what was under way.
type interruption struct{ signal syscall.Signal }

func (i *interruption) Error() string { return i.signal.String() }

// hold acquires the lock, runs the job and releases the lock.
func hold(ctx context.Context, o options, say func(format string, args ...any)) (ending, error) {
	cmd, err := findCommand(o.command)
	if err != nil {
		return ending{}, err
	}
	h := &holder{
		options: o, plan: schedule{ttl: o.ttl, grace: o.grace}, say: say,
		signals: make(chan os.Signal, signalBuffer), renewed: make(chan struct{}, 1),
	}
	listen(h.signals, endings()...)
	defer signal.Stop(h.signals)
	// It is started before the lock is acquired, since nobody should wait for that.
	if h.watcher, err = startWatcher(); err != nil {
		return ending{}, err
	}
	defer h.watcher.stop()
	end, err := h.work(ctx, cmd)
	var by *interruption
	switch {
	case errors.As(err, &by):
		return ending{code: exitSignal + int(by.signal), interrupted: by.signal == syscall.SIGINT}, nil
	case errors.Is(err, lock.ErrHeld):
		err = &exitError{o.conflict, err}
	}
	return end, err
}

// listen leaves alone what this process was started to ignore, as under nohup.
func listen(signals chan os.Signal, which ...os.Signal) {
	for _, s := range which {
		if !signal.Ignored(s) {
			signal.Notify(signals, s)
		}
	}
}

// untilSignal returns a context that ends with the next signal that asks us to end, but not
// before least has passed. stop waits until no signal is lost to it any more.
func (h *holder) untilSignal(parent context.Context, least time.Duration) (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(parent)
	done := make(chan struct{})
	go func() { // ends with ctx
		defer close(done)
		early := time.NewTimer(least)
		defer early.Stop()
		by := h.nextEnding(ctx)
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

// nextEnding returns the next signal that asks us to end, or nil if ctx ends first. Others
// were meant for the job.
func (h *holder) nextEnding(ctx context.Context) error {
	for {
		select {
		case s := <-h.signals:
			if slices.Contains(endings(), s) {
				return &interruption{s.(syscall.Signal)}
			}
		case <-ctx.Done():
			return nil
		}
	}
}

func endings() []os.Signal {
	return []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGQUIT, syscall.SIGHUP}
}

// releaseTakes is how long a release may take whatever signals come: that which ended the job
// often comes to us, too, and may be late.
const releaseTakes = 3 * time.Second

// work does everything that needs the watcher.
func (h *holder) work(parent context.Context, cmd *exec.Cmd) (end ending, err error) {
	ctx, stop := h.untilSignal(parent, 0)
	defer stop()
	opening, cancel := context.WithTimeout(ctx, openTimeout)
	store, hangUp, err := h.kind.Open(opening, h.storeOptions())
	cancel()
	if err != nil {
		return end, causeOr(ctx, err)
	}
	defer hangUp()
	client, err := lock.New(store, lock.SystemRuntime{}, h.config(lock.Hooks{RenewEnd: h.noteRenewal}))
	if err != nil {
		return end, err
	}
	defer func() {
		ctx, stop := h.untilSignal(parent, releaseTakes)
		defer stop()
		_ = client.Close(ctx) // it only cleans up: the release has been reported
	}()
	lease, err := acquire(ctx, lock.SystemRuntime{}, client, h.options)
	least := lock.SystemRuntime{}.Now() + h.atLeast
	stop()
	if err != nil {
		return end, causeOr(ctx, err)
	}
	if err := causeOr(ctx, nil); err != nil {
		return end, err // the signal came just before the lock
	}
	j, err := h.start(cmd, lease)
	if h.notice != nil {
		defer h.notice.remove()
	}
	if err != nil {
		return end, err
	}
	end = h.supervise(j, lease)
	h.holdUntil(least, lease)
	h.release(parent, lease)
	return end, nil
}

// causeOr returns the signal that ended ctx, or err.
func causeOr(ctx context.Context, err error) error {
	if by := (*interruption)(nil); errors.As(context.Cause(ctx), &by) {
		return by
	}
	return err
}

func (h *holder) noteRenewal(_ *lock.Lease, err error) {
	if err != nil {
		return
	}
	select {
	case h.renewed <- struct{}{}:
	default:
	}
}

// start starts the job with what it should know of its lock.
func (h *holder) start(cmd *exec.Cmd, lease *lock.Lease) (*job, error) {
	end := lease.ValidUntil()
	cmd.Env = append(os.Environ(), "LOCKPROOF_LOCK="+lease.Name(), "LOCKPROOF_TOKEN="+strconv.FormatUint(lease.Token(), 10))
	if clockIsShared {
		path := "" // rather than that of a lockrun around this one
		if h.notice = newNotice(end); h.notice != nil {
			path = h.notice.path()
		}
		cmd.Env = append(cmd.Env, "LOCKPROOF_LEASE_END="+seconds(end), "LOCKPROOF_LEASE_END_FILE="+path)
	}
	// The job may tell others its parent's number at once.
	listen(h.signals, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGWINCH, syscall.SIGTSTP)
	return startJob(h.watcher, cmd, h.plan.watcherAt(end))
}

// holdUntil keeps the lock of a job that was over early. A signal ends that, and so does the end
// of the lease.
func (h *holder) holdUntil(at time.Duration, lease *lock.Lease) {
	ctx, stop := h.untilSignal(lease.Context(), 0)
	defer stop()
	if !h.asked {
		_ = lock.SystemRuntime{}.Sleep(ctx, at-lock.SystemRuntime{}.Now())
	}
}

// release says why, if others have to wait for the end of the lease.
func (h *holder) release(parent context.Context, lease *lock.Lease) {
	ctx, stop := h.untilSignal(parent, releaseTakes)
	defer stop()
	err := lease.Release(ctx)
	if err != nil && !errors.Is(err, lock.ErrLost) && !errors.Is(err, lock.ErrUnconfirmed) {
		h.say("the command has ended, but lock %q could not be released, so others may wait for up to %s: %v", lease.Name(), h.ttl, err)
	}
}

var errJobEnded = errors.New("the job has ended")

// supervise returns when no process of the job is left.
func (h *holder) supervise(j *job, lease *lock.Lease) ending {
	ctx, ended := context.WithCancelCause(lease.Context())
	announced := make(chan struct{})
	go func() { h.announce(ctx, lease); close(announced) }()
	cut := make(chan bool, 1)
	go func() { cut <- h.guard(ctx, j, lease) }()
	status := h.attend(j, lease)
	h.drain(j, lease, status)
	ended(errJobEnded)
	end := ending{code: status.ExitStatus(), hadTerminal: j.terminalGroup != 0}
	if status.Signaled() {
		end.code = exitSignal + int(status.Signal())
		end.interrupted = status.Signal() == syscall.SIGINT
	}
	if <-cut || j.expired.Load() {
		end = ending{code: exitLost}
	}
	if j.unwatched.Load() {
		h.say("the watcher process was killed, so the command was killed too")
	}
	<-announced
	j.takeTerminal()
	return end
}

// attend passes signals on until the job's first process ends.
func (h *holder) attend(j *job, lease *lock.Lease) syscall.WaitStatus {
	for {
		select {
		case status := <-j.changed:
			if !status.Stopped() {
				return status
			}
			h.stopped(j, lease, status.StopSignal())
		case s := <-h.signals:
			if !h.forward(j, s) {
				j.signalFirst(s.(syscall.Signal))
			}
			if slices.Contains(endings(), s) {
				j.signal(syscall.SIGCONT) // or one that is stopped would not see it
			}
		}
	}
}

// forward sends s to all processes if it is meant for all, and reports whether it
// is. The other signals have a meaning only to a program that expects them.
func (h *holder) forward(j *job, s os.Signal) bool {
	h.asked = h.asked || slices.Contains(endings(), s)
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
		// After an interrupt some are cleaning up already, while those that a shell put in
		// the background have ignored it. Each kind gets half of the time.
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
	if h.awaitGone(j, max(h.grace, dyingTakes)) {
		return
	}
	h.say("a process of the command cannot be killed; lock %q is held until it ends", lease.Name())
	ctx, stop := h.untilSignal(lease.Context(), 0)
	defer stop()
	select {
	case <-j.gone:
	case <-ctx.Done():
		h.asked = true
		h.say("%v; that process goes on without the lock", context.Cause(ctx))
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
			if s != syscall.SIGTSTP { // nothing would continue them
				h.forward(j, s)
			}
		}
	}
}

// stopped deals with a job that was stopped by the terminal. One that was stopped in another
// way is left alone, and keeps its lock.
func (h *holder) stopped(j *job, lease *lock.Lease, by syscall.Signal) {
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

// announce tells the watcher and the job of each renewal. It ends with ctx.
func (h *holder) announce(ctx context.Context, lease *lock.Lease) {
	for {
		select {
		case <-h.renewed:
			end := lease.ValidUntil()
			h.watcher.killAt(h.plan.watcherAt(end))
			if h.notice != nil {
				_ = h.notice.write(end) // the old end stays
			}
		case <-ctx.Done():
			return
		}
	}
}

// guard ends the job before its lease does, and reports whether it had to. ctx ends with the
// job, or with the lease.
func (h *holder) guard(ctx context.Context, j *job, lease *lock.Lease) bool {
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
	end, why := lease.ValidUntil(), notRenewed(lease)
	j.signal(syscall.SIGTERM)
	j.signal(syscall.SIGCONT) // or one that is stopped would not see it
	// Only now: writing blocks if the job has filled a pipe that nobody reads.
	h.say("%s", why)
	if rt.Sleep(ctx, h.plan.killAt(end)-rt.Now()) != nil {
		_ = h.killIfLost(ctx, j)
		return true
	}
	j.kill()
	h.say("the command has not ended; it is killed")
	return true
}

// notRenewed says why a job is told to end, with the store's error if there was one.
func notRenewed(lease *lock.Lease) string {
	text := fmt.Sprintf("lock %q could not be renewed in time, so the command is told to end", lease.Name())
	if err := lease.RenewErr(); err != nil {
		text += ": " + err.Error()
	}
	return text
}

// killIfLost kills the job unless it is its end that ended ctx.
func (h *holder) killIfLost(ctx context.Context, j *job) bool {
	why := context.Cause(ctx)
	if errors.Is(why, errJobEnded) {
		return false
	}
	j.kill()
	h.say("%v; the command was killed", why)
	return true
}
