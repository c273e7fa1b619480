package faketime

// This file makes alarms and timerfds follow the clock of a Skipper, which keeps them in place of the kernel.

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/lockproof/lockproof/internal/live/trace"
)

// A timer is the setting of an alarm or a timerfd.
type timer struct {
	// due is never if the timer is not set. interval is 0 unless the timer repeats.
	due, interval time.Duration
}

// A timerfd is the timer behind a descriptor of timerfd_create(2), and behind all copies of that descriptor.
type timerfd struct {
	timer
	// process and fd say where it was last seen.
	process, fd int
	// ticks counts the expiries that its owner had not read at the latest of them.
	ticks uint64
}

// A mark identifies a timerfd: Sec is a serial number, and Nsec the ID of its clock. The Skipper stores it as the
// interval of the kernel's timer, which is never started. So every copy of the descriptor carries it, in any process.
//
// Holding a copy of its own would be simpler, but epoll(7) would then go on reporting a timerfd that has been closed.
type mark = unix.Timespec

func (s *Skipper) timerRules() []trace.Rule {
	return []trace.Rule{
		{Call: unix.SYS_ALARM, Enter: s.alarm},
		{Call: unix.SYS_SETITIMER, When: []trace.Condition{trace.Equal(0, uint32(unix.ItimerReal))}, Enter: s.setitimer},
		{Call: unix.SYS_TIMERFD_CREATE, Enter: s.timerfdCreate},
		{Call: unix.SYS_TIMERFD_SETTIME, Enter: s.timerfdSettime},
	}
}

func (s *Skipper) alarm(t *trace.Thread) {
	left := s.setTimer(&s.members[t.Process].alarm, time.Duration(uint32(t.Call.Args[0]))*time.Second, 0)
	t.Skip(int64((left + time.Second - 1) / time.Second))
}

func (s *Skipper) setitimer(t *trace.Thread) {
	s.exchange(t, &s.members[t.Process].alarm, timeval, t.Call.Args[1], t.Call.Args[2], 0)
}

func (s *Skipper) timerfdCreate(t *trace.Thread) {
	t.AfterCall(func(fd int64) {
		if own, err := borrow(t.Process, int(fd)); err == nil { // otherwise timerfdSettime finds no mark
			s.marks++
			_ = stopTimerfd(own, mark{Sec: s.marks, Nsec: int64(uint32(t.Call.Args[0]))})
			_ = unix.Close(own)
		}
	})
}

func (s *Skipper) timerfdSettime(t *trace.Thread) {
	fd := int(int32(t.Call.Args[0]))
	own, id, ok := borrowTimerfd(t.Process, fd)
	if ok {
		defer unix.Close(own)
	}
	if !ok || stopTimerfd(own, id) != nil {
		s.fail(t.Process, "sets a timerfd that cannot be followed")
		return
	}
	m := s.timerfds[id]
	if m == nil {
		m = &timerfd{due: never}
		s.timerfds[id] = m
	}
	m.process, m.fd = t.Process, fd
	var origin time.Duration
	if t.Call.Args[1]&unix.TFD_TIMER_ABSTIME != 0 {
		origin = s.reading(t, uint32(id.Nsec))
	}
	s.exchange(t, &m.timer, timespec, t.Call.Args[2], t.Call.Args[3], origin)
}

// stopTimerfd makes a timerfd of this process forget that it has expired, and gives it the mark id.
func stopTimerfd(own int, id mark) error {
	return unix.TimerfdSettime(own, 0, &unix.ItimerSpec{Interval: id}, nil)
}

// borrowTimerfd is like borrow, and also returns the descriptor's mark. ok is false if it has none.
func borrowTimerfd(process, fd int) (own int, id mark, ok bool) {
	own, err := borrow(process, fd)
	if err != nil {
		return 0, id, false
	}
	var setting unix.ItimerSpec
	if unix.TimerfdGettime(own, &setting) != nil || setting.Interval.Sec == 0 {
		_ = unix.Close(own)
		return 0, id, false
	}
	return own, setting.Interval, true
}

