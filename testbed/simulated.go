package testbed

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/harness/wasm"
	"github.com/lockproof/lockproof/sim/wasi"
	"github.com/lockproof/lockproof/testbed/internal/setup"
	wasmbuild "github.com/lockproof/lockproof/testbed/wasm"
)

var simNATSKind = backend.Simulated("nats", "the real NATS server in the simulator, for wasm:", simNATS(1, 0))

var simNATSClusterKind = func() backend.Kind {
	k := backend.Simulated("nats-cluster", "three of those, with a replicated bucket", simNATS(setup.ClusterSize, natsRecovery))
	k.Faults += "," + string(fault.StoreFailover)
	return k
}()

// natsRecovery allows for two elections, each starting after up to 9s, and for the servers to
// find each other.
const natsRecovery = 20 * time.Second

// simNATS returns a function that loads a NATS service with the given number of servers.
func simNATS(servers int, recovery time.Duration) func(context.Context) (*backend.Service, error) {
	hosts := simulatedHosts(servers)
	describe := "nats-server v" + server.VERSION
	if servers > 1 {
		describe += fmt.Sprintf(", a cluster of %d", servers)
	}
	return func(ctx context.Context) (*backend.Service, error) {
		m, err := natsProgram.load(ctx)
		if err != nil {
			return nil, err
		}
		return wasm.Server{
			Module: m, Description: describe, Hosts: hosts, Port: 4222, Recovery: recovery, Requests: natsRequests,
			Args: func(o backend.Options, host string) []string {
				return append([]string{o.Namespace, o.Expiry.String(), host}, hosts...)
			},
		}.Service(), nil
	}
}

var natsProgram natsModule

// natsModule compiles the NATS server once per process.
type natsModule struct {
	mu     sync.Mutex
	module *wasi.Module
}

func (l *natsModule) load(ctx context.Context) (*wasi.Module, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.module != nil {
		return l.module, nil
	}
	code, err := wasmbuild.NATS().Load(ctx, func(line string) { fmt.Fprintln(os.Stderr, line) })
	if err == nil {
		l.module, err = wasi.Compile(ctx, "nats-server", code, wasi.Config{})
	}
	return l.module, err
}

// simulatedHosts returns an IP address for each server. The simulator has no DNS.
func simulatedHosts(servers int) (hosts []string) {
	for i := range servers {
		hosts = append(hosts, fmt.Sprint("10.0.0.", i+1))
	}
	return hosts
}

// natsRequests classifies the requests of a key-value client: writes publish to the key's
// subject, reads call the JetStream API, and watches subscribe.
func natsRequests(b []byte) fault.Ops {
	switch {
	case bytes.Contains(b, []byte("PUB $KV.")):
		return fault.Writes
	case bytes.Contains(b, []byte(".DIRECT.GET.")), bytes.Contains(b, []byte(".STREAM.MSG.GET.")):
		return fault.Reads
	}
	return fault.Waits
}
