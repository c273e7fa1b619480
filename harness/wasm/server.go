package wasm

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/sim"
	runner "github.com/lockproof/lockproof/sim/wasi"
)

// Server is a program that serves in the simulator. It listens on a port when it is ready, and keeps its
// data in /data. A server of a cluster writes the line "leads" to standard output whenever it has become the leader;
// the cluster is ready when one has.
type Server struct {
	Module *runner.Module
	// Description, Hosts, Port and Recovery are those of the backend.Service.
	Description string
	Hosts       []string
	Port        int
	Recovery    time.Duration
	// Args returns the arguments of the server on one of the hosts.
	Args func(o backend.Options, host string) []string
	// Requests tells which kind of request some bytes from a client are.
	Requests func(request []byte) fault.Ops
}

// writeBack is how often the operating system looks for what to write to the disk.
const writeBack = 5 * time.Second

// Service returns the server as a backend.
func (s Server) Service() *backend.Service {
	return &backend.Service{Description: s.Description, Hosts: s.Hosts, Port: s.Port, Recovery: s.Recovery, Start: s.start}
}

// start runs the server on n. It finds its data again after a restart, and what it had synced after a loss
// of power.
func (s Server) start(n *sim.Node, o backend.Options, failed func(error)) (ready func() bool) {
	w := n.World()
	disk := runner.NewDisk(n.Wall)
	var keep func()
	keep = func() {
		disk.WriteBack()
		w.At(w.Now()+writeBack, keep)
	}
	w.At(writeBack, keep)
	hosts := map[string]*sim.Node{}
	for i, host := range s.Hosts {
		hosts[host] = w.Server(i)
	}
	outages, hasLed := n.PowerLosses(), len(s.Hosts) == 1
	n.OnStart(func() {
		if n.PowerLosses() != outages {
			outages = n.PowerLosses()
			disk.LosePower()
		}
		var p *runner.Process
		p = runner.Start(n, s.Module, runner.Options{
			Args: s.Args(o, s.Hosts[slices.Index(w.Servers(), n)]), Env: environment(), Hosts: hosts, Disk: disk, Classify: s.Requests,
			OnOutput: func(line []byte) {
				if string(line) == "leads" {
					hasLed = true
					n.SetLeader()
				}
			},
			OnExit: func() { failed(fmt.Errorf("the server %w", cmp.Or(p.Err(), errEnded))) },
		})
	})
	return func() bool { return hasLed && n.Listening(s.Port) }
}

var errEnded = errors.New("ended by itself")
