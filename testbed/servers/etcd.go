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

	"github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/internal/tempdir"
)

// EtcdVersion is the release that GetEtcd installs.
const EtcdVersion = "3.4.16"

var etcdPackage = condaPackage{server: "etcd", title: "etcd", version: EtcdVersion, program: "etcd", size: "25 MB"}

// EtcdEndpoints returns the value of ETCDCTL_ENDPOINTS, the servers that the user wants
// used ("127.0.0.1:2379"), or "".
func EtcdEndpoints() string { return os.Getenv(connect.EtcdVariable) }

// Etcd is an etcd server: the user's own, or one that this process started. Its methods
// may be called from any goroutine.
type Etcd struct {
	local    *Process // nil for the user's own
	own      string   // the endpoints of the user's own
	describe string
}

// StartEtcd returns the servers that ETCDCTL_ENDPOINTS names if that is set, and otherwise
// starts the etcd in PATH, or that GetEtcd installed, once it answers: a cluster of one
// member, which syncs each write to disk. ctx bounds the start (one minute at most), not the
// server's life: call Stop. On Linux the server also ends with this process, however this
// process ends; what it leaves in the temporary folder, the next start removes. Options are
// more words for its command line, which the user's own server does not get.
//
// If none is installed, the error is a *MissingError. Nothing is installed here.
func StartEtcd(ctx context.Context, options ...string) (*Etcd, error) {
	ctx, cancel := context.WithTimeout(ctx, installedStartTimeout)
	defer cancel()
	if endpoints := EtcdEndpoints(); endpoints != "" {
		e := &Etcd{own: endpoints}
		if err := e.introduce(ctx); err != nil {
			return nil, fmt.Errorf("servers: etcd, which %s names: %w", connect.EtcdVariable, err)
		}
		e.describe += " at " + e.Address()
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
	e := &Etcd{local: etcd(program, dir, options)}
	err = e.local.Start(ctx)
	if err == nil {
		err = e.introduce(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, e.Stop())
	}
	return e, nil
}

// etcd is a member without others, whose name is that of its folder.
func etcd(program string, dir *tempdir.Dir, options []string) *Process {
	name := filepath.Base(dir.Path())
	const nobody = "http://127.0.0.1:0" // no other member connects
	return &Process{
		name: "etcd", dir: dir, quit: syscall.SIGTERM,
		command: func(port int) (*exec.Cmd, error) {
			url := "http://" + loopback(port)
			cmd := exec.Command(program, append([]string{"--name", name, "--data-dir", filepath.Join(dir.Path(), "data"),
				"--listen-client-urls", url, "--advertise-client-urls", url,
				"--listen-peer-urls", nobody, "--initial-advertise-peer-urls", nobody, "--initial-cluster", name + "=" + nobody,
				"--logger", "zap", "--log-level", "error"}, options...)...)
			// It refuses to start if a variable contradicts a flag.
			cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "ETCD_") })
			return cmd, nil
		},
		answers: func(ctx context.Context, address string, _ int) error {
			return askEtcd(ctx, address, func(ctx context.Context, client *clientv3.Client) error {
				answer, err := client.MemberList(ctx)
				if err == nil && !slices.ContainsFunc(answer.Members, func(m *etcdserverpb.Member) bool { return m.Name == name }) {
					err = errors.New("another server has the port")
				}
				return err
			})
		},
	}
}

// etcdTry bounds one question to a server that may not answer yet.
const etcdTry = 2 * time.Second

// askEtcd calls ask with a connection of its own.
func askEtcd(ctx context.Context, endpoints string, ask func(context.Context, *clientv3.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, etcdTry)
	defer cancel()
	client, err := connect.Etcd(connect.Endpoint{Server: endpoints})
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	return ask(ctx, client)
}

// introduce learns what the server is.
func (e *Etcd) introduce(ctx context.Context) error {
	return askEtcd(ctx, e.endpoints(), func(ctx context.Context, client *clientv3.Client) error {
		first, _, _ := strings.Cut(e.endpoints(), ",")
		status, err := client.Status(ctx, first)
		if err != nil {
			return err
		}
		members, err := client.MemberList(ctx)
		if err != nil {
			return err
		}
		e.describe = fmt.Sprintf("etcd %s, %d members", status.Version, len(members.Members))
		if len(members.Members) == 1 {
			e.describe = "etcd " + status.Version + ", one member"
		}
		return nil
	})
}

// etcdProgram returns the etcd that is installed, or a *MissingError.
func etcdProgram() (string, error) {
	if program, err := exec.LookPath("etcd"); err == nil {
		return program, nil
	}
	return etcdPackage.find("no etcd in PATH",
		"install etcd (Debian, Ubuntu: `apt-get install etcd-server`; macOS: `brew install etcd`), or set "+connect.EtcdVariable+" to a running one")
}

// GetEtcd installs etcd as GetMongoDB does MongoDB. It does nothing if there is an etcd.
func GetEtcd(ctx context.Context, progress func(line string)) error {
	return etcdPackage.get(ctx, progress, etcdProgram)
}

func (e *Etcd) endpoints() string {
	if e.local != nil {
		return e.local.Address()
	}
	return e.own
}

// Describe says in a few words what the server is.
func (e *Etcd) Describe() string { return e.describe }

// Local returns the server if it was started here, to stop and start it, and else nil.
func (e *Etcd) Local() *Process { return e.local }

// Address is host:port of the server, for a proxy; of the first if the user named several.
func (e *Etcd) Address() string { return connect.EtcdAddress(e.endpoints()) }

// Connect returns a client with a connection of its own, which the caller closes. via, if
// not empty, takes the place of the server's address, for a proxy.
func (e *Etcd) Connect(via string, dialTimeout time.Duration) (*clientv3.Client, error) {
	return connect.Etcd(connect.Endpoint{Server: e.endpoints(), Via: via, DialTimeout: dialTimeout})
}

// Stop ends a server that was started here, with its data, and leaves the user's own
// alone. It returns when the process is gone and may be called more than once.
func (e *Etcd) Stop() error {
	if e.local == nil {
		return nil
	}
	return e.local.Stop()
}
