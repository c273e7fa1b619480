package backend

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects"
)

// Service is a server that runs in the simulator, for subjects that are programs there. It is either a
// real server compiled to WebAssembly or a fake. Runs against it are deterministic.
type Service struct {
	// Description is the name and version of the server.
	Description string
	// Hosts and Port are where programs reach the server. A cluster has one host per server, and
	// clients are spread over them. Hosts should be IP addresses, because there is no DNS.
	Hosts []string
	Port  int
	// Recovery is how long the server may stay unavailable after a store fault ends, for example to
	// elect a leader. That time does not count against the lock.
	Recovery time.Duration
	// WatchLag is the maximum delay of a watch without faults.
	WatchLag time.Duration
	// Access has the credentials that the server accepts.
	Access subjects.Credentials
	// Start starts the server on n, and restarts it after each crash. ready reports whether clients
	// can connect; in a cluster, one ready server is enough. failed is called if the server exits
	// unexpectedly.
	Start func(n *sim.Node, o Options, failed func(error)) (ready func() bool)
}

// Simulated returns the backend for a Service. load is called for every run, and should cache its
// result.
func Simulated(name, summary string, load func(ctx context.Context) (*Service, error)) Kind {
	return Kind{Name: scenario.SimulatedPrefix + name, Summary: summary, Faults: simulatedFaults(), Load: load}
}

// simulatedFaults returns the faults of "all" that can be injected into
// simulated programs with a single server.
func simulatedFaults() string {
	list := ""
	for _, k := range fault.Kinds() {
		if ok, _ := fault.Injectable(k, fault.SimPrograms); ok && fault.Describe(k).InAll() && k != fault.StoreFailover {
			list += "," + string(k)
		}
	}
	return list[1:]
}

// Defaults for runs on a Service, which take seconds of CPU time each.
const (
	ServiceTTL      = time.Second
	ServiceDuration = 12 * time.Second
	ServiceSeeds    = 20
)

// ExpandFaults rewrites a list in the syntax of fault.ParseKinds so that "all" and the
// groups stand only for the kinds in k.Faults. Kinds that are named explicitly stay.
func (k Kind) ExpandFaults(list string) (string, error) {
	kinds, err := fault.ParseKinds(list)
	if err != nil {
		return "", err
	}
	allowed := strings.Split(k.Faults+","+strings.ReplaceAll(list, " ", ""), ",")
	var expanded []string
	for _, kind := range kinds {
		if slices.Contains(allowed, string(kind)) {
			expanded = append(expanded, string(kind))
		}
	}
	if len(kinds) > 0 && len(expanded) == 0 {
		return "", fmt.Errorf("backend %s supports none of the faults %s", k.Name, list)
	}
	return cmp.Or(strings.Join(expanded, ","), "none"), nil
}
