//go:build unix && !linux

package main

import "syscall"

// clockIsShared is false because a job has no /proc/uptime to read the clock of lock.SystemRuntime from.
const clockIsShared = false

// signal sends s to the job's group. If the first process has left that, as
// timeout(1) does, it sends s to the new group too.
func (t tree) signal(s syscall.Signal) {
	_ = syscall.Kill(-t.watcher, s)
	if t.first > 0 {
		_ = syscall.Kill(-t.first, s)
	}
}

// orphansGone reports whether those groups are empty. Orphans become children of
// process 1 here, so they cannot be waited for.
func (t tree) orphansGone() bool { return !exists(-t.watcher) && (t.first == 0 || !exists(-t.first)) }

// These need Linux.

func dieWithParent(*syscall.SysProcAttr) {}
func adoptOrphans() error                { return nil }
func orphanKiller() func()               { return func() {} }
