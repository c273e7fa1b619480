//go:build linux && (amd64 || arm64)

package faketime

// This file keeps track of which process reads which Clock, and tells each process its offsets.

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/lockproof/lockproof/internal/live/trace"
)

// A tree is a traced program and its descendants. Only the tracer's goroutine uses it.
type tree struct {
	// clock is that of the first process.
	clock     *Clock
	processes map[int]*process // by ID
	// started is set once the first process is known.
	started bool
}

// A process is a member of a tree.
type process struct {
	clock *Clock
	// vdso is nil if the process reads the host's clock, as it does until it has loaded its first program.
	vdso *vdso
}

func newTree(c *Clock) *tree { return &tree{clock: c, processes: map[int]*process{}} }

// hook returns the hook that gives the processes their clock.
func (tr *tree) hook() trace.Hook {
	rules := slices.Concat(tr.readingRules(wallClocks), tr.deadlineRules())
	return trace.Hook{Rules: rules, Start: tr.start, Exec: tr.exec, Exit: tr.exit}
}

// start gives a new process the clock of its parent. The process has a copy of its parent's vDSO, in which the
// offsets may be outdated already.
func (tr *tree) start(t *trace.Thread) {
	if t.ID != t.Process {
		return
	}
	p := &process{clock: tr.clock}
	switch parent := tr.processes[t.Parent]; {
	case parent != nil && parent.vdso != nil:
		p.clock = parent.clock
		p.attach(t.Process, parent.vdso.inherit)
	case parent == nil && tr.started: // its parent has been killed just now
		p.attach(t.Process, openVDSO)
	}
	tr.processes[t.Process] = p
	tr.started = true
}

// exec patches the new vDSO that a process gets with each program.
func (tr *tree) exec(t *trace.Thread) {
	p := tr.processes[t.Process]
	p.detach()
	p.attach(t.Process, patchVDSO)
	if slices.Contains(remoteControls, programName(t.Process)) {
		p.clock.mu.Lock()
		defer p.clock.mu.Unlock()
		p.clock.fail(t.Process, errors.New("the program that it runs is not one of its descendants"))
	}
}

// remoteControls are the usual programs that have another process run a command, where no Clock reaches it.
var remoteControls = []string{"docker", "podman", "nerdctl", "kubectl", "ssh"}

func (tr *tree) exit(t *trace.Thread) {
	if t.ID == t.Process {
		tr.processes[t.Process].detach()
		delete(tr.processes, t.Process)
	}
}

// attach makes p follow its clock. The open function returns the patched vDSO of the process with the given ID.
func (p *process) attach(id int, open func(id int) (*vdso, error)) {
	v, err := open(id)
	c := p.clock
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		p.vdso = v
		c.patched[v] = true
		err = v.write(c.offsets())
	}
	if err != nil && !hasDied(err) {
		c.fail(id, err)
	}
}

// detach undoes attach.
func (p *process) detach() {
	if p.vdso == nil {
		return
	}
	p.clock.mu.Lock()
	defer p.clock.mu.Unlock()
	delete(p.clock.patched, p.vdso)
	_ = p.vdso.memory.Close() // writes are not buffered
	p.vdso = nil
}

// hasDied reports whether err, from a file in /proc, only says that the process or its program has ended.
func hasDied(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, unix.ESRCH) || errors.Is(err, unix.ENOENT)
}

// wallClocks are the clocks of clock_gettime(2) that move when the time of day is set.
var wallClocks = []uint32{unix.CLOCK_REALTIME, unix.CLOCK_REALTIME_COARSE, unix.CLOCK_REALTIME_ALARM, unix.CLOCK_TAI}

// monotonicClocks are the other clocks of clock_gettime(2), apart from those of CPU time.
var monotonicClocks = []uint32{
	unix.CLOCK_MONOTONIC, unix.CLOCK_MONOTONIC_RAW, unix.CLOCK_MONOTONIC_COARSE, unix.CLOCK_BOOTTIME, unix.CLOCK_BOOTTIME_ALARM,
}

// offsets returns what c adds to each clock of the host. c.mu must be held.
func (c *Clock) offsets() (o offsets) {
	for _, id := range wallClocks {
		o[id] = c.skipped + c.offset
	}
	for _, id := range monotonicClocks {
		o[id] = c.skipped
	}
	return o
}

// offsetOf returns what c adds to the clock with the given ID.
func (c *Clock) offsetOf(id uint32) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if o := c.offsets(); id < uint32(len(o)) {
		return o[id]
	}
	return 0
}

// publish tells all processes the offsets of c. c.mu must be held.
func (c *Clock) publish() {
	o := c.offsets()
	for v := range c.patched {
		if err := v.write(o); err != nil && !hasDied(err) {
			c.fail(v.process, err)
		}
	}
}

// programName returns the name of a process's program, for a message.
func programName(process int) string {
	name, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", process))
	if err != nil {
		return "a program"
	}
	return strings.TrimSpace(string(name))
}
