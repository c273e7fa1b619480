package faketime

// This file carries the requests of a skipping process to its Skipper, and answers them.
//
// A request is a system call that the kernel does not know, and at which the tracer stops the thread. A pipe would
// not do, because time would be skipped while the thread waited for the reply.

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/lockproof/lockproof/internal/live/child"
	"github.com/lockproof/lockproof/internal/live/trace"
)

// The call is prctl(requestOption, buffer, length of the request, length of the buffer). It returns the length of the
// reply, which is in the buffer if it fits. Both are in JSON.
const requestOption = 0x4c6f636b

// ask sends a request, and returns the reply. It fails if no Skipper has started this process.
func ask(q request) (r reply, err error) {
	text, err := json.Marshal(q)
	if err != nil {
		return r, err
	}
	for size := uintptr(4096); ; size *= 8 { // only opDelays can have a long reply, and it can be repeated
		buffer := make([]byte, size)
		copy(buffer, text)
		n, _, errno := unix.Syscall6(unix.SYS_PRCTL, requestOption, uintptr(unsafe.Pointer(&buffer[0])), uintptr(len(text)), size, 0, 0)
		if errno != 0 {
			return r, errors.New("this process was not started on a clock that can skip time")
		}
		if n <= size {
			return r, json.Unmarshal(buffer[:n], &r)
		}
	}
}

func (s *Skipper) requestRules() []trace.Rule {
	enter := func(t *trace.Thread) {
		var q request
		if t.Process != s.root || json.Unmarshal(t.Read(t.Call.Args[1], t.Call.Args[2]), &q) != nil {
			return // the kernel refuses the call
		}
		text, _ := json.Marshal(s.answer(q)) // fails only for a time beyond the year 9999
		t.Write(t.Call.Args[1], text[:min(uint64(len(text)), t.Call.Args[3])])
		t.Skip(int64(len(text)))
	}
	return []trace.Rule{{Call: unix.SYS_PRCTL, When: []trace.Condition{trace.Equal(0, requestOption)}, Enter: enter}}
}

func (s *Skipper) answer(q request) (r reply) {
	switch {
	case q.Op == opBegin:
		s.session = &session{lastJump: time.Now()}
		for _, m := range s.members {
			s.session.fail(m.problem)
		}
	case q.Op == opClock:
		r.Problem = errorText(s.clock(q.Clock).Set(q.Offset))
	case s.session == nil:
	case q.Op == opEnd:
		r.Problem = cmp.Or(s.session.problem, errorText(s.clock(0).Err()))
		r.Overtaken = s.session.overtaken
		s.session = nil
	case q.Op == opDelays && s.observed.Load() != nil:
		r.Delays = s.session.convert((*s.observed.Load())(), s.Skipped())
	}
	return r
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// clock returns the wall clock with the given ID, which it creates if necessary.
func (s *Skipper) clock(id int64) *Clock {
	if s.clocks[id] == nil {
		s.clocks[id] = newClock()
		s.clocks[id].setSkipped(s.Skipped())
	}
	return s.clocks[id]
}

// readEnvironment is called when a child of the first process has loaded a program. Its environment says whether that
// is a program under test, and may name its clock.
func (s *Skipper) readEnvironment(t *trace.Thread) {
	m := s.members[t.Process]
	if m.role == worker {
		m.role = server
	}
	environ, _ := os.ReadFile(fmt.Sprintf("/proc/%d/environ", t.Process)) // fails only if the process has been killed
	for variable := range strings.SplitSeq(string(environ), "\x00") {
		name, value, _ := strings.Cut(variable, "=")
		switch id, _ := strconv.ParseInt(value, 10, 64); name {
		case child.MarkVariable:
			m.role = program
		case clockVariable:
			p := s.tree.processes[t.Process]
			p.detach() // the hook of the tree attaches it again
			p.clock = s.clock(id)
		}
	}
}

// A session is one call of FastForward.
type session struct {
	// problem is the first that any process has had; see Skipper.fail.
	problem   string
	overtaken bool
	// lastJump is the host's time of the latest jump, or else of the session's start.
	lastJump time.Time
	// stretches are the intervals between two jumps that lasted for longDelay or more.
	stretches []stretch
}

// fail records a problem, unless there is one already.
func (s *session) fail(problem string) { s.problem = cmp.Or(s.problem, problem) }

// longDelay is the shortest delay that matters. Package stall takes a shorter one for ordinary lateness.
const longDelay = 20 * time.Millisecond

// A stretch is an interval of the host's clock in which no time was skipped.
type stretch struct {
	Span
	// skipped is how far the programs' clock was ahead of the host's.
	skipped time.Duration
}

// noteJump ends the present stretch, before which the given time had been skipped.
func (s *session) noteJump(skipped time.Duration) {
	now := time.Now()
	if now.Sub(s.lastJump) >= longDelay {
		s.stretches = append(s.stretches, stretch{Span{s.lastJump, now}, skipped})
	}
	s.lastJump = now
}

// convert converts delays from the host's clock to the programs'. A stall is measured by sampling, so its span may
// include jumps, and all the time that they skipped. But the clock cannot jump while a thread waits for a CPU. So only
// the parts of the span that lie in a long stretch count.
func (s *session) convert(host Delays, skipped time.Duration) Delays {
	d := Delays{Lateness: host.Lateness}
	present := stretch{Span{s.lastJump, time.Now()}, skipped}
	for _, in := range append(slices.Clip(s.stretches), present) {
		for _, stall := range host.Stalls {
			if stall.From.Before(in.From) {
				stall.From = in.From
			}
			if stall.To.After(in.To) {
				stall.To = in.To
			}
			if stall.From.Before(stall.To) {
				d.Stalls = append(d.Stalls, Span{stall.From.Add(in.skipped), stall.To.Add(in.skipped)})
			}
		}
	}
	return d
}

var skipTrial = sync.OnceValue(func() error {
	if err := Available(); err != nil {
		return err
	}
	var s *Skipper
	output, err := runTrial(skipTest, func(cmd *exec.Cmd, ended func(error)) (err error) {
		s, err = StartSkipper(cmd, ended)
		return err
	})
	if err == nil && s.Skipped() == 0 {
		err = errors.New("the threads of a program never seem to sleep")
	}
	if err != nil {
		return Unsupportedf("this kernel or container does not allow time to be skipped (%s)", cmp.Or(output, err.Error()))
	}
	return nil
})

// skipTest is the os.Args[0] with which this executable only calls skipSome.
const skipTest = "lockproof-skip-test"

func init() {
	if len(os.Args) == 0 || os.Args[0] != skipTest {
		return
	}
	if err := skipSome(); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	os.Exit(0)
}

// skipSome skips some time, with what not every kernel allows: a timerfd, and a connection that the Skipper must inspect.
func skipSome() error {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		return err
	}
	timer, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, 0)
	if err != nil {
		return err
	}
	if err := unix.TimerfdSettime(timer, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(trialTimeout / 3))}, nil); err != nil {
		return err
	}
	if err := FastForward(func() { time.Sleep(trialTimeout / 2) }); err != nil && !errors.Is(err, ErrOvertaken) {
		return err
	}
	if expired, _ := unix.Poll([]unix.PollFd{{Fd: int32(timer), Events: unix.POLLIN}}, 0); expired != 1 {
		return errors.New("a timerfd cannot be made to expire")
	}
	return errors.Join(conn.Close(), listener.Close())
}
