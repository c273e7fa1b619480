package container

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/moby/moby/client"
	"github.com/testcontainers/testcontainers-go"
	tclog "github.com/testcontainers/testcontainers-go/log"

	"github.com/lockproof/lockproof/internal/servers/local"
)

const (
	// engineTimeout bounds the search for an engine, which normally takes milliseconds.
	engineTimeout = 10 * time.Second
	ryukVariable  = "TESTCONTAINERS_RYUK_DISABLED"
)

// dockerClient talks to the engine that testcontainers uses.
type dockerClient = testcontainers.DockerClient

// engine returns a client of the local Docker engine, which the caller must close. Without a
// usable engine it returns a *MissingError.
func (i image) engine(ctx context.Context) (*dockerClient, error) {
	if os.Getenv(local.DockerVariable) == "off" {
		return nil, i.missing("Docker is disabled by "+local.DockerVariable, "unset "+local.DockerVariable)
	}
	// Testcontainers searches once, and keeps the result for the life of the process. So the end of one
	// caller's context must not end the search.
	search, cancel := context.WithTimeout(context.WithoutCancel(ctx), engineTimeout)
	defer cancel()
	engine, err := testcontainersClient(search)
	if err != nil {
		return nil, i.missing("no Docker engine responds ("+oneLine(err)+")", "start Docker")
	}
	if host := engine.DaemonHost(); !isLocalHost(host) {
		_ = engine.Close()
		return nil, i.missing("the Docker engine at "+host+" is remote, and publishes ports on its own loopback interface",
			"set "+i.variable+" to a server that you started there")
	}
	if insideContainer(search, engine) {
		_ = engine.Close()
		return nil, i.missing("this process runs in a container and cannot reach ports published on loopback",
			"set "+i.variable+" to a server that it can reach")
	}
	return engine, nil
}

func (i image) missing(detail, remedy string) error {
	return &local.MissingError{Server: i.server, Detail: detail, Remedy: remedy}
}

// wrapError reports that Docker is available but failed. The result is not a *MissingError, and is
// nil if err is.
func (i image) wrapError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("servers: %s in Docker: %w (set %s=off to run without Docker)", i.server, err, local.DockerVariable)
}

// insideContainer reports whether this process runs in a container of the engine that does not
// use the host's network. By default a container's hostname is a prefix of its ID.
func insideContainer(ctx context.Context, engine *dockerClient) bool {
	name, err := os.Hostname()
	if err != nil {
		return false
	}
	found, err := engine.ContainerInspect(ctx, name, client.ContainerInspectOptions{})
	return err == nil && strings.HasPrefix(found.Container.ID, name) &&
		found.Container.HostConfig != nil && !found.Container.HostConfig.NetworkMode.IsHost()
}

// isLocalHost reports whether the engine at host shares this process's loopback interface.
func isLocalHost(host string) bool {
	u, err := url.Parse(host)
	if err != nil {
		return false
	}
	if u.Scheme == "unix" || u.Scheme == "npipe" {
		return true
	}
	ip := net.ParseIP(u.Hostname())
	return u.Hostname() == "localhost" || ip != nil && ip.IsLoopback()
}

// testcontainersMu guards the settings that testcontainers reads once.
var testcontainersMu sync.Mutex

// testcontainersClient lets testcontainers find the engine, but turns off its logging and Ryuk. Ryuk
// reaps orphaned containers, but needs another image and the engine's socket, and ours exit by
// themselves (see containerScript). Testcontainers reads this setting only from the
// environment, once per process. A value set by the user is kept.
func testcontainersClient(ctx context.Context) (_ *dockerClient, err error) {
	defer func() {
		if failure := recover(); failure != nil { // it panics if the engine fails after its first reply
			err = fmt.Errorf("%v", failure)
		}
	}()
	testcontainersMu.Lock()
	defer testcontainersMu.Unlock()
	if _, set := os.LookupEnv(ryukVariable); !set {
		if err := os.Setenv(ryukVariable, "true"); err != nil {
			return nil, err
		}
		defer func() { _ = os.Unsetenv(ryukVariable) }()
	}
	previous := tclog.Default()
	tclog.SetDefault(tclog.NewNoopLogger())
	defer tclog.SetDefault(previous)
	testcontainers.ReadConfig()
	return testcontainers.NewDockerClientWithOpts(ctx)
}

// pullImage pulls without credentials: the images are public.
func pullImage(ctx context.Context, engine *dockerClient, reference string, progress func(line string)) error {
	pull, err := engine.ImagePull(ctx, reference, client.ImagePullOptions{})
	if err != nil {
		return err
	}
	defer pull.Close()
	for message, err := range pull.JSONMessages(ctx) {
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case message.Error != nil:
			return message.Error
		case message.Status == "Pull complete" || message.Status == "Already exists":
			progress("layer " + message.ID + ": " + strings.ToLower(message.Status))
		}
	}
	return nil
}

// joinMissing returns the error of Docker for a server that is not installed. If Docker lacks it
// too, that names both remedies.
func joinMissing(notInstalled, docker error) error {
	first, _ := errors.AsType[*local.MissingError](notInstalled)
	second, missing := errors.AsType[*local.MissingError](docker)
	switch {
	case !missing:
		return docker
	case os.Getenv(local.DockerVariable) == "off":
		return notInstalled
	}
	return &local.MissingError{Server: first.Server, Detail: first.Detail + ", and " + second.Detail, Remedy: first.Remedy + "; or " + second.Remedy}
}

// dockerOnly reports whether LOCKPROOF_DOCKER forbids other ways.
func dockerOnly() bool { return os.Getenv(local.DockerVariable) == "require" }

func oneLine(err error) string { return strings.Join(strings.Fields(err.Error()), " ") }
