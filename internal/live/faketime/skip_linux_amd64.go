package faketime

// This file decides when the clock skips, and by how much.
//
// The clock of a Skipper is the host's plus the time skipped so far. So it runs at the normal rate while any thread
// runs or waits for a CPU or a disk, and a program that starves its own heartbeat does so here too. The clock jumps only
// when nothing can happen until the next timeout: all threads sleep, and the kernel holds no data for any of them.

import (
	"bytes"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/lockproof/lockproof/internal/live/trace"
)

// A Skipper runs one program and its descendants on a clock that can skip time. The program decides when it does, by
// calling [FastForward]. A Skipper is safe for concurrent use.
type Skipper struct {
	// skipped is the sum of all jumps, in nanoseconds.
	skipped atomic.Int64
	// observed is the argument of Observe.
	observed atomic.Pointer[func() Delays]

	// mu guards the changes of the members map, and its use by other goroutines than the tracer's.
	// That goroutine alone uses the other fields.
	mu      sync.Mutex
	members map[int]*member // by the ID of the process
	threads map[*trace.Thread]*thread
	tree    *tree
	// root is the ID of the first process.
	root int
	// began is the host's time of day at the start, since 1970. uptime is the file /proc/uptime.
	began  time.Duration
	uptime fileID
	// clocks has the wall clocks, by their IDs. The one with the ID 0 has no offset.
	clocks  map[int64]*Clock
	transit transit
	// timerfds has the timerfds that are set, and marks counts all that were ever created.
	timerfds map[mark]*timerfd
	marks    int64
	// origin is the time from which the now method counts.
	origin time.Time
	// next is no later than the next timeout.
	next time.Duration
	// awake is the thread that is most likely not to sleep, or nil.
	awake *thread
	// rested is the CPU time that the processes other than servers had used at the latest jump. It is -1 if
	// something may have woken one of them since.
	rested time.Duration
	// session is the present call of FastForward, or nil.
	session *session
}

// A member is one of the processes of a Skipper.
type member struct {
	alarm timer
	role  role
	// looked has the time that had been skipped when the process first looked at a file; see noteLook.
	looked map[fileID]time.Duration
	// problem says what the process has done that does not work on this clock, or is "".
	problem string
}

// A role is what a process is for. A child has that of its parent; see also readEnvironment.
type role int

const (
	worker  role = iota // the first process
	program             // a process that belongs to a child.Family, as the programs under test do
	server              // any other descendant of the first process
)

// A thread is one of the threads of a Skipper.
type thread struct {
	*trace.Thread
	process *member
	// stat is a descriptor of its file "stat" in /proc.
	stat int
	// wait is its present call if that has a timeout, or nil.
	wait *wait
	// suspended is its last such call if a signal has interrupted that, and the kernel may resume it.
	suspended *wait
	// locking is set while it waits for the lock of a file.
	locking bool
}

// StartSkipper starts cmd under a new Skipper, and is otherwise like trace.Start. The caller should check [CanSkip] first.
func StartSkipper(cmd *exec.Cmd, ended func(error)) (*Skipper, error) {
	host := newClock()
	s := &Skipper{
		members:  map[int]*member{},
		threads:  map[*trace.Thread]*thread{},
		tree:     newTree(host),
		clocks:   map[int64]*Clock{0: host},
		timerfds: map[mark]*timerfd{},
		next:     never,
		began:    hostTime(unix.CLOCK_REALTIME_COARSE),
		uptime:   identify("/proc/uptime"),
		origin:   time.Now(),
	}
	hook := trace.Hook{
		Rules: slices.Concat(
			s.requestRules(), s.waitRules(), s.timerRules(), s.transitRules(), s.fileRules(), s.refusalRules(),
			s.tree.readingRules(monotonicClocks),
		),
		Start: s.start,
		Exec:  s.exec,
		Exit:  s.exit,
		Poll:  s.poll,
		Idle:  s.idle,
	}
	return s, trace.Start(cmd, ended, hook, s.tree.hook())
}

// Processes returns the IDs of the processes that are running.
func (s *Skipper) Processes() []int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.members))
}

// Skipped returns how much time has been skipped.
func (s *Skipper) Skipped() time.Duration { return time.Duration(s.skipped.Load()) }

// Observe sets the source of [ObservedDelays]. The function returns the delays of the Skipper's processes and of this
// process, by the host's clock.
func (s *Skipper) Observe(delays func() Delays) { s.observed.Store(&delays) }

// now returns how much time has passed for the programs.
func (s *Skipper) now() time.Duration { return time.Since(s.origin) + s.Skipped() }

// hostTime reads a clock of the host. It returns 0 if there is no such clock.
func hostTime(id int32) time.Duration {
	var ts unix.Timespec
	_ = unix.ClockGettime(id, &ts)
	return time.Duration(ts.Nano())
}