// exchange executes a call that sets the timer m from the address "next", and stores its previous setting at "previous".
// A setting is an interval and a value. The value is 0 to stop the timer, and otherwise the origin plus the delay.
func (s *Skipper) exchange(t *trace.Thread, m *timer, f timeFormat, next, previous uint64, origin time.Duration) {
	interval := f.read(t, next)
	delay := f.read(t, next+timeSize)
	if delay != 0 {
		delay = max(1, delay-origin)
	}
	f.write(t, previous, m.interval) // fails for a null pointer
	f.write(t, previous+timeSize, s.setTimer(m, delay, interval))
	t.Skip(0)
}

// setTimer sets m, or stops it if the delay is 0. It returns the time that was left, or 0 if m was not set.
func (s *Skipper) setTimer(m *timer, delay, interval time.Duration) (left time.Duration) {
	if m.due != never {
		left = max(time.Microsecond, m.due-s.now())
	}
	m.due = never
	m.interval = interval
	if delay != 0 {
		m.due = min(never, s.now()+delay)
	}
	s.next = min(s.next, m.due)
	return left
}

// expireTimers fires the timers that are due, and returns when the next one is.
func (s *Skipper) expireTimers(now time.Duration) (next time.Duration) {
	next = never
	for id, m := range s.members {
		if m.alarm.due <= now {
			s.disturb(m)
			m.alarm.advance(now)
			_ = unix.Kill(id, unix.SIGALRM) // fails if the process has just ended
		}
		next = min(next, m.alarm.due)
	}
	for id, m := range s.timerfds {
		if m.due <= now {
			s.rested = -1
			s.tick(id, m, now)
		}
		if m.due == never {
			delete(s.timerfds, id)
		}
		next = min(next, m.due)
	}
	return next
}

// advance moves a timer that is due on to its next expiry, and returns how many it has had.
func (m *timer) advance(now time.Duration) (expiries uint64) {
	if m.interval == 0 {
		m.due = never
		return 1
	}
	n := 1 + (now-m.due)/m.interval
	m.due = min(never, m.due+n*m.interval)
	return uint64(n)
}

// tick makes a timerfd that is due readable. It wakes the readers before it returns, unlike a timer of the kernel.
func (s *Skipper) tick(id mark, m *timerfd, now time.Duration) {
	own, ok := s.findTimerfd(id, m)
	if !ok {
		m.due = never
		return
	}
	defer unix.Close(own)
	if unread, _ := unix.Poll([]unix.PollFd{{Fd: int32(own), Events: unix.POLLIN}}, 0); unread <= 0 {
		m.ticks = 0
	}
	m.ticks += m.advance(now)
	const setTicks = 0x40085400 // TFD_IOC_SET_TICKS; see timerfd_create(2)
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(own), setTicks, uintptr(unsafe.Pointer(&m.ticks))); errno != 0 {
		s.fail(m.process, "has a timerfd that cannot be made to expire")
	}
}

// passesDescriptors matches the file in /proc/PID/fdinfo of a Unix socket that holds descriptors in transit.
var passesDescriptors = regexp.MustCompile(`(?m)^scm_fds:\s*[1-9]`)

// findTimerfd borrows a descriptor with the mark id, and notes its place in m. ok is false if all were closed.
func (s *Skipper) findTimerfd(id mark, m *timerfd) (own int, ok bool) {
	has := func(process, fd int) bool {
		var found mark
		if own, found, ok = borrowTimerfd(process, fd); ok && found != id {
			_ = unix.Close(own)
			ok = false
		}
		return ok
	}
	if has(m.process, m.fd) {
		return own, true
	}
	receiver := 0 // a process to which the timerfd may be on its way
	for process := range s.members {
		dir := fmt.Sprintf("/proc/%d", process)
		descriptors, _ := os.ReadDir(dir + "/fd") // fails if the process has just ended
		for _, d := range descriptors {
			fd, _ := strconv.Atoi(d.Name())
			switch target, _ := os.Readlink(filepath.Join(dir, "fd", d.Name())); {
			case target == "anon_inode:[timerfd]" && has(process, fd):
				m.process, m.fd = process, fd
				return own, true
			case strings.HasPrefix(target, "socket:"):
				if info, _ := os.ReadFile(filepath.Join(dir, "fdinfo", d.Name())); passesDescriptors.Match(info) {
					receiver = process
				}
			}
		}
	}
	if receiver != 0 {
		s.fail(receiver, "has been sent a descriptor that may be a timerfd, and has not received it in time")
	}
	return 0, false
}
