package testbed

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"runtime/debug"
	"sync"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/harness/wasm"
	"github.com/lockproof/lockproof/sim/wasi"
	wasmbuild "github.com/lockproof/lockproof/testbed/wasm"
)

var simNATSKind = backend.Simulated("nats", "the NATS server as a program in the simulator, for locks that are programs for WASI", simNATS(1, 0))

var simNATSClusterKind = func() backend.Kind {
	k := backend.Simulated("nats-cluster", "three NATS servers in the simulator, with a bucket that all of them keep", simNATS(clusterSize, natsRecovery))
	k.Faults += "," + string(fault.StoreFailover)
	return k
}()

// natsRecovery is time for two elections, each of which begins after up to 9 s, and for servers to find each other.
const natsRecovery = 20 * time.Second

// simNATS returns the function that loads so many NATS servers.
func simNATS(servers int, recovery time.Duration) func(context.Context) (*backend.Service, error) {
	hosts := simulatedHosts(servers)
	describe := "nats-server " + versionOf("github.com/nats-io/nats-server/v2")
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

var natsProgram loaded

// loaded is a server that is loaded once in the life of this process.
type loaded struct {
	mu     sync.Mutex
	module *wasi.Module
}

func (l *loaded) load(ctx context.Context) (*wasi.Module, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.module != nil {
		return l.module, nil
	}
	code, err := wasmbuild.NATS.Load(ctx, func(line string) { fmt.Fprintln(os.Stderr, line) })
	if err == nil {
		l.module, err = wasi.Compile(ctx, "nats-server", code, wasi.Config{})
	}
	return l.module, err
}

// simulatedHosts returns the addresses of so many servers. They are no names, so that no program has to look them up.
func simulatedHosts(servers int) (hosts []string) {
	for i := range servers {
		hosts = append(hosts, fmt.Sprint("10.0.0.", i+1))
	}
	return hosts
}

// versionOf returns the version of a module that this program is built from.
func versionOf(path string) string {
	info, _ := debug.ReadBuildInfo()
	if info != nil {
		for _, m := range info.Deps {
			if m.Path == path {
				return m.Version
			}
		}
	}
	return "of this module's go.mod"
}

// natsRequests tells what a client of a key-value bucket asks for: it writes to the subject of a key, reads
// by an API of JetStream, and waits with a subscription.
func natsRequests(b []byte) fault.Ops {
	switch {
	case bytes.Contains(b, []byte("PUB $KV.")):
		return fault.Writes
	case bytes.Contains(b, []byte(".DIRECT.GET.")), bytes.Contains(b, []byte(".STREAM.MSG.GET.")):
		return fault.Reads
	}
	return fault.Waits
}
