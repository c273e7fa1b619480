package sdk

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/client-go/rest"

	"github.com/lockproof/lockproof/backends/kubernetes"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/protocol"
	"github.com/lockproof/lockproof/testbed/internal/setup"
	"github.com/lockproof/lockproof/testbed/local"
	"github.com/lockproof/lockproof/testbed/servers"
)

func completeLeases(k *backend.Kind) { completeKubernetes(k, openLeases) }

func completeAnnotations(k *backend.Kind) {
	server, _ := local.FindKind(local.Kinds(), k.Server)
	k.OneRecord, k.Restarts = true, server.IsChild
	completeKubernetes(k, openAnnotations)
}

func completeKubernetes(k *backend.Kind, open openLayout) {
	k.Attach = attachKubernetes(open)
	k.Open = func(ctx context.Context, o backend.Options) (backend.Instance, error) {
		server, err := servers.StartKubernetes(ctx)
		if err != nil {
			return nil, err
		}
		i := &kubernetesInstance{server, open, o}
		return namespace{i.create, i.connect, i.drop}.on(ctx, &server.Server, o)
	}
}

func openLeases(ctx context.Context, config *rest.Config, namespace string) (*kubernetes.Store, error) {
	return kubernetes.Open(ctx, config, kubernetes.Config{Namespace: namespace})
}

func openAnnotations(ctx context.Context, config *rest.Config, namespace string) (*kubernetes.Store, error) {
	return kubernetes.OpenAnnotations(ctx, config, kubernetes.AnnotationConfig{
		Resource: schema.GroupVersionResource{Version: "v1", Resource: "configmaps"}, Namespace: namespace, Name: annotatedConfigMap,
	})
}

// attachKubernetes returns a function that connects a client in a child process.
func attachKubernetes(open openLayout) setup.AttachFunc {
	return func(ctx context.Context, s subjects.Server, o backend.Options) (lock.Store, func(), error) {
		config := &rest.Config{Host: "https://" + s.Address, Username: s.User, Password: s.Password, BearerToken: s.Token}
		if t := s.PEM; t != nil {
			config.TLSClientConfig = rest.TLSClientConfig{
				ServerName: t.ServerName, CAData: []byte(t.Roots), CertData: []byte(t.Certificate), KeyData: []byte(t.Key),
			}
		}
		store, err := setup.Retry(ctx, 4*setup.PingEvery(o), func(ctx context.Context) (*kubernetes.Store, error) {
			return open(ctx, config, s.Namespace)
		})
		if err != nil {
			return nil, nil, err
		}
		return store, store.Close, nil
	}
}

// annotatedConfigMap is the ConfigMap whose annotations hold locks.
const annotatedConfigMap = "locks"

const namespacesPath = "/api/v1/namespaces"

// openLayout opens a store on a namespace.
type openLayout func(ctx context.Context, config *rest.Config, namespace string) (*kubernetes.Store, error)

type kubernetesInstance struct {
	server *servers.Kubernetes
	open   openLayout
	o      backend.Options
}

// create creates the namespaces of the locks and the baselines, and the annotated ConfigMap.
func (k *kubernetesInstance) create(ctx context.Context) error {
	api, err := newKubernetesAPI(k.server.RESTConfig(""))
	if err != nil {
		return err
	}
	defer api.closeIdle()
	for _, name := range k.namespaces() {
		if _, err := api.create(ctx, namespacesPath, newObject("v1", "Namespace", name)); err != nil {
			return fmt.Errorf("create namespace %s: %w", name, err)
		}
	}
	configMaps := namespacesPath + "/" + k.o.Namespace + "/configmaps"
	if _, err := api.create(ctx, configMaps, newObject("v1", "ConfigMap", annotatedConfigMap)); err != nil {
		return fmt.Errorf("create config map %s in %s: %w", annotatedConfigMap, k.o.Namespace, err)
	}
	return nil
}

func (k *kubernetesInstance) namespaces() []string {
	return []string{k.o.Namespace, setup.BaselineNamespace(k.o)}
}

