package world

// This file adapts the live world to a subject that is an application, that is, an unmodified
// executable. Each client runs one copy of the executable. A copy is called a replica.

import (
	"runtime"
	"slices"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/locktest/subject"
)

// A Host is the Machine on which a replica of an application runs.
//
// A Host runs a supervisor, which is Go code that implements the interface [Client]. The supervisor
// starts the replica's process by calling Start. A crash fault kills only that process. The Host
// and its proxies survive, so the replica's next process connects to the same addresses.
type Host interface {
	Machine
	// Start starts a process of the replica, with exactly the environment env, and calls onLine for
	// each line of its output; see live.StartProgram. The faults of this client act on the process
	// until Start is called again.
	Start(command, env []string, onLine func(string)) (*live.Process, error)
	// Connected reports whether any process of the replica has connected to one of the client's
	// proxies.
	Connected() bool
	// Direct is like Env().Server, but has the addresses of the server itself instead of those of
	// the proxies. No network fault affects a connection to these addresses.
	Direct() subject.Server
}

// Start implements Host.
func (in *incarnation) Start(command, env []string, onLine func(string)) (_ *live.Process, err error) {
	p := &in.slot.program
	launcher := live.Launcher{Files: in.slot.files}
	if p.fakeClock {
		if launcher.Clock, err = p.wallClock(); err != nil {
			return nil, err
		}
	}
	// Take the mutex before the process starts. The very first request of the process may fire a
	// fault, such as a pause, that sends a signal to p.process. The mutex makes that fault wait
	// until p.process has been set below.
	p.mu.Lock()
	defer p.mu.Unlock()
	process, err := launcher.StartProgram(command, env, onLine)
	if err != nil {
		return nil, err
	}
	in.slot.run.stalls.Watch(process)
	in.process = process
	p.process = process
	p.stopIfPaused()
	return process, nil
}

// Connected implements Host.
func (in *incarnation) Connected() bool {
	return slices.ContainsFunc(in.slot.proxies, func(p *live.Proxy) bool { return p.Counts().Accepted > 0 })
}

// Direct implements Host.
func (in *incarnation) Direct() subject.Server {
	s := in.slot
	return subject.Server{
		Addresses:   backend.Addresses(s.run.server.instance, s.index),
		Directory:   s.run.directory,
		Namespace:   s.run.server.namespace,
		Credentials: s.access,
	}
}

// replicaTarget returns what is needed to inject faults into a replica: its proxies, files and
// clock, and functions that send signals to its process. A fault such as a crash ends the replica's
// process, but not the incarnation (the Host) on which that process ran.
func (s *slot) replicaTarget() live.Client {
	// signal returns a function that calls send with the replica's latest process, if there is one.
	signal := func(send func(*live.Process)) func() {
		return func() {
			if process := s.program.ownProcess(); process != nil {
				send(process)
			}
		}
	}
	c := live.Client{
		Proxies:   s.proxies,
		Files:     s.files,
		Clock:     &s.program,
		Terminate: signal((*live.Process).Terminate),
		Restart:   func() {}, // the supervisor starts the next process, not the world
	}
	// The fault KillMain kills a replica's main process but not its children, which is what the
	// method Orphan does. Its error can be ignored: Orphan fails only on systems other than Linux,
	// and there checkReplica refuses this fault.
	c.KillMain = signal(func(p *live.Process) { _ = p.Orphan() })
	c.Crash = func() {
		// Reading s.current needs no mutex, because the incarnation of a replica is never replaced.
		s.current.client.Crash()
		signal((*live.Process).Kill)()
	}
	if live.CanStop {
		c.Stop, c.Continue = s.program.stop, s.program.resume
	}
	return c
}

// checkReplica returns an error if the fault f cannot be injected into the process of a replica.
func (p *programState) checkReplica(f fault.Fault) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case f.Effect == fault.KillMain && runtime.GOOS != "linux":
		return fault.UnsupportedError("the children of a program can be tracked only on Linux")
	case f.Effect == fault.ClockRate:
		return fault.UnsupportedError("only the wall clock of an application can be set")
	case f.Impact() == fault.Skews && p.wall != nil:
		return p.wall.Err()
	}
	return nil
}
