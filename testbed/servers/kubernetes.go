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

// Kubeconfig returns KUBECONFIG, the file or files that describe an external cluster, or "".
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

// Kubernetes is an external Kubernetes API server or one started by this process. It is safe
// for concurrent use.
type Kubernetes struct {
	local   *controlPlane // nil unless the server is a child process
	kind    *kindCluster  // nil unless kind created the cluster
	version string
	admin   *rest.Config
}

// StartKubernetes returns the server of the current context of KUBECONFIG, if that is set.
// Otherwise it starts kube-apiserver and etcd as child processes, from KUBEBUILDER_ASSETS,
// PATH or the cache. There are no controllers and no nodes.
//
// If those programs are not installed, or LOCKPROOF_DOCKER is "require", it creates a cluster
// with kind. That is the last resort, because it takes a minute and survives if this process
// is killed.
func StartKubernetes(ctx context.Context, config KubernetesConfig) (*Kubernetes, error) {
	if err := config.validate(); err != nil {
		return nil, err
	}
	if files := Kubeconfig(); files != "" {
		k, err := externalKubernetes(ctx, "")
		if err != nil {
			return nil, fmt.Errorf("servers: Kubernetes of %s (from %s): %w", files, connect.KubernetesVariable, err)
		}
		return k, nil
	}
	if dockerOnly() {
		return kindKubernetes(ctx)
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
	if k.version, err = kubernetesVersionOf(ctx, k.admin); err != nil {
		return nil, errors.Join(err, local.stop())
	}
	return k, nil
}

// kindKubernetes creates a cluster with kind.
func kindKubernetes(ctx context.Context) (*Kubernetes, error) {
	cluster, err := startKindCluster(ctx)
	if err != nil {
		return nil, err
	}
	k, err := externalKubernetes(ctx, cluster.Kubeconfig())
	if err != nil {
		return nil, errors.Join(err, cluster.Stop())
	}
	k.kind = cluster
	return k, nil
}

// externalKubernetes uses the current context of file, or of KUBECONFIG if file is empty.
func externalKubernetes(ctx context.Context, file string) (*Kubernetes, error) {
	config, err := connect.Kubeconfig(file).ClientConfig()
	if err != nil {
		return nil, err
	}
	k := &Kubernetes{admin: config}
	ctx, cancel := context.WithTimeout(ctx, kubernetesConnectTimeout)
	defer cancel()
	k.version, err = kubernetesVersionOf(ctx, config)
	return k, err
}

// Start restarts a server that was shut down, with the same address and data. It does nothing
// to a running or external server, and fails after Stop.
func (k *Kubernetes) Start(ctx context.Context) error {
	if k.local == nil {
		return nil
	}
	return k.local.start(ctx)
}

// kubernetesVersionOf returns the server's release.
func kubernetesVersionOf(ctx context.Context, config *rest.Config) (string, error) {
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

// Local reports whether this process started the server.
func (k *Kubernetes) Local() bool { return k.local != nil || k.kind != nil }

// CanRestart reports whether the server is a child process, so that Shutdown and Start work.
func (k *Kubernetes) CanRestart() bool { return k.local != nil }

// CanRestartKubernetes reports whether [StartKubernetes] would start child processes.
func CanRestartKubernetes() bool {
	_, err := findKubernetes()
	return Kubeconfig() == "" && !dockerOnly() && err == nil
}

// Describe returns a short description of the server, such as its name and version.
func (k *Kubernetes) Describe() string {
	if k.kind != nil {
		return k.kind.Describe()
	}
	if !k.Local() {
		return "Kubernetes " + k.version + " at " + k.Address()
	}
	return "kube-apiserver " + k.version + " with etcd, without controllers"
}

// Address returns the server's host:port.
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

// RESTConfig returns a new copy of an administrator's client configuration. If via is not
// empty, it is the host:port of a proxy to dial instead of the server. The certificate is
// still verified against the server's name.
func (k *Kubernetes) RESTConfig(via string) *rest.Config {
	return withProxy(k.admin, via)
}

// UnprivilegedConfig is like RESTConfig for a user without permissions. It returns nil unless
// the server is a child process.
func (k *Kubernetes) UnprivilegedConfig(via string) *rest.Config {
	if k.local == nil {
		return nil
	}
	return withProxy(k.local.config(k.Address(), k.local.unprivilegedToken), via)
}

func withProxy(config *rest.Config, via string) *rest.Config {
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

// Shutdown kills the server and keeps its address and data for Start. It does nothing to a
// stopped or external server.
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

// Stop stops a server started by this process, waits for it to exit and deletes its
// temporary data. It is idempotent, and does nothing to an external server.
func (k *Kubernetes) Stop() error {
	if k.local != nil {
		return k.local.stop()
	}
	if k.kind != nil {
		return k.kind.Stop()
	}
	return nil
}
