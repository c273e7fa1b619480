// Package container finds or starts real database servers for tests and live runs, and says how to
// connect to them. Begin with [Start].
//
// [Start] uses an external server if the Variable of its local.Kind names
// one. Otherwise it starts a child process with package local or, if the server is not installed,
// a container. The context bounds only the start; the caller must call Stop, and close any clients
// that it opened. If there is no way to start the server, the error is a *local.MissingError.
//
// Docker is used only if a local engine already has the image; see local.DockerVariable.
package container

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"k8s.io/client-go/rest"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/servers/connect"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/locktest/subject"
)

// identifyTimeout bounds the first requests to a server that is not a child process.
const identifyTimeout = time.Minute

// Kinds is like local.Kinds, but Find and Install fall back on Docker. It also has the cluster that kind creates.
func Kinds() []local.Kind {
	kinds := local.Kinds()
	for n, k := range kinds {
		if k.Name == backend.Kubernetes {
			kinds[n] = withFallback(k, kindSource, installKind)
		}
		for _, i := range images() {
			if i.server == k.Name {
				kinds[n] = withFallback(k, i.source, i.pull)
			}
		}
	}
	return append(kinds, local.Kind{Name: backend.KindCluster, Optional: true, Find: kindSource, Install: installKind})
}

// withFallback returns k with Docker in place of a server that is not installed. source and pull are the Find and the
// Install of Docker.
func withFallback(k local.Kind, source func(context.Context) (string, error), pull func(context.Context, func(string)) error) local.Kind {
	find, install := k.Find, k.Install
	k.Find = func(ctx context.Context) (string, error) { return orDocker(ctx, find, source) }
	k.Install = func(ctx context.Context, progress func(string)) error {
		_, err := orDocker(ctx, func(ctx context.Context) (string, error) {
			if install == nil {
				return find(ctx)
			}
			return "", install(ctx, progress)
		}, func(ctx context.Context) (string, error) { return "", pull(ctx, progress) })
		return err
	}
	return k
}

// orDocker returns the result of child, or that of docker if the server is not installed or Docker is
// required.
func orDocker[T any](ctx context.Context, child, docker func(context.Context) (T, error)) (result T, _ error) {
	if err := local.CheckDockerVariable(); err != nil {
		return result, err
	}
	if dockerOnly() {
		return docker(ctx)
	}
	result, notInstalled := child(ctx)
	if !local.IsMissing(notInstalled) {
		return result, notInstalled
	}
	result, err := docker(ctx)
	return result, joinMissing(notInstalled, err)
}

// Server is an external server, a child process or a container. It is safe for concurrent use.
type Server struct {
	address, description string
	url                  string // in the form of the server's environment variable
	access               subject.Credentials
	kubeconfig           *rest.Config   // set if a Kubernetes cluster is known by its kubeconfig file
	process              *local.Process // nil unless it is a child process
	stop                 func() error   // nil for an external server
	named                bool           // set if the user has named it, so that the user's credentials apply
	shared               bool           // set for the cluster of kind, which Stop leaves to its other users
}

// driver is what package local does not know about a kind of server.
type driver struct {
	// url is the format of the URL of a server that this process has started, given its address.
	url string
	// ask returns the address and a description of an external server, of which only the URL is known.
	ask func(*Server, context.Context) (address, description string, err error)
}

var drivers = map[string]driver{
	"dynamodb":   {"http://%s", (*Server).askDynamoDB},
	"etcd":       {"%s", (*Server).askEtcd},
	"firestore":  {"%s", (*Server).askFirestore},
	"kind":       {"https://%s", (*Server).askKubernetes},
	"kubernetes": {"https://%s", (*Server).askKubernetes},
	"mongodb":    {"mongodb://%s/?directConnection=true", (*Server).askMongoDB},
	"postgres":   {local.PostgresURL("%s"), (*Server).askPostgres},
	"redis":      {"redis://%s", (*Server).askRedis},
}

