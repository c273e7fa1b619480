//go:build !lite

package servers

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/cert"

	"github.com/lockproof/lockproof/internal/tempdir"
)

// Files in the API server's temporary directory.
const (
	apiServerCert   = "serving.crt"
	apiServerKey    = "serving.key" // also signs service account tokens
	apiServerTokens = "tokens.csv"
)

// apiServerProbeTimeout bounds one readiness probe.
const apiServerProbeTimeout = 5 * time.Second

// controlPlane is a kube-apiserver and its etcd, as child processes on 127.0.0.1.
type controlPlane struct {
	etcd, api *Process

	certificate       []byte // PEM, followed by its CA
	adminToken        string // has all permissions
	unprivilegedToken string // authenticates, but has no permissions
}

// newControlPlane creates directories and credentials but starts nothing. Port 0
// picks a free port. The caller must call stop.
func newControlPlane(programs kubernetesPrograms, port int) (*controlPlane, error) {
	etcdDir, err := tempdir.New("etcd")
	if err != nil {
		return nil, err
	}
	dir, err := tempdir.New("kubernetes")
	if err != nil {
		return nil, errors.Join(err, etcdDir.Remove())
	}
	c := &controlPlane{etcd: etcdProcess(programs.etcd, etcdDir, nil), adminToken: rand.Text(), unprivilegedToken: rand.Text()}
	c.api = &Process{
		name: "kube-apiserver", dir: dir, ping: c.ready,
		quit: os.Kill, // it has no state, and open watches delay a graceful shutdown by a minute
		command: func(port int) (*exec.Cmd, error) {
			return exec.Command(programs.apiServer, c.flags(port)...), nil
		},
	}
	c.api.port.Store(int64(port))
	if err := c.writeCredentials(); err != nil {
		return nil, errors.Join(fmt.Errorf("servers: Kubernetes credentials: %w", err), c.stop())
	}
	return c, nil
}

func (c *controlPlane) path(name string) string { return filepath.Join(c.api.dir.Path(), name) }

func (c *controlPlane) writeCredentials() error {
	certificate, key, err := cert.GenerateSelfSignedCertKey("127.0.0.1", nil, []string{"localhost"})
	if err != nil {
		return err
	}
	c.certificate = certificate
	tokens := c.adminToken + ",admin,admin,system:masters\n" + c.unprivilegedToken + ",nobody,nobody,\n"
	return errors.Join(
		os.WriteFile(c.path(apiServerCert), certificate, 0o600),
		os.WriteFile(c.path(apiServerKey), key, 0o600),
		os.WriteFile(c.path(apiServerTokens), []byte(tokens), 0o600),
	)
}

func (c *controlPlane) flags(port int) []string {
	return []string{
		"--bind-address=127.0.0.1",
		"--advertise-address=127.0.0.1",
		"--secure-port=" + strconv.Itoa(port),
		"--etcd-servers=http://" + c.etcd.Address(),
		"--tls-cert-file=" + c.path(apiServerCert),
		"--tls-private-key-file=" + c.path(apiServerKey),
		"--token-auth-file=" + c.path(apiServerTokens),
		"--authorization-mode=RBAC",
		"--anonymous-auth=false",
		"--service-account-issuer=https://lockproof.invalid",
		"--service-account-key-file=" + c.path(apiServerKey),
		"--service-account-signing-key-file=" + c.path(apiServerKey),
		"--service-cluster-ip-range=10.0.0.0/24",
		"--endpoint-reconciler-type=none",
		"--disable-admission-plugins=ServiceAccount", // no controller creates the accounts
		"--enable-priority-and-fairness=false",
		"--profiling=false",
	}
}

func (c *controlPlane) config(address, token string) *rest.Config {
	return &rest.Config{Host: "https://" + address, BearerToken: token, TLSClientConfig: rest.TLSClientConfig{CAData: c.certificate}}
}

// ready returns nil once the server is ready and has its default namespace. The
// certificate proves that the response is from this server.
func (c *controlPlane) ready(ctx context.Context, address string, _ int) error {
	ctx, cancel := context.WithTimeout(ctx, apiServerProbeTimeout)
	defer cancel()
	for _, path := range []string{"readyz", "api/v1/namespaces/default"} {
		if _, err := kubernetesGet(ctx, c.config(address, c.adminToken), path); err != nil {
			return err
		}
	}
	return nil
}

func (c *controlPlane) start(ctx context.Context) error {
	if err := c.etcd.Start(ctx); err != nil {
		return err
	}
	return c.api.Start(ctx)
}

// shutdown kills both processes and keeps their ports and data.
func (c *controlPlane) shutdown() {
	c.api.Kill()
	c.etcd.Kill()
}

func (c *controlPlane) stop() error { return errors.Join(c.api.Stop(), c.etcd.Stop()) }
