//go:build !lite

package testbed

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/rest"

	"github.com/lockproof/lockproof/backends/kubernetes"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/protocol"
	"github.com/lockproof/lockproof/testbed/servers"
)

var kubernetesKind = backend.Kind{
	Name: "kubernetes", Server: "kubernetes", Faults: wired, Protocol: backend.TLS,
	Summary: "Kubernetes, a Lease object for each lock: KUBECONFIG, or an API server built from source",
	Open: func(ctx context.Context, o backend.Options) (backend.Instance, error) {
		return openKubernetes(ctx, o, openLeases)
	},
	Attach: attachKubernetes(openLeases), Restarts: servers.KubernetesWillRestart,
}

var kubernetesAnnotationKind = backend.Kind{
	Name: "kubernetes-annotation", Server: "kubernetes", Faults: wired, Protocol: backend.TLS,
	Summary: "the same server, locks in the annotations of one ConfigMap",
	Open: func(ctx context.Context, o backend.Options) (backend.Instance, error) {
		return openKubernetes(ctx, o, openAnnotations)
	},
	Attach: attachKubernetes(openAnnotations), Restarts: servers.KubernetesWillRestart,
}

func openLeases(ctx context.Context, config *rest.Config, namespace string) (*kubernetes.Store, error) {
	return kubernetes.Open(ctx, config, kubernetes.Config{Namespace: namespace})
}

func openAnnotations(ctx context.Context, config *rest.Config, namespace string) (*kubernetes.Store, error) {
	return kubernetes.OpenAnnotations(ctx, config, kubernetes.AnnotationConfig{
		Resource: schema.GroupVersionResource{Version: "v1", Resource: "configmaps"}, Namespace: namespace, Name: guardedObject,
	})
}

// attachKubernetes returns what Connect is in another process.
func attachKubernetes(open openLayout) func(context.Context, subjects.Server, backend.Options) (lock.Store, func(), error) {
	return func(ctx context.Context, s subjects.Server, o backend.Options) (lock.Store, func(), error) {
		config := &rest.Config{Host: "https://" + s.Address, Username: s.User, Password: s.Password, BearerToken: s.Token}
		if t := s.PEM; t != nil {
			config.TLSClientConfig = rest.TLSClientConfig{
				ServerName: t.ServerName, CAData: []byte(t.Roots), CertData: []byte(t.Certificate), KeyData: []byte(t.Key),
			}
		}
		store, err := keepTrying(ctx, 4*pingEvery(o), func(ctx context.Context) (*kubernetes.Store, error) {
			return open(ctx, config, s.Namespace)
		})
		if err != nil {
			return nil, nil, err
		}
		return store, store.Close, nil
	}
}

// guardedObject is the ConfigMap that carries locks in its annotations.
const guardedObject = "locks"

// namespaces is where an API server keeps them.
const namespaces = "/api/v1/namespaces"

// openLayout opens a store on a namespace.
type openLayout func(ctx context.Context, config *rest.Config, namespace string) (*kubernetes.Store, error)

type kubernetesTarget struct {
	server *servers.Kubernetes
	open   openLayout
	o      backend.Options
}

func openKubernetes(ctx context.Context, o backend.Options, open openLayout) (backend.Instance, error) {
	if err := o.RejectExpiry("kubernetes"); err != nil {
		return nil, err
	}
	server, err := servers.StartKubernetes(ctx, servers.KubernetesConfig{})
	if err != nil {
		return nil, err
	}
	k := &kubernetesTarget{server, open, o}
	if err := k.prepare(ctx); err != nil {
		return nil, errors.Join(err, server.Stop())
	}
	return k, nil
}

// prepare makes the namespaces of the locks and of the floors, and in the former
// an object to carry annotations.
func (k *kubernetesTarget) prepare(ctx context.Context) error {
	api, err := newKubernetesAPI(k.server.RESTConfig(""))
	if err != nil {
		return err
	}
	defer api.hangUp()
	for _, name := range k.namespaces() {
		if _, err := api.create(ctx, namespaces, newObject("v1", "Namespace", name)); err != nil {
			return fmt.Errorf("create namespace %s: %w", name, err)
		}
	}
	configMaps := namespaces + "/" + k.o.Namespace + "/configmaps"
	if _, err := api.create(ctx, configMaps, newObject("v1", "ConfigMap", guardedObject)); err != nil {
		return fmt.Errorf("create config map %s in %s: %w", guardedObject, k.o.Namespace, err)
	}
	return nil
}

