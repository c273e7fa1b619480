// Package servers finds or starts real database servers for tests and live runs, and connects to
// them with their SDKs.
//
// Each Start function uses an external server if the store's usual environment variable names
// one. Otherwise it starts a child process with package local or, if the server is not installed,
// a container. The context bounds only the start; the caller must call Stop, and close any clients
// that it opened. If there is no way to start the server, the error is a *local.MissingError.
//
// Docker is used only if a local engine already has the image; see local.DockerVariable.
package servers

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/lockproof/lockproof/testbed/local"
)

// identifyTimeout bounds the first requests to a server that is not a child process.
const identifyTimeout = time.Minute

// Kinds is like local.Kinds, but Find and Install fall back on Docker.
func Kinds() []local.Kind {
	kinds := local.Kinds()
	for n, k := range kinds {
		for _, i := range append(images(), kindImage) {
			if i.server == k.Name {
				kinds[n] = i.asFallback(k)
			}
		}
	}
	return kinds
}

// asFallback returns k with the image in place of a server that is not installed.
func (i image) asFallback(k local.Kind) local.Kind {
	find, install := k.Find, k.Install
	k.Find = func(ctx context.Context) (string, error) {
		if i.server == kindImage.server {
			return orDocker(ctx, find, kindSource)
		}
		return orDocker(ctx, find, i.source)
	}
	k.Install = func(ctx context.Context, progress func(string)) error {
		_, err := orDocker(ctx, func(ctx context.Context) (string, error) {
			if install == nil {
				return find(ctx)
			}
			return "", install(ctx, progress)
		}, func(ctx context.Context) (string, error) { return "", i.pull(ctx, progress) })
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
	process              *local.Process // nil unless it is a child process
	stop                 func() error   // nil for an external server
}

// asChild returns a function that starts a Server with start.
func asChild(start func(context.Context) (*local.Process, error)) func(context.Context) (Server, error) {
	return func(ctx context.Context) (Server, error) {
		p, err := start(ctx)
		if err != nil {
			return Server{}, err
		}
		return Server{address: p.Address(), description: p.Describe(), process: p, stop: p.Stop}, nil
	}
}

// identify sets the address and description of an external server, which the variable names, to the
// results of ask.
func (s *Server) identify(ctx context.Context, variable string, ask func(context.Context) (address, description string, err error)) error {
	ctx, cancel := context.WithTimeout(ctx, identifyTimeout)
	defer cancel()
	address, description, err := ask(ctx)
	if err != nil {
		return fmt.Errorf("servers: the server in %s: %w", variable, err)
	}
	s.address, s.description = address, description+" at "+address
	return nil
}

// Describe returns a short description of the server, such as its name and version.
func (s *Server) Describe() string { return s.description }

// Address returns the host:port of the server, or of a cluster's first member or primary.
func (s *Server) Address() string { return s.address }

// Local returns the child process, for shutting it down and restarting it, or nil if the
// server is not one.
func (s *Server) Local() *local.Process { return s.process }

// External reports whether somebody else started the server.
func (s *Server) External() bool { return s.stop == nil }

// Stop stops a server started by this process, waits for it to exit and deletes its
// temporary data. It is idempotent, and does nothing to an external server.
func (s *Server) Stop() error {
	if s.External() {
		return nil
	}
	return s.stop()
}

// StartFirestore returns the emulator at FIRESTORE_EMULATOR_HOST, or starts one. It does not use TLS.
func StartFirestore(ctx context.Context) (*Server, error) {
	var s Server
	if host := os.Getenv(local.FirestoreVariable); host != "" {
		return &s, s.identify(ctx, local.FirestoreVariable, func(ctx context.Context) (string, string, error) {
			return host, "Firestore emulator", local.PingFirestore(ctx, host)
		})
	}
	s, err := orDocker(ctx, asChild(local.StartFirestore), firestoreImage.start)
	return &s, err
}
