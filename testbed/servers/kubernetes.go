package servers

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"

	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/client-go/rest"

	"github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/testbed/local"
)

// Kubernetes is a Kubernetes API server.
type Kubernetes struct {
	Server
	admin *rest.Config
}

// StartKubernetes returns the server of the current context of KUBECONFIG, or calls
// local.StartKubernetes. In Docker it creates a cluster with kind, which takes a minute and survives
// if this process is killed.
func StartKubernetes(ctx context.Context) (*Kubernetes, error) {
	if os.Getenv(local.KubernetesVariable) != "" {
		return existingKubernetes(ctx, "")
	}
	return orDocker(ctx, childKubernetes, kindKubernetes)
}

func childKubernetes(ctx context.Context) (*Kubernetes, error) {
	s, err := asChild(local.StartKubernetes)(ctx)
	if err != nil {
		return nil, err
	}
	config := &rest.Config{Host: "https://" + s.address, BearerToken: s.process.Access.Token}
	config.CAData = []byte(s.process.Access.PEM.Roots)
	return &Kubernetes{s, config}, nil
}

// kindKubernetes creates a cluster with kind.
func kindKubernetes(ctx context.Context) (*Kubernetes, error) {
	cluster, err := startKindCluster(ctx)
	if err != nil {
		return nil, err
	}
	k, err := existingKubernetes(ctx, cluster.Kubeconfig())
	if err != nil {
		return nil, errors.Join(err, cluster.Stop())
	}
	k.description, k.stop = cluster.Describe(), cluster.Stop
	return k, nil
}

// existingKubernetes uses the current context of file, or of KUBECONFIG if file is empty.
func existingKubernetes(ctx context.Context, file string) (*Kubernetes, error) {
	k := new(Kubernetes)
	source := cmp.Or(file, local.KubernetesVariable+"="+os.Getenv(local.KubernetesVariable))
	return k, k.identify(ctx, source, func(ctx context.Context) (address, description string, err error) {
		if k.admin, err = connect.Kubeconfig(file).ClientConfig(); err != nil {
			return "", "", err
		}
		base, _, err := rest.DefaultServerUrlFor(k.admin)
		if err != nil {
			return "", "", err
		}
		var version struct{ GitVersion string }
		err = getJSON(ctx, k.admin, base.JoinPath("version").String(), &version)
		return hostPort(base), "Kubernetes " + version.GitVersion, err
	})
}

// getJSON decodes the response to a GET request into v. Any status but 200 is an error.
func getJSON(ctx context.Context, config *rest.Config, url string, v any) error {
	client, err := rest.HTTPClientFor(config)
	if err != nil {
		return err
	}
	defer utilnet.CloseIdleConnectionsFor(client.Transport)
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s", url, response.Status)
	}
	return json.NewDecoder(response.Body).Decode(v)
}

// RESTConfig returns a new copy of an administrator's client configuration. If via is not
// empty, it is the host:port of a proxy to dial instead of the server. The certificate is
// still verified against the server's name.
func (k *Kubernetes) RESTConfig(via string) *rest.Config {
	config := rest.CopyConfig(k.admin)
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
