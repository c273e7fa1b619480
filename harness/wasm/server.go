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

// Server is a server program that runs in the simulator. It listens on Port when it is ready, and
// stores its data in /data. A member of a cluster prints the line "leads" whenever it becomes the
// leader; the cluster is ready once a member has done so.
type Server struct {
	Module *runner.Module
	// Description, Hosts, Port and Recovery are as in backend.Service.
	Description string
	Hosts       []string
	Port        int
	Recovery    time.Duration
	// Args returns the arguments of the server on one of the hosts.
	Args func(o backend.Options, host string) []string
	// Requests classifies the bytes of a client's request.
	Requests func(request []byte) fault.Ops
}

// writeBackInterval is how often the simulated operating system writes dirty data to disk.
const writeBackInterval = 5 * time.Second

// Service returns the server as a backend.
func (s Server) Service() *backend.Service {
	return &backend.Service{Description: s.Description, Hosts: s.Hosts, Port: s.Port, Recovery: s.Recovery, Start: s.start}
}

// start runs the server on n. All of its data survives a restart, and the synced data survives a power
// loss.
func (s Server) start(n *sim.Node, o backend.Options, failed func(error)) (ready func() bool) {
	w := n.World()
	disk := runner.NewDisk(n.Wall)
	var writeBack func()
	writeBack = func() {
		disk.WriteBack()
		w.At(w.Now()+writeBackInterval, writeBack)
	}
	w.At(writeBackInterval, writeBack)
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
			OnExit: func() { failed(fmt.Errorf("the server %w", cmp.Or(p.Err(), errExited))) },
		})
	})
	return func() bool { return hasLed && n.Listening(s.Port) }
}

var errExited = errors.New("exited unexpectedly")
