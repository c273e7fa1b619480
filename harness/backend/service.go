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

// Service is a server in the simulator, for locks that are programs there: a real one that runs as a program
// too, or one that was written for the simulator.
// Their runs are as deterministic as any in the simulator.
type Service struct {
	// Description is the name and version of the server.
	Description string
	// Hosts and Port are where programs reach it: one host, or one for each server of a cluster, over which the clients
	// are spread. They should be IP addresses: there is no name server.
	Hosts []string
	Port  int
	// Recovery is how long it may take to serve again after a fault of the store has ended, as when a cluster elects a
	// leader. That time is not held against a lock.
	Recovery time.Duration
	// WatchLag is how late a watch may learn of a change without any fault.
	WatchLag time.Duration
	// Access is what the server takes for credentials.
	Access subjects.Credentials
	// Start starts the server on n, and again whenever its process has died. ready reports whether
	// clients can connect; of a cluster, one server must say so. failed is called if the server ends by itself.
	Start func(n *sim.Node, o Options, failed func(error)) (ready func() bool)
}

// Simulated returns a kind of store that is a Service. load is called for each run and sweep, and should
// load the server only once.
func Simulated(name, summary string, load func(ctx context.Context) (*Service, error)) Kind {
	return Kind{Name: scenario.SimulatedPrefix + name, Summary: summary, Faults: simulatedFaults(), Load: load}
}

// simulatedFaults are all that a lock's promises cover and that programs in the simulator can have with one server.
func simulatedFaults() string {
	list := ""
	for _, k := range fault.Kinds() {
		if ok, _ := fault.Injectable(k, fault.SimPrograms); ok && fault.Describe(k).Covered && k != fault.StoreFailover {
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
