package harness

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects"
)

// service loads the server of a scenario whose backend is a program in the simulator, and returns nil for
// any other.
func loadService(ctx context.Context, s scenario.Scenario, stores []backend.Kind) (*backend.Service, error) {
	if s.Backend == scenario.BackendSim {
		return nil, nil
	}
	k, err := backend.Find(stores, s.Backend)
	if err != nil {
		return nil, err
	}
	if k.Load == nil {
		return nil, fmt.Errorf("backend %s cannot be simulated", s.Backend)
	}
	service, err := k.Load(ctx)
	if err != nil {
		return nil, fmt.Errorf("backend %s: %w", s.Backend, err)
	}
	return service, nil
}

// serviceContainer is the name of the container of every run: each has a server of its own.
const serviceContainer = "lockproof"

// mostWarmUp is how long a server may take until clients can connect, once no fault keeps it from that.
const mostWarmUp = 30 * time.Second

// serve starts the run's server, if that is a program, and waits until clients can connect.
func (r *run) serve(w *sim.World) error {
	if r.service == nil {
		return nil
	}
	o := backend.Options{Namespace: serviceContainer, PingEvery: r.scenario.TTL.D() / 2}
	if r.subject.BucketTTL {
		o.Expiry = r.scenario.TTL.D()
	}
	var servers []func() (ready bool)
	for _, n := range w.Servers() {
		servers = append(servers, r.service.Start(n, o, func(err error) {
			r.fail(fmt.Errorf("backend %s: %w", r.scenario.Backend, err))
			w.Stop()
		}))
	}
	for !slices.ContainsFunc(servers, func(ready func() bool) bool { return ready() }) {
		if err := errors.Join(w.Run(w.Now()+time.Millisecond), r.failure()); err != nil {
			return err
		}
		if w.Now() > r.scenario.HealAt()+mostWarmUp {
			return fmt.Errorf("backend %s is not ready after %s without faults", r.scenario.Backend, mostWarmUp)
		}
	}
	return nil
}

// address returns how the program of a client reaches its server.
func (r *run) address(client int) subjects.Server {
	if r.service == nil {
		return subjects.Server{}
	}
	return subjects.Server{
		Address: net.JoinHostPort(r.service.Hosts[client%len(r.service.Hosts)], strconv.Itoa(r.service.Port)), Namespace: serviceContainer,
		Credentials: r.service.Access,
	}
}

// server returns the name of what the locks ran on.
func (r *run) server() string {
	if r.service == nil {
		return "simulated"
	}
	return r.service.Description + ", simulated network"
}

// recovery returns how long the server may need after a fault of the store.
func (r *run) recovery() time.Duration {
	if r.service == nil {
		return 0
	}
	return r.service.Recovery
}
