package container

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/moby/moby/client"
	"github.com/testcontainers/testcontainers-go"
	tclog "github.com/testcontainers/testcontainers-go/log"

	"github.com/lockproof/lockproof/internal/servers/local"
)

const (
	// dockerPingTimeout bounds the check for an engine, which normally takes milliseconds.
	dockerPingTimeout = 2 * time.Second
	ryukVariable      = "TESTCONTAINERS_RYUK_DISABLED"
)

// dockerClient talks to the engine that testcontainers uses.
type dockerClient = testcontainers.DockerClient

// engine returns a client of the local Docker engine, which the caller must close. Without a
// usable engine it returns a *MissingError within two seconds, or immediately if there is no
// socket.
func (i image) engine(ctx context.Context) (*dockerClient, error) {
	if os.Getenv(local.DockerVariable) == "off" {
		return nil, i.missing("Docker is disabled by "+local.DockerVariable, "unset "+local.DockerVariable)
	}
	caller := ctx
	ctx, cancel := context.WithTimeout(ctx, dockerPingTimeout)
	defer cancel()
	host, err := findEngine(ctx)
	if caller.Err() != nil {
		return nil, context.Cause(caller)
	}
	if err != nil {
		return nil, i.missing("no Docker engine responds ("+oneLine(err)+")", "start Docker")
	}
	if !isLocalHost(host) {
		return nil, i.missing("the Docker engine at "+host+" is remote, and publishes ports on its own loopback interface",
			"set "+i.variable+" to a server that you started there")
	}
	engine, err := testcontainersClient(ctx)
	if err != nil {
		return nil, i.wrapError(err)
	}
	if insideContainer(ctx, engine) {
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

// findEngine returns the address of the first engine that responds. Testcontainers searches
// the same places, but has no timeout and caches a failure for the life of the process.
func findEngine(ctx context.Context) (string, error) {
	hosts := dockerHosts()
	if len(hosts) == 0 {
		return "", errors.New("no socket was found, and DOCKER_HOST is not set")
	}
	var failed []error
	for _, host := range hosts {
		if err := ping(ctx, host); err != nil {
			failed = append(failed, fmt.Errorf("%s: %w", host, err))
			continue
		}
		return host, nil
	}
	return "", errors.Join(failed...)
}

func ping(ctx context.Context, host string) error {
	c, err := client.New(client.FromEnv, client.WithHost(host))
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.Ping(ctx, client.PingOptions{})
	return err
}

// dockerHosts returns DOCKER_HOST if it is set, and otherwise those of the usual rootful and
// rootless sockets that exist.
func dockerHosts() []string {
	if host := os.Getenv(client.EnvOverrideHost); host != "" {
		return []string{host}
	}
	if runtime.GOOS == "windows" {
		return []string{client.DefaultDockerHost}
	}
	sockets := []string{strings.TrimPrefix(client.DefaultDockerHost, "unix://")}
	if dir := os.Getenv("XDG_RUNTIME_DIR"); dir != "" {
		sockets = append(sockets, filepath.Join(dir, "docker.sock"))
	}
	if home, err := os.UserHomeDir(); err == nil {
		sockets = append(sockets, filepath.Join(home, ".docker", "run", "docker.sock"), filepath.Join(home, ".docker", "desktop", "docker.sock"))
	}
	sockets = append(sockets, fmt.Sprintf("/run/user/%d/docker.sock", os.Getuid()))
	var hosts []string
	for _, socket := range sockets {
		if _, err := os.Stat(socket); err == nil {
			hosts = append(hosts, "unix://"+socket)
		}
	}
	return hosts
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

// testcontainersClient connects as testcontainers does, but without logging or Ryuk. Ryuk
// reaps orphaned containers, but needs another image and the engine's socket, and ours exit by
// themselves (see containerScript). Testcontainers reads this setting only from the
// environment, once per process. A value set by the user is kept.
func testcontainersClient(ctx context.Context) (*dockerClient, error) {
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
