package lookup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/redact"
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

// kindOf returns the named backend, or the zero Kind for the simulator. CheckBackend reports an unknown name.
func kindOf(name string) backend.Kind {
	k, _ := backend.Find(Live(), name)
	return k
}

// Announce names the user's server on standard error, if the backend would use one. A command prints that once.
func Announce(ctx context.Context, backendName string) {
	if notice := kindOf(backendName).Notice(); notice != "" {
		cli.StatusOf(ctx).PrintOnce(notice)
	}
}

// UseOwnServers makes this process and its children start their own servers, whatever the variables say.
func UseOwnServers() (err error) {
	redact.FromProcess() // it remembers their secrets
	for _, k := range Live() {
		if k.Variable != "" {
			err = errors.Join(err, os.Unsetenv(k.Variable))
		}
	}
	return err
}
