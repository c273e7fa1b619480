package world

import (
	"runtime"
	"slices"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/faketime"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/subjects"
)

// A Host is the Machine of an application's replica. Its client is a supervisor: a crash kills only the program,
// and the client starts the next one, with the same addresses.
type Host interface {
	Machine
	// Start is like live.StartProgram. The client's faults reach the program until the next one starts.
	Start(command, env []string, onLine func(string)) (*live.Process, error)
	// Connected reports whether a program has connected to the client's proxy.
	Connected() bool
	// Direct is like Env().Server, without the proxies.
	Direct() subjects.Server
}

// Start implements Host.
func (in *incarnation) Start(command, env []string, onLine func(string)) (*live.Process, error) {
	p := &in.slot.program
	if p.fakeClock {
		clockEnv, err := p.fakeClockEnv()
		if err != nil {
			return nil, faketime.Unsupportedf("%v", err)
		}
		env = slices.Concat(env, clockEnv)
	}
	p.mu.Lock() // the program's first request may fire a fault
	defer p.mu.Unlock()
	process, err := in.slot.files.StartProgram(command, env, onLine)
	if err != nil {
		return nil, err
	}
	in.slot.run.stalls.Watch(process)
	in.process, p.process = process, process
	p.stopIfPaused()
	return process, nil
}

// Connected implements Host.
func (in *incarnation) Connected() bool {
	return slices.ContainsFunc(in.slot.proxies, func(p *live.Proxy) bool { return p.Counts().Accepted > 0 })
}

// Direct implements Host.
func (in *incarnation) Direct() subjects.Server {
	s := in.slot
	return subjects.Server{
		Addresses: backend.Addresses(s.run.server.instance, s.index), Directory: s.run.directory,
		Namespace: s.run.server.namespace, Credentials: s.access,
	}
}

// replicaTarget is like target, for a Host.
func (s *slot) replicaTarget() live.Client {
	signal := func(send func(*live.Process)) func() {
		return func() {
			if process := s.program.ownProcess(); process != nil {
				send(process)
			}
		}
	}
	c := live.Client{Proxies: s.proxies, Files: s.files, Clock: &s.program, Terminate: signal((*live.Process).Terminate), Restart: func() {}}
	c.KillMain = signal(func(p *live.Process) { _ = p.Orphan() }) // checkReplica has ruled out its error
	c.Crash = func() {
		s.current.client.Crash() // the machine never changes
		signal((*live.Process).Kill)()
	}
	if live.CanStop {
		c.Stop, c.Continue = s.program.stop, s.program.resume
	}
	return c
}

// checkReplica returns an error if f cannot reach an application's program.
func (p *programState) checkReplica(f fault.Fault) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case f.Effect == fault.KillMain && runtime.GOOS != "linux":
		return fault.UnsupportedError("the children of a program can be tracked only on Linux")
	case f.Effect == fault.ClockRate:
		return fault.UnsupportedError("only the wall clock of an application can be set")
	case f.Impact() == fault.Skews && p.wall != nil && p.process != nil:
		return p.wall.Reaches(p.process.PID())
	}
	return nil
}
