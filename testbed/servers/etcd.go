//go:build !lite

package servers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/internal/tempdir"
)

// etcdVersion is the release that installEtcd installs.
const etcdVersion = "3.4.16"

var etcdPackage = condaPackage{server: "etcd", title: "etcd", version: etcdVersion, program: "etcd", size: "25 MB"}

// EtcdEndpoints returns the external endpoints in ETCDCTL_ENDPOINTS, or "".
func EtcdEndpoints() string { return os.Getenv(connect.EtcdVariable) }

// Etcd is an external etcd cluster or a child process. It is safe for concurrent use.
type Etcd struct {
	local       *Process // nil for an external server
	external    string   // the address of an external server
	description string
}

// StartEtcd returns the cluster at ETCDCTL_ENDPOINTS if that is set. Otherwise it starts the
// etcd in PATH or the cache with the extra command-line options, waiting up to a minute. That
// is a single member, which syncs every write.
func StartEtcd(ctx context.Context, options ...string) (*Etcd, error) {
	ctx, cancel := context.WithTimeout(ctx, processStartTimeout)
	defer cancel()
	if endpoints := EtcdEndpoints(); endpoints != "" {
		e := &Etcd{external: endpoints}
		if err := e.identify(ctx); err != nil {
			return nil, fmt.Errorf("servers: etcd (from %s): %w", connect.EtcdVariable, err)
		}
		e.description += " at " + e.Address()
		return e, nil
	}
	program, err := etcdProgram()
	if err != nil {
		return nil, err
	}
	dir, err := tempdir.New("etcd")
	if err != nil {
		return nil, err
	}
	e := &Etcd{local: etcdProcess(program, dir, options)}
	err = e.local.Start(ctx)
	if err == nil {
		err = e.identify(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, e.Stop())
	}
	return e, nil
}

// etcdProcess returns a single-member cluster named after its directory.
func etcdProcess(program string, dir *tempdir.Dir, options []string) *Process {
	name := filepath.Base(dir.Path())
	const peerURL = "http://127.0.0.1:0" // no other member connects
	return &Process{
		name: "etcd", dir: dir, quit: syscall.SIGTERM,
		command: func(port int) (*exec.Cmd, error) {
			url := "http://" + loopback(port)
			cmd := exec.Command(program, append([]string{"--name", name, "--data-dir", filepath.Join(dir.Path(), "data"),
				"--listen-client-urls", url, "--advertise-client-urls", url,
				"--listen-peer-urls", peerURL, "--initial-advertise-peer-urls", peerURL, "--initial-cluster", name + "=" + peerURL,
				"--logger", "zap", "--log-level", "error"}, options...)...)
			// etcd refuses to start if a variable conflicts with a flag.
			cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "ETCD_") })
			return cmd, nil
		},
		ping: func(ctx context.Context, address string, _ int) error {
			return withEtcd(ctx, address, func(ctx context.Context, client *clientv3.Client) error {
				response, err := client.MemberList(ctx)
				if err == nil && !slices.ContainsFunc(response.Members, func(m *etcdserverpb.Member) bool { return m.Name == name }) {
					err = errors.New("the port is used by another server")
				}
				return err
			})
		},
	}
}

// etcdProbeTimeout bounds one request to a server that may not be up yet.
const etcdProbeTimeout = 2 * time.Second

// withEtcd calls f with a temporary client.
func withEtcd(ctx context.Context, endpoints string, f func(context.Context, *clientv3.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, etcdProbeTimeout)
	defer cancel()
	client, err := connect.Etcd(connect.Endpoint{Server: endpoints})
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	return f(ctx, client)
}

// identify queries the server's version and size.
func (e *Etcd) identify(ctx context.Context) error {
	return withEtcd(ctx, e.endpoints(), func(ctx context.Context, client *clientv3.Client) error {
		first, _, _ := strings.Cut(e.endpoints(), ",")
		status, err := client.Status(ctx, first)
		if err != nil {
			return err
		}
		members, err := client.MemberList(ctx)
		if err != nil {
			return err
		}
		e.description = fmt.Sprintf("etcd %s, %d members", status.Version, len(members.Members))
		if len(members.Members) == 1 {
			e.description = "etcd " + status.Version + ", one member"
		}
		return nil
	})
}

// etcdProgram returns the path of the installed etcd, or a *MissingError.
func etcdProgram() (string, error) {
	if program, err := exec.LookPath("etcd"); err == nil {
		return program, nil
	}
	return etcdPackage.find("no etcd in PATH",
		"install etcd (Debian, Ubuntu: `apt-get install etcd-server`; macOS: `brew install etcd`), or set "+connect.EtcdVariable+" to a running one")
}

// installEtcd installs etcd from conda-forge, unless it is already installed.
func installEtcd(ctx context.Context, progress func(line string)) error {
	return etcdPackage.get(ctx, progress, etcdProgram)
}

func (e *Etcd) endpoints() string {
	if e.local != nil {
		return e.local.Address()
	}
	return e.external
}

// Describe returns a short description of the server, such as its name and version.
func (e *Etcd) Describe() string { return e.description }

// Local returns the child process, for shutting it down and restarting it, or nil if the
// server is not one.
func (e *Etcd) Local() *Process { return e.local }

// Address returns the host:port of the first endpoint.
func (e *Etcd) Address() string { return connect.EtcdAddress(e.endpoints()) }

// Connect returns a new client, which the caller must close. If via is not empty, it is the
// host:port of a proxy to dial instead of the server.
func (e *Etcd) Connect(via string, dialTimeout time.Duration, options ...grpc.DialOption) (*clientv3.Client, error) {
	return connect.Etcd(connect.Endpoint{Server: e.endpoints(), Via: via, DialTimeout: dialTimeout}, options...)
}

// Stop stops a server started by this process, waits for it to exit and deletes its
// temporary data. It is idempotent, and does nothing to an external server.
func (e *Etcd) Stop() error {
	if e.local == nil {
		return nil
	}
	return e.local.Stop()
}
