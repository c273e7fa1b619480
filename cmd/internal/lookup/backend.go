package lookup

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/servers"
	"github.com/lockproof/lockproof/internal/servers/local"
)

// TCPBackend stands for the backends that are named by their addresses.
const TCPBackend = backend.TCPPrefix + "HOST:PORT"

// Live and Servers return what this program can open. Only lockproof-full replaces them.
var (
	Live    = servers.All
	Servers = local.Kinds
)

// BackendNames lists the values of --backend.
func BackendNames() []string {
	names := []string{scenario.BackendSim}
	for _, k := range Live() {
		names = append(names, k.Name)
	}
	return names
}

// CheckBackend returns an error that lists the backends if name is unknown.
func CheckBackend(name string) error {
	if strings.HasPrefix(name, backend.TCPPrefix) {
		_, err := backend.Find(nil, name)
		return err
	}
	if !slices.Contains(BackendNames(), name) {
		return fmt.Errorf("unknown backend %q; available: %s, %s", name, strings.Join(BackendNames(), ", "), TCPBackend)
	}
	return nil
}
