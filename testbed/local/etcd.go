package local

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/lockproof/lockproof/internal/tempdir"
)

var etcdPackage = condaPackage{
	server: "etcd", title: "etcd", version: "3.4.16", program: "etcd", size: "25 MB",
	otherwise: "install etcd (Debian, Ubuntu: `apt-get install etcd-server`; macOS: `brew install etcd`), or set " +
		EtcdVariable + " to a running one",
}

var etcdKind = Kind{
	Name: "etcd", Variable: EtcdVariable, Find: findProgram(etcdPackage.find), Install: etcdPackage.get,
	Start: func(ctx context.Context) (*Process, error) { return StartEtcd(ctx) },
}

// StartEtcd starts the etcd in PATH or the cache with the extra command-line options. It is a single
// member, which syncs every write.
func StartEtcd(ctx context.Context, options ...string) (*Process, error) {
	program, err := etcdPackage.find()
	if err != nil {
		return nil, err
	}
	dir, err := tempdir.New("etcd")
	if err != nil {
		return nil, err
	}
	return etcdProcess(program, dir, options).started(ctx)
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
	}
}
