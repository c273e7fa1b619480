//go:build !lite

package servers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"time"

	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/client-go/rest"

	"github.com/lockproof/lockproof/backends/connect"
)

// kubernetesConnectTimeout bounds the first request to an existing cluster.
const kubernetesConnectTimeout = 2 * time.Minute

// Kubeconfig returns the value of the environment variable KUBECONFIG, the
// file, or list of files, of the cluster that the user wants used, or "".
func Kubeconfig() string { return os.Getenv(connect.KubernetesVariable) }

// KubernetesConfig configures a Kubernetes API server. The zero value works.
type KubernetesConfig struct {
	// Port on 127.0.0.1; 0 lets the system choose a free one. The port stays
	// the same across Shutdown, Start and Restart.
	Port int
}

func (c KubernetesConfig) validate() error {
	if c.Port < 0 || c.Port > 65535 {
		return fmt.Errorf("servers: KubernetesConfig.Port %d is not between 0 and 65535", c.Port)
	}
	return nil
}

// Kubernetes is a Kubernetes API server: the user's own, or one that this
// process started. Its methods may be called from any goroutine.
type Kubernetes struct {
	local   *controlPlane // nil unless the server is a child process
	kind    *KindCluster  // nil unless kind created the cluster
	version string
	admin   *rest.Config
}

// StartKubernetes returns the server of the current context of KUBECONFIG, if
// that is set. Otherwise it starts kube-apiserver and etcd as child processes
// (see GetKubernetes for where they come from) and waits until they are ready.
// There are no controllers and no nodes, and the data is in a temporary directory.
// ctx bounds the start, not the server's life: call Stop. On Linux both processes
// also die with this one, and the next start removes their data.
//
// If the programs are not installed, it creates a cluster with kind. That comes
// last because it takes a minute and outlives a killed process. Without kind the
// error is a *MissingError.
func StartKubernetes(ctx context.Context, config KubernetesConfig) (*Kubernetes, error) {
	if err := config.validate(); err != nil {
		return nil, err
	}
	if files := Kubeconfig(); files != "" {
		k, err := ownKubernetes(ctx, "")
		if err != nil {
			return nil, fmt.Errorf("servers: Kubernetes of %s, which %s names: %w", files, connect.KubernetesVariable, err)
		}
		return k, nil
	}
	programs, err := findKubernetes()
	if isMissing(err) {
		if k, noKind := kindKubernetes(ctx); !isMissing(noKind) {
			return k, noKind
		}
	}
	if err != nil {
		return nil, err
	}
	local, err := newControlPlane(programs, config.Port)
	if err != nil {
		return nil, err
	}
	if err := local.start(ctx); err != nil {
		return nil, errors.Join(err, local.stop())
	}
	k := &Kubernetes{local: local, admin: local.config(local.api.Address(), local.adminToken)}
	if k.version, err = askVersion(ctx, k.admin); err != nil {
		return nil, errors.Join(err, local.stop())
	}
	return k, nil
}

// kindKubernetes has kind make a cluster.
func kindKubernetes(ctx context.Context) (*Kubernetes, error) {
	cluster, err := StartKindCluster(ctx)
	if err != nil {
		return nil, err
	}
	k, err := ownKubernetes(ctx, cluster.Kubeconfig())
	if err != nil {
		return nil, errors.Join(err, cluster.Stop())
	}
	k.kind = cluster
	return k, nil
}

// ownKubernetes uses the current context of file, or of the user's files if that
// is empty.
func ownKubernetes(ctx context.Context, file string) (*Kubernetes, error) {
	config, err := connect.Kubeconfig(file).ClientConfig()
	if err != nil {
		return nil, err
	}
	k := &Kubernetes{admin: config}
	ctx, cancel := context.WithTimeout(ctx, kubernetesConnectTimeout)
	defer cancel()
	k.version, err = askVersion(ctx, config)
	return k, err
}

// Start starts a server that was shut down, at the same address and with its
// data. It does nothing to a server that runs or that is the user's own, and
// fails after Stop.
func (k *Kubernetes) Start(ctx context.Context) error {
	if k.local == nil {
		return nil
	}
	return k.local.start(ctx)
}