// Start finds or starts the server that has the given name in [Kinds], and for which there is a store.
func Start(ctx context.Context, name string) (*Server, error) {
	k, _ := local.FindKind(local.Kinds(), name)
	if drivers[name].ask == nil {
		return nil, fmt.Errorf("servers: there is no SDK for %q; use package local", name)
	}
	if name == backend.KindCluster {
		return kindKubernetes(ctx)
	}
	if url := os.Getenv(k.Variable); url != "" {
		s := &Server{url: url, named: true}
		return s, s.identify(ctx, name, k.Variable)
	}
	child := func(ctx context.Context) (*Server, error) {
		p, err := k.Start(ctx)
		if err != nil {
			return nil, err
		}
		return Child(name, p), nil
	}
	if name == backend.Kubernetes {
		return orDocker(ctx, child, kindKubernetes)
	}
	for _, i := range images() {
		if i.server == name {
			return orDocker(ctx, child, i.start)
		}
	}
	return child(ctx)
}

// At returns the server of the named kind that is running at address.
func At(name, address string, access subject.Credentials) *Server {
	return &Server{address: address, url: fmt.Sprintf(drivers[name].url, address), access: access}
}

// Child returns the server of the named kind that package local has started as p.
func Child(name string, p *local.Process) *Server {
	s := At(name, p.Address(), p.Access)
	s.description, s.process, s.stop = p.Describe(), p, p.Stop
	return s
}

// AsSuperuser returns s with the URL of its superuser if it is a temporary PostgreSQL, and otherwise s as it is.
func (s *Server) AsSuperuser() *Server {
	admin := *s
	if s.url == local.PostgresURL(s.address) && !s.named {
		admin.url = local.PostgresSuperuserURL(s.address)
	}
	return &admin
}

// OfParent is like [At] for the server that Start returned to the parent of this process. The URL of an
// external one is in the inherited environment.
func OfParent(name, address string, access subject.Credentials) *Server {
	k, _ := local.FindKind(local.Kinds(), name)
	s := At(name, address, access)
	if url := os.Getenv(k.Variable); url != "" {
		s.url, s.named = url, true
	}
	return s
}

// identify sets the address and the description of an external server. source says who named it.
func (s *Server) identify(ctx context.Context, name, source string) error {
	ctx, cancel := context.WithTimeout(ctx, identifyTimeout)
	defer cancel()
	address, description, err := drivers[name].ask(s, ctx)
	if err != nil {
		return fmt.Errorf("servers: the server in %s: %w", source, err)
	}
	s.address, s.description = address, description+" at "+address
	if name == "dynamodb" && !strings.HasPrefix(s.url, "http://") {
		s.address = "" // its certificate is not valid for a proxy
	}
	return nil
}

// URL returns the server's URL, connection string or list of endpoints.
func (s *Server) URL() string { return s.url }

// Endpoint returns what the functions of package connect take. via and dialTimeout may be zero.
func (s *Server) Endpoint(via string, dialTimeout time.Duration) connect.Endpoint {
	return connect.Endpoint{Server: s.url, Via: via, DialTimeout: dialTimeout, Temporary: !s.named}
}

// Describe returns a short description of the server, such as its name and version.
func (s *Server) Describe() string { return s.description }

// Address returns the host:port of the server, or of a cluster's first member or primary. It is
// empty if no proxy can stand in for the server.
func (s *Server) Address() string { return s.address }

// Local returns the child process, for shutting it down and restarting it, or nil if the
// server is not one.
func (s *Server) Local() *local.Process { return s.process }

// External reports whether somebody else started the server.
func (s *Server) External() bool { return s.stop == nil }

// Shared reports whether the server may outlive Stop, so that its user must remove its own data.
func (s *Server) Shared() bool { return s.shared || s.External() }

// Stop stops a server started by this process, waits for it to exit and deletes its
// temporary data. It is idempotent, and does nothing to an external server.
func (s *Server) Stop() error {
	if s.External() {
		return nil
	}
	return s.stop()
}
