//go:build unix

package main

import (
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// The job has its own process group, and only the foreground group can read from a
// terminal. lockrun lends the terminal to the job only when the job first needs it,
// because in
//
//	lockrun ... -- ./job | less
//
// it is less that needs it. Shells treat their jobs the same way.

// passTerminal makes group to the terminal's foreground group, if the current one is
// from or is empty. It reports whether it did.
func passTerminal(from, to int) bool {
	fd, err := unix.Open("/dev/tty", unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC, 0)
	if err != nil {
		return false // no controlling terminal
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

// takeTerminal takes the terminal back, and reports whether the job had it.
func (j *job) takeTerminal() bool {
	return j.terminalGroup != 0 && passTerminal(j.terminalGroup, syscall.Getpgrp())
}

// suspend stops our own group, as the terminal would have done if the job had been in it,
// and returns when a shell continues it. If no shell started our group it returns soon.
func suspend(signals chan os.Signal) {
	if sid, err := unix.Getsid(0); err != nil || sid == syscall.Getpgrp() {
		time.Sleep(terminalRetryDelay)
		return
	}
	continued := make(chan os.Signal, 1)
	signal.Notify(continued, syscall.SIGCONT)
	defer signal.Stop(continued)
	// SIGTSTP is for the rest of the group: after Notify, Go does not stop on it. With Reset, the
	// runtime would still catch it, and could deliver it after we continue, like another Ctrl-Z.
	signal.Ignore(syscall.SIGTSTP)
	_ = syscall.Kill(0, syscall.SIGTSTP)
	_ = syscall.Kill(os.Getpid(), syscall.SIGSTOP)
	<-continued
	signal.Notify(signals, syscall.SIGTSTP)
}

// exit ends the process. If SIGINT ended the job, lockrun raises it too, for its
// whole group if the terminal sent it to the job alone.
func (e exitStatus) exit() {
	if e.interrupted {
		signal.Reset(os.Interrupt)
		to := os.Getpid()
		if e.hadTerminal {
			to = 0
		}
		_ = syscall.Kill(to, syscall.SIGINT)
		time.Sleep(killWait) // the signal may be delivered to another thread
	}
	os.Exit(e.code)
}

// killWait is how long a process may take to die of a signal.
const killWait = time.Second

// terminalRetryDelay keeps a job that cannot get the terminal from spinning.
const terminalRetryDelay = 100 * time.Millisecond