func (k *kubernetesInstance) connect(ctx context.Context, via string) (*backend.Connection, error) {
	config := k.server.RESTConfig(via)
	store, err := setup.Retry(ctx, 4*setup.PingEvery(k.o), func(ctx context.Context) (*kubernetes.Store, error) {
		return k.open(ctx, config, k.o.Namespace)
	})
	if err != nil {
		return nil, err
	}
	tlsConfig, err := rest.TLSConfigFor(config)
	if err != nil {
		store.Close()
		return nil, err
	}
	baseline := func(ctx context.Context, key string) (backend.Swap, error) {
		return kubernetesBaseline(ctx, config, setup.BaselineNamespace(k.o), key)
	}
	access := subjects.Credentials{User: config.Username, Password: config.Password, Token: config.BearerToken, TLS: tlsConfig}
	if access.PEM, err = kubernetesPEM(config); err != nil {
		store.Close()
		return nil, err
	}
	return &backend.Connection{Store: store, Access: access, Baseline: baseline, Close: store.Close}, nil
}

// kubernetesPEM returns the certificates of config for a child process that connects through a
// proxy.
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

// kubernetesBaseline returns a Lease update through client-go, without rate limiting. The
// server skips an update that changes nothing, and benchmarks write the same value repeatedly,
// so a second annotation makes every write unique.
func kubernetesBaseline(ctx context.Context, config *rest.Config, namespace, key string) (backend.Swap, error) {
	api, err := newKubernetesAPI(config)
	if err != nil {
		return nil, err
	}
	leases := "/apis/coordination.k8s.io/v1/namespaces/" + namespace + "/leases"
	lease, err := api.create(ctx, leases, newObject("coordination.k8s.io/v1", "Lease", "baseline-"+key))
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

func (k *kubernetesInstance) drop(ctx context.Context) error {
	api, err := newKubernetesAPI(k.server.RESTConfig(""))
	if err != nil {
		return err
	}
	defer api.closeIdle()
	for _, name := range k.namespaces() {
		err = errors.Join(err, api.remove(ctx, namespacesPath+"/"+name))
	}
	return err
}

// kubernetesAPI is a REST client for objects of which only the metadata matters. The typed
// clientset would pull in every Kubernetes API, a third of the commands' build time.
type kubernetesAPI struct{ client *rest.RESTClient }

// newKubernetesAPI returns a client without rate limiting.
func newKubernetesAPI(config *rest.Config) (kubernetesAPI, error) {
	config = rest.CopyConfig(config)
	scheme := runtime.NewScheme()
	meta.AddToGroupVersion(scheme, schema.GroupVersion{Version: "v1"})
	config.NegotiatedSerializer = serializer.NewCodecFactory(scheme).WithoutConversion()
	config.QPS = -1
	client, err := rest.UnversionedRESTClientFor(config)
	return kubernetesAPI{client}, err
}

func (a kubernetesAPI) closeIdle() { utilnet.CloseIdleConnectionsFor(a.client.Client.Transport) }

// newObject returns an object that has only metadata.
func newObject(apiVersion, kind, name string) *meta.PartialObjectMetadata {
	return &meta.PartialObjectMetadata{
		TypeMeta:   meta.TypeMeta{APIVersion: apiVersion, Kind: kind},
		ObjectMeta: meta.ObjectMeta{Name: name},
	}
}

// create posts an object to the collection at path and returns it as stored.
func (a kubernetesAPI) create(ctx context.Context, path string, object *meta.PartialObjectMetadata) (*meta.PartialObjectMetadata, error) {
	return a.send(ctx, http.MethodPost, path, object)
}

// update replaces the object at path, unless it has changed since it was read.
func (a kubernetesAPI) update(ctx context.Context, path string, object *meta.PartialObjectMetadata) (*meta.PartialObjectMetadata, error) {
	return a.send(ctx, http.MethodPut, path, object)
}

func (a kubernetesAPI) send(ctx context.Context, verb, path string, object *meta.PartialObjectMetadata) (*meta.PartialObjectMetadata, error) {
	body, err := json.Marshal(object)
	if err != nil {
		return nil, err
	}
	result := a.client.Verb(verb).AbsPath(path).SetHeader("Content-Type", runtime.ContentTypeJSON).Body(body).Do(ctx)
	if err := result.Error(); err != nil {
		return nil, err
	}
	response, err := result.Raw()
	if err != nil {
		return nil, err
	}
	stored := new(meta.PartialObjectMetadata)
	return stored, json.Unmarshal(response, stored)
}

func (a kubernetesAPI) remove(ctx context.Context, path string) error {
	return a.client.Delete().AbsPath(path).Do(ctx).Error()
}
