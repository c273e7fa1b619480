package container

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"

	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/lockproof/lockproof/internal/executor/backend"
)

// kindKubernetes returns the cluster of this process, which it creates with kind if there is none. That takes a minute.
func kindKubernetes(ctx context.Context) (*Server, error) {
	release := KeepCluster()
	cluster, err := theCluster.get(ctx)
	if err != nil {
		return nil, errors.Join(err, release())
	}
	s := &Server{url: cluster.Kubeconfig(), stop: release, shared: true}
	if err := s.identify(ctx, backend.KindCluster, s.url); err != nil {
		return nil, errors.Join(err, release())
	}
	s.description = cluster.Describe()
	return s, nil
}

// askKubernetes uses the current context of the kubeconfig files that s.url lists.
func (s *Server) askKubernetes(ctx context.Context) (address, description string, err error) {
	files := &clientcmd.ClientConfigLoadingRules{Precedence: filepath.SplitList(s.url)}
	s.kubeconfig, err = clientcmd.NewNonInteractiveDeferredLoadingClientConfig(files, nil).ClientConfig()
	if err != nil {
		return "", "", fmt.Errorf("%s: %w", s.url, err)
	}
	client, err := rest.UnversionedRESTClientFor(dynamic.ConfigFor(s.kubeconfig))
	if err != nil {
		return "", "", err
	}
	defer utilnet.CloseIdleConnectionsFor(client.Client.Transport)
	request := client.Get().AbsPath("/version").MaxRetries(0)
	body, err := request.DoRaw(ctx)
	if err != nil {
		return "", "", fmt.Errorf("%s: %w", s.url, err)
	}
	var version struct{ GitVersion string }
	err = json.Unmarshal(body, &version)
	return hostPort(request.URL()), "Kubernetes " + version.GitVersion, err
}

// RESTConfig returns a new copy of an administrator's configuration for Kubernetes. If via is not
// empty, it is the host:port of a proxy to dial instead of the server. The certificate is
// still verified against the server's name.
func (s *Server) RESTConfig(via string) *rest.Config {
	config := &rest.Config{Host: "https://" + s.address, Username: s.access.User, Password: s.access.Password, BearerToken: s.access.Token}
	if t := s.access.PEM; t != nil {
		config.TLSClientConfig = rest.TLSClientConfig{
			ServerName: t.ServerName, CAData: []byte(t.Roots), CertData: []byte(t.Certificate), KeyData: []byte(t.Key),
		}
	}
	config = rest.CopyConfig(cmp.Or(s.kubeconfig, config))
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
