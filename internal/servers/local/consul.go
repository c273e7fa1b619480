package local

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/lockproof/lockproof/internal/tempdir"
)

var consulPackage = condaPackage{server: "consul", title: "Consul", version: "1.7.3", program: "consul", size: "40 MB"}

var consulKind = Kind{Name: "consul", Optional: true, Install: consulPackage.get, locate: consulPackage.find, prepare: prepareConsul}

// consulConfig is the agent's configuration, given its ports. By default a session lasts at least 10 s,
// and one host may open 200 connections. A script check or a remote command would run with our rights.
const consulConfig = `
ports { http = %d, server = %d, serf_lan = %d, serf_wan = -1, dns = -1 }
session_ttl_min = "100ms"
limits { http_max_conns_per_client = 10000 }
performance { raft_multiplier = 1 }
disable_update_check = true
enable_script_checks = false
disable_remote_exec = true
`

// prepareConsul returns a cluster of one server, named after its directory.
func prepareConsul(_ context.Context, program string, dir *tempdir.Dir) (*Process, error) {
	name := filepath.Base(dir.Path())
	p := &Process{name: "Consul", quit: os.Kill}
	server, serf := p.extraPort(), p.extraPort()
	p.command = func(port int) (*exec.Cmd, error) {
		return exec.Command(program, "agent", "-server", "-bootstrap", "-node", name, "-data-dir", dir.Path(),
			"-bind", loopbackHost, "-log-level", "err", "-hcl", fmt.Sprintf(consulConfig, port, server, serf)), nil
	}
	p.ping = func(ctx context.Context, address string, _ *childProcess) (string, error) {
		// A session needs the node's health check, which only a leader registers.
		var checks []struct{ Status string }
		if err := (httpRequest{url: "http://" + address + "/v1/health/node/" + name + "?consistent"}).decode(ctx, &checks); err != nil {
			return "", err
		}
		if len(checks) == 0 || checks[0].Status != "passing" {
			return "", fmt.Errorf("it is not healthy yet, or %w", errPortTaken)
		}
		var self struct{ Config struct{ Version string } }
		err := httpRequest{url: "http://" + address + "/v1/agent/self"}.decode(ctx, &self)
		return "Consul " + self.Config.Version + ", one server", err
	}
	return p, nil
}