// askVersion asks the server which release it is.
func askVersion(ctx context.Context, config *rest.Config) (string, error) {
	body, err := kubernetesGet(ctx, config, "version")
	if err != nil {
		return "", err
	}
	var version struct {
		GitVersion string `json:"gitVersion"`
	}
	if err := json.Unmarshal(body, &version); err != nil {
		return "", fmt.Errorf("GET /version: %w", err)
	}
	return version.GitVersion, nil
}

// kubernetesGet returns the body of a GET request. Any status but 200 is an error.
func kubernetesGet(ctx context.Context, config *rest.Config, path string) ([]byte, error) {
	client, err := rest.HTTPClientFor(config)
	if err != nil {
		return nil, err
	}
	defer utilnet.CloseIdleConnectionsFor(client.Transport)
	base, _, err := rest.DefaultServerUrlFor(config)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, base.JoinPath(path).String(), nil)
	if err != nil {
		return nil, err
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("GET /%s: %s", path, response.Status)
	}
	return body, err
}

// Local reports whether the server was started here.
func (k *Kubernetes) Local() bool { return k.local != nil || k.kind != nil }

// CanRestart reports whether Shutdown and Start keep address and data, which
// only a child process does.
func (k *Kubernetes) CanRestart() bool { return k.local != nil }

// CanRestartKubernetes predicts Restarts of the server that StartKubernetes would return.
func CanRestartKubernetes() bool {
	_, err := findKubernetes()
	return Kubeconfig() == "" && err == nil
}

// Describe says in a few words what the server is.
func (k *Kubernetes) Describe() string {
	if k.kind != nil {
		return k.kind.Describe()
	}
	if !k.Local() {
		return "Kubernetes " + k.version + " at " + k.Address()
	}
	return "kube-apiserver " + k.version + " with etcd, without controllers"
}

// Address is the server's host and port, for a proxy before it.
func (k *Kubernetes) Address() string {
	base, _, err := rest.DefaultServerUrlFor(k.admin)
	if err != nil {
		return k.admin.Host
	}
	if base.Port() != "" {
		return base.Host
	}
	return net.JoinHostPort(base.Hostname(), "443")
}

// RESTConfig returns a configuration for clients, a fresh copy. via, if not
// empty, is the host and port to connect to in the server's place, for a proxy;
// the server's certificate is still verified, under its own name.
func (k *Kubernetes) RESTConfig(via string) *rest.Config {
	return through(k.admin, via)
}

// UnprivilegedConfig is RESTConfig for a user who is known and may do nothing. It is
// nil unless the server was started here.
func (k *Kubernetes) UnprivilegedConfig(via string) *rest.Config {
	if k.local == nil {
		return nil
	}
	return through(k.local.config(k.Address(), k.local.nobodyToken), via)
}

func through(config *rest.Config, via string) *rest.Config {
	config = rest.CopyConfig(config)
	base, _, err := rest.DefaultServerUrlFor(config)
	if via == "" || err != nil {
		return config
	}
	if config.ServerName == "" && !config.Insecure {
		config.ServerName = base.Hostname()
	}
	config.Host = (&url.URL{Scheme: base.Scheme, Host: via, Path: base.Path}).String()
	return config
}

// Shutdown kills the server and keeps its address and data for
// Start. It does nothing to a server that is not running or is the user's own.
func (k *Kubernetes) Shutdown() {
	if k.local != nil {
		k.local.shutdown()
	}
}

// Restart is Shutdown followed by Start.
func (k *Kubernetes) Restart(ctx context.Context) error {
	k.Shutdown()
	return k.Start(ctx)
}

// Stop ends a server that was started here for good, with its data, and leaves
// the user's own alone. It returns when the process is gone and may be called
// more than once.
func (k *Kubernetes) Stop() error {
	if k.local != nil {
		return k.local.stop()
	}
	if k.kind != nil {
		return k.kind.Stop()
	}
	return nil
}
