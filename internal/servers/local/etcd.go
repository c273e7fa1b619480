package local

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"github.com/lockproof/lockproof/internal/tempdir"
)

var etcdPackage = condaPackage{
	server: "etcd", title: "etcd", version: "3.4.16", program: "etcd", size: "25 MB",
	otherwise: "install etcd (Debian, Ubuntu: `apt-get install etcd-server`; macOS: `brew install etcd`), or set " +
		EtcdVariable + " to a running one",
}

// Etcd is the kind "etcd".
var Etcd = Kind{Name: "etcd", Variable: EtcdVariable, Install: etcdPackage.get, locate: etcdPackage.find, prepare: prepareEtcd}

// etcdElectionTimeout is in milliseconds. etcd extends a lease to one and a half times that, in whole seconds, so the
// default of 1000 makes a ttl of 1 s last 2 s. A single member cannot lose an election, however short the timeout is.
const etcdElectionTimeout = "500"

// prepareEtcd returns a single member, named after its directory, which syncs every write.
func prepareEtcd(_ context.Context, program string, dir *tempdir.Dir) (*Process, error) {
	name := filepath.Base(dir.Path())
	const peerURL = "http://127.0.0.1:0" // no other member connects
	return &Process{
		name: "etcd", quit: syscall.SIGTERM, abort: os.Kill,
		command: func(port int) (*exec.Cmd, error) {
			url := "http://" + loopback(port)
			return exec.Command(program, "--name", name, "--data-dir", filepath.Join(dir.Path(), "data"),
				"--listen-client-urls", url, "--advertise-client-urls", url,
				"--listen-peer-urls", peerURL, "--initial-advertise-peer-urls", peerURL, "--initial-cluster", name+"="+peerURL,
				"--election-timeout", etcdElectionTimeout, "--logger", "zap", "--log-level", "error"), nil
		},
		ping: func(ctx context.Context, address string, _ *childProcess) (string, error) {
			var reply struct {
				Members []struct{ Name string }
				Version string `json:"etcdserver"`
			}
			if err := (httpRequest{url: "http://" + address + "/v3/cluster/member/list", body: "{}"}).decode(ctx, &reply); err != nil {
				return "", err
			}
			if len(reply.Members) != 1 || reply.Members[0].Name != name {
				return "", errPortTaken
			}
			err := httpRequest{url: "http://" + address + "/version"}.decode(ctx, &reply)
			return "etcd " + reply.Version + ", one member", err
		},
	}, nil
}