func (k *kubernetesTarget) namespaces() []string {
	return []string{k.o.Namespace, floorContainer(k.o)}
}

func (k *kubernetesTarget) Describe() string   { return k.server.Describe() }
func (k *kubernetesTarget) Address(int) string { return k.server.Address() }

func (k *kubernetesTarget) Connect(ctx context.Context, _ int, via string) (*backend.Connection, error) {
	config := k.server.RESTConfig(via)
	store, err := keepTrying(ctx, 4*pingEvery(k.o), func(ctx context.Context) (*kubernetes.Store, error) {
		return k.open(ctx, config, k.o.Namespace)
	})
	if err != nil {
		return nil, err
	}
	encrypted, err := rest.TLSConfigFor(config)
	if err != nil {
		store.Close()
		return nil, err
	}
	floor := func(ctx context.Context, key string) (backend.Swap, error) {
		return kubernetesFloor(ctx, config, floorContainer(k.o), key)
	}
	access := subjects.Credentials{User: config.Username, Password: config.Password, Token: config.BearerToken, TLS: encrypted}
	if access.PEM, err = kubernetesPEM(config); err != nil {
		store.Close()
		return nil, err
	}
	return &backend.Connection{Store: store, Access: access, Baseline: floor, Close: store.Close}, nil
}

// kubernetesPEM returns the certificates of config for another process, which reaches the server
// through a proxy.
func kubernetesPEM(config *rest.Config) (*protocol.TLS, error) {
	config = rest.CopyConfig(config)
	if err := rest.LoadTLSFiles(config); err != nil {
		return nil, err
	}
	t := config.TLSClientConfig
	if base, _, err := rest.DefaultServerUrlFor(config); err == nil && t.ServerName == "" {
		t.ServerName = base.Hostname()
	}
	return &protocol.TLS{ServerName: t.ServerName, Roots: string(t.CAData), Certificate: string(t.CertData), Key: string(t.KeyData)}, nil
}

// kubernetesFloor is an update of a Lease by client-go, without the limit on its
// rate. The server stores nothing if an update changes nothing, and a benchmark
// writes the same value again and again; hence the second annotation.
func kubernetesFloor(ctx context.Context, config *rest.Config, namespace, key string) (backend.Swap, error) {
	api, err := newKubernetesAPI(config)
	if err != nil {
		return nil, err
	}
	leases := "/apis/coordination.k8s.io/v1/namespaces/" + namespace + "/leases"
	lease, err := api.create(ctx, leases, newObject("coordination.k8s.io/v1", "Lease", "floor-"+key))
	return func(ctx context.Context, value []byte) error {
		lease.Annotations = map[string]string{"lockproof.test/value": string(value), "lockproof.test/write": rand.Text()}
		next, err := api.update(ctx, leases+"/"+lease.Name, lease)
		if err != nil {
			return err
		}
		if next.ResourceVersion == lease.ResourceVersion {
			return fmt.Errorf("the update of %s was not stored", lease.Name)
		}
		lease = next
		return nil
	}, err
}

func (k *kubernetesTarget) Faults() backend.Faults {
	if !k.server.Restarts() {
		return backend.Faults{}
	}
	return backend.Faults{
		Stop:  func() error { k.server.Shutdown(); return nil },
		Start: func() error { return k.server.Start(context.Background()) },
	}
}

func (k *kubernetesTarget) Close() error {
	var err error
	if !k.server.Local() {
		err = cleanup(func(ctx context.Context) error {
			api, err := newKubernetesAPI(k.server.RESTConfig(""))
			if err != nil {
				return err
			}
			defer api.hangUp()
			for _, name := range k.namespaces() {
				err = errors.Join(err, api.remove(ctx, namespaces+"/"+name))
			}
			return err
		})
	}
	return errors.Join(err, k.server.Stop())
}
