//go:build unix

package main

import (
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// The job has a process group of its own, and a terminal lets only one group read from it.
// So it is lent to the job when the job first needs it, and not before: in
//
//	lockrun ... -- ./job | less
//
// it is less that needs it. A shell treats its jobs in the same way.

// passTerminal makes the group to the foreground group of our terminal if from is now, or a
// group that has no process left. It reports whether it did.
func passTerminal(from, to int) bool {
	fd, err := unix.Open("/dev/tty", unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC, 0)
	if err != nil {
		return false // there is none
	}
	defer func() { _ = unix.Close(fd) }()
	now, err := unix.IoctlGetInt(fd, unix.TIOCGPGRP)
	if err != nil || now != from && exists(-now) {
		return false
	}
	return unix.IoctlSetPointerInt(fd, unix.TIOCSPGRP, to) == nil
}

// lendTerminal lends the terminal to the group of the job's first process if it is ours.
func (j *job) lendTerminal() bool {
	signal.Ignore(syscall.SIGTTOU) // or taking it back would stop us
	group, err := syscall.Getpgid(j.processes.first)
	if err != nil || !passTerminal(syscall.Getpgrp(), group) {
		return false
	}
	j.terminalGroup = group
	return true
}

// takeTerminal takes it back, and reports whether the job had it.
func (j *job) takeTerminal() bool {
	return j.terminalGroup != 0 && passTerminal(j.terminalGroup, syscall.Getpgrp())
}

// suspend stops our own group, as the terminal would have done if the job had been in it,
// and returns when a shell continues it. If no shell started our group it returns soon.
func suspend(signals chan os.Signal) {
	if sid, err := unix.Getsid(0); err != nil || sid == syscall.Getpgrp() {
		time.Sleep(retryPause)
		return
	}
	continued := make(chan os.Signal, 1)
	signal.Notify(continued, syscall.SIGCONT)
	defer signal.Stop(continued)
	signal.Reset(syscall.SIGTSTP) // that one is for the others; once notified, Go does not stop on it
	_ = syscall.Kill(0, syscall.SIGTSTP)
	_ = syscall.Kill(os.Getpid(), syscall.SIGSTOP)
	<-continued
	signal.Notify(signals, syscall.SIGTSTP)
}

// exit ends the process. If an interrupt ended the job, so it does lockrun, and all others of
// our group if the terminal sent it to the job alone.
func (e ending) exit() {
	if e.interrupted {
		signal.Reset(os.Interrupt)
		to := os.Getpid()
		if e.hadTerminal {
			to = 0
		}
		_ = syscall.Kill(to, syscall.SIGINT)
		time.Sleep(dyingTakes) // it is delivered at once, but perhaps to another thread
	}
	os.Exit(e.code)
}

const dyingTakes = time.Second

// retryPause keeps a job that cannot have the terminal from trying all the time.
const retryPause = 100 * time.Millisecond
