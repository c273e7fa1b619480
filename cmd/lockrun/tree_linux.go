package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// clockIsShared is true because lock.SystemRuntime uses CLOCK_BOOTTIME, which the job
// can read.
const clockIsShared = true

// dieWithParent has the kernel kill the first process if the watcher is killed,
// even if lockrun is killed with it.
func dieWithParent(attr *syscall.SysProcAttr) { attr.Pdeathsig = syscall.SIGKILL }

// adoptOrphans makes this process a child subreaper (prctl(2)): a descendant whose
// parent exits becomes its child, so none can leave its tree.
func adoptOrphans() error {
	if self, _ := os.Readlink("/proc/self"); self != strconv.Itoa(os.Getpid()) {
		return errors.New("cannot track processes: mount /proc for this PID namespace")
	}
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("cannot track processes: PR_SET_CHILD_SUBREAPER: %w", err)
	}
	return nil
}

// signal sends s once to every descendant of the watcher. It signals whole groups
// where it can, because the kernel then includes a child that is being forked.
func (t tree) signal(s syscall.Signal) {
	_ = syscall.Kill(-t.watcher, s)
	signaled := map[int]bool{t.watcher: true}
	watcherGroup, _ := syscall.Getpgid(t.watcher)
	all := &scan{inside: map[int]bool{t.watcher: true}}
	all.run(func(p procStat) {
		foreign := p.group == t.lockrunGroup || p.group == watcherGroup || !all.ownsGroup(p.group)
		if foreign || s == syscall.SIGKILL { // it may have changed its group since
			_ = syscall.Kill(p.pid, s)
		}
		if !foreign && !signaled[p.group] {
			signaled[p.group] = true
			_ = syscall.Kill(-p.group, s)
		}
	})
}

// orphansGone is always true: orphans are adopted and waited for like children.
func (tree) orphansGone() bool { return true }

// orphanKiller returns a function that kills and reaps the descendants of this
// process. It spares those that exist now, and theirs: after "exec lockrun" they
// are the shell's children and not the job's.
func orphanKiller() func() {
	self := os.Getpid()
	var spared []procStat
	(&scan{inside: map[int]bool{self: true}}).run(func(p procStat) { spared = append(spared, p) })
	return func() {
		repeat(nil, func() bool {
			all := &scan{inside: map[int]bool{self: true}}
			for _, p := range spared {
				if now, ok := readStat(p.pid); ok && now.started == p.started {
					all.inside[p.pid] = false
				}
			}
			// A child stays visible until we reap it, so an empty scan has missed nothing.
			empty := true
			all.run(func(p procStat) {
				empty = false
				_ = syscall.Kill(p.pid, syscall.SIGKILL)
				_ = syscall.Kill(-p.pid, syscall.SIGKILL)
				_, _ = syscall.Wait4(p.pid, nil, syscall.WNOHANG, nil)
			})
			return empty
		})
	}
}

// scan is one search of /proc for the descendants of a process. It does not use
// /proc/PID/task/TID/children, which some kernels lack.
type scan struct {
	inside map[int]bool // whether a process is in the tree, where known; at first the root
	visit  func(procStat)
}

// run calls visit for each descendant as soon as it is found, parents before their
// children. It begins with the newest process, to catch one that keeps forking
// and exiting.
func (s *scan) run(visit func(procStat)) {
	s.visit = visit
	var names []string
	if dir, err := os.Open("/proc"); err == nil {
		names, _ = dir.Readdirnames(-1)
		_ = dir.Close()
	}
	load, _ := os.ReadFile("/proc/loadavg") // ends with the newest ID
	names = append(names, string(bytes.TrimSpace(load[bytes.LastIndexByte(load, ' ')+1:])))
	for _, name := range slices.Backward(names) {
		if pid, err := strconv.Atoi(name); err == nil {
			s.contains(pid)
		}
	}
}

// contains reports whether a process is in the tree, and visits it the first time.
func (s *scan) contains(pid int) bool {
	if inside, known := s.inside[pid]; known {
		return inside
	}
	s.inside[pid] = false
	p, ok := readStat(pid)
	for ok && !s.contains(p.parent) {
		if p.parent == 0 || exists(p.parent) {
			return false
		}
		exited := p.parent // since p was read, so p has been adopted
		p, ok = readStat(pid)
		ok = ok && p.parent != exited
	}
	if ok {
		s.inside[pid] = true
		s.visit(p)
	}
	return ok
}

// ownsGroup reports whether the leader of a descendant's group is a descendant too,
// or has exited. Groups 0 and 1 mean something else to kill(2).
func (s *scan) ownsGroup(group int) bool { return group > 1 && (s.contains(group) || !exists(group)) }

// procStat is a part of /proc/PID/stat.
type procStat struct {
	pid, parent, group int
	started            string // tells apart processes that had the same ID
}

// Fields of /proc/PID/stat, counted from the one after the name.
const parentField, groupField, startedField, exitSignalField = 1, 2, 19, 35

// readStat returns false if there is no such process, or pid is a secondary thread.
func readStat(pid int) (procStat, bool) {
	text, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	// "PID (NAME) STATE PARENT GROUP ...", where NAME may contain anything (proc(5)).
	fields := bytes.Fields(text[bytes.LastIndexByte(text, ')')+1:])
	if err != nil || len(fields) <= exitSignalField || string(fields[exitSignalField]) == "-1" {
		return procStat{}, false
	}
	parent, parentErr := strconv.Atoi(string(fields[parentField]))
	group, groupErr := strconv.Atoi(string(fields[groupField]))
	return procStat{pid, parent, group, string(fields[startedField])}, parentErr == nil && groupErr == nil
}