func (s *Skipper) start(t *trace.Thread) {
	if t.ID == t.Process {
		m := &member{alarm: timer{due: never}, looked: map[fileID]time.Duration{}}
		if parent := s.members[t.Parent]; parent != nil {
			m.role = parent.role
		}
		s.mu.Lock()
		s.members[t.Process] = m
		s.mu.Unlock()
	}
	if s.root == 0 {
		s.root = t.Process
	}
	// If this fails, the thread never seems to sleep.
	stat, _ := unix.Open(fmt.Sprintf("/proc/%d/task/%d/stat", t.Process, t.ID), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	s.threads[t] = &thread{Thread: t, process: s.members[t.Process], stat: stat}
}

func (s *Skipper) exec(t *trace.Thread) {
	s.threads[t].wait = nil
	s.threads[t].locking = false
	if t.Parent == s.root {
		s.readEnvironment(t)
	}
}

func (s *Skipper) exit(t *trace.Thread) {
	_ = unix.Close(s.threads[t].stat) // it was only read
	delete(s.threads, t)
	s.awake = nil
	if t.ID == t.Process {
		s.mu.Lock()
		delete(s.members, t.Process)
		s.mu.Unlock()
	}
	if len(s.threads) == 0 {
		s.transit.close()
	}
}

// poll ends the waits whose time has come. The kernel would end them too, but too late by the time skipped meanwhile.
func (s *Skipper) poll() bool {
	if s.now() >= s.next {
		s.expire()
	}
	return true
}

// expire ends the waits and fires the timers that are due, and updates s.next.
func (s *Skipper) expire() {
	now := s.now()
	s.next = s.expireTimers(now)
	for _, t := range s.threads {
		if t.wait == nil {
			continue
		}
		if t.wait.due <= now {
			s.disturb(t.process)
		}
		s.next = min(s.next, t.wait.expire(t.Thread, now))
	}
}

// disturb notes that a process is about to be woken; see Skipper.rested.
func (s *Skipper) disturb(m *member) {
	if m.role != server {
		s.rested = -1
	}
}

// Nothing tells a tracer that a thread has begun to sleep without a timeout, so it must look. The interval doubles
// for as long as no thread stops, from minNap to about a millisecond. A stop ends the nap, by its SIGCHLD.
const (
	minNap       = 15 * time.Microsecond
	maxDoublings = 6
)

// idle skips to the next timeout if it can, and otherwise sleeps briefly.
func (s *Skipper) idle(n int) {
	if s.session != nil && s.trySkip() {
		return
	}
	nap := unix.NsecToTimespec(int64(max(0, min(minNap<<min(n, maxDoublings), s.next-s.now()))))
	_ = unix.Nanosleep(&nap, nil)
}

// trySkip moves the clock to the next timeout if nothing can happen before that, and reports whether it did.
func (s *Skipper) trySkip() bool {
	if s.awake != nil && !s.awake.sleeps() { // the usual case, and much quicker than the rest
		return false
	}
	// The threads cannot all be looked at in the same instant. One that was seen to sleep may have been woken by
	// another since. But that other thread has then used some CPU time.
	used := s.cpuTime()
	s.expire()
	if s.next == never || !s.atRest(used) || trace.Pending() || s.cpuTime() != used {
		return false
	}
	s.rested = used.others
	jump := max(0, s.next-s.now())
	s.session.noteJump(s.Skipped())
	s.skipped.Add(int64(jump))
	for _, c := range s.clocks {
		c.setSkipped(s.Skipped())
	}
	// The kernel accounts for CPU time only when a thread leaves its CPU, which may have been too late for the test above.
	if jump >= longDelay && s.cpuTime() != used {
		s.session.overtaken = true
	}
	return true
}

// setSkipped sets the time that was skipped, and tells the processes.
func (c *Clock) setSkipped(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.skipped = d
	c.publish()
}

// atRest reports whether no data is in transit, and every thread sleeps. The argument is the CPU time so far.
func (s *Skipper) atRest(used cpuTimes) bool {
	// Most jumps follow a server's periodic work, as Redis does ten times a second. A server can wake a program only
	// by TCP. So if nothing else has run and no server has sent anything, the programs still sleep.
	onlyServers := used.others == s.rested && s.transit.serversAreSilent()
	if !onlyServers {
		s.rested = -1 // or the next try would take what a server has sent for old news
		if !s.transit.isEmpty(s.session) {
			return false
		}
	}
	for _, t := range s.threads {
		if onlyServers && t.process.role == program {
			continue
		}
		if !t.sleeps() {
			s.awake = t
			return false
		}
	}
	s.awake = nil
	return true
}

// sleeps reports whether t waits for an event or a signal, or has ended. A wait for the disk does not count.
func (t *thread) sleeps() bool {
	// The file begins "ID (NAME) STATE", and the name has at most 15 bytes; see proc_pid_stat(5).
	var text [32]byte
	n, _ := unix.Pread(t.stat, text[:], 0)
	end := bytes.LastIndexByte(text[:max(0, n)], ')')
	if end < 0 || t.locking && !t.Paused {
		return false
	}
	state := text[end+len(") ")]
	return state == 'S' || state == 'Z' || state == 't' && t.Paused
}

// cpuTimes has sums of the CPU time that processes have used.
type cpuTimes struct{ servers, others time.Duration }

func (s *Skipper) cpuTime() (sum cpuTimes) {
	const schedulerClock = 2 // CPUCLOCK_SCHED, as in clock_getcpuclockid(3)
	for id, m := range s.members {
		used := hostTime(int32(^id<<3 | schedulerClock))
		if m.role == server {
			sum.servers += used
		} else {
			sum.others += used
		}
	}
	return sum
}

// fail records that a process has done something that does not work on this clock. The text continues the name of
// its program. The problem lasts as long as the process, which may serve several sessions.
func (s *Skipper) fail(process int, text string) {
	m := s.members[process]
	if m.problem == "" {
		m.problem = programName(process) + " " + text
	}
	if s.session != nil {
		s.session.fail(m.problem)
	}
}

// CanSkip returns nil if a [Skipper] works on this host. Otherwise the error gives the reason, and wraps
// errors.ErrUnsupported. The first call tries it.
func CanSkip() error { return skipTrial() }
