package container

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"
	"github.com/testcontainers/testcontainers-go"
	tclog "github.com/testcontainers/testcontainers-go/log"

	"github.com/lockproof/lockproof/internal/live/child"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/locktest/subject"
)

const (
	// containerStartTimeout bounds a start whose context has no earlier deadline.
	containerStartTimeout = 60 * time.Second
	// containerStopTimeout bounds the removal of a container.
	containerStopTimeout = 30 * time.Second
	// containerPoll is how often a container's state is polled.
	containerPoll = 50 * time.Millisecond
	// outputGrace is how long the output of a program may still be read after it has exited.
	outputGrace = 2 * time.Second
	// containerLabel marks our containers:
	// docker ps --all --filter label=lockproof.server
	containerLabel = "lockproof.server"
)

// containerScript runs its arguments until they exit or standard input closes. Our end of that
// input is a connection to the engine, which the kernel closes however this process dies. When
// PID 1 exits, the engine kills and removes the container. The image needs only sh.
const containerScript = `exec 3<&0
"$@" </dev/null 3<&- &
server=$!
(while read -r ignored; do :; done; kill -KILL $server) <&3 &
exec 3<&-
wait $server`

// runningContainer is a server in a container that exits with this process.
type runningContainer struct {
	image   image
	engine  *dockerClient
	started testcontainers.Container // nil until created
	input   *client.HijackedResponse // its standard streams, nil until attached
	out     *child.Tail
	drained chan struct{} // closed at the end of the output
	address string
	stop    func() error // stops the container and waits until it is removed; idempotent
}

// start starts a Server in a container.
func (i image) start(ctx context.Context) (*Server, error) {
	c, err := i.startContainer(ctx)
	if err != nil {
		return nil, err
	}
	s := At(i.server, c.address, subject.Credentials{})
	s.description, s.stop = i.reference+" in Docker", c.stop
	ctx, cancel := context.WithTimeout(ctx, containerStartTimeout)
	defer cancel()
	for i.prepare != nil {
		description, err := i.prepare(ctx, c.address)
		if err == nil {
			s.description = description + " in Docker"
			break
		}
		if ctx.Err() != nil {
			return nil, errors.Join(i.wrapError(err), c.stop())
		}
		time.Sleep(containerPoll)
	}
	return s, nil
}

// startContainer runs the image on a free port of 127.0.0.1 and waits until
// the server is ready. ctx bounds only the start. It never pulls: a missing image or engine is
// a *MissingError.
func (i image) startContainer(ctx context.Context) (*runningContainer, error) {
	ctx, cancel := context.WithTimeout(ctx, containerStartTimeout)
	defer cancel()
	engine, err := i.engine(ctx)
	if err != nil {
		return nil, err
	}
	c := &runningContainer{image: i, engine: engine, out: &child.Tail{}, drained: make(chan struct{})}
	c.stop = sync.OnceValue(func() error { return i.wrapError(c.remove()) })
	if err := c.start(ctx); err != nil {
		if c.input != nil && ctx.Err() == nil {
			c.drainOutput()
		}
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		output := c.out.Quote("container")
		_ = c.stop()
		switch {
		case local.IsMissing(err):
			return nil, err
		case output != "":
			err = fmt.Errorf("%w%s", err, output)
		}
		return nil, i.wrapError(err)
	}
	return c, nil
}

func (c *runningContainer) start(ctx context.Context) error {
	if err := c.image.present(ctx, c.engine); err != nil {
		return err
	}
	inspected, err := c.engine.ImageInspect(ctx, c.image.reference)
	if err != nil {
		return err
	}
	if inspected.Config == nil {
		return errors.New("the image has no configuration")
	}
	command := slices.Concat(inspected.Config.Entrypoint, c.image.command)
	port := network.MustParsePort(c.image.exposed())
	tmpfs := make(map[string]string)
	for _, folder := range c.image.tmpfs {
		tmpfs[folder] = "rw"
	}
	request := testcontainers.GenericContainerRequest{
		Started:      true,
		Logger:       tclog.NewNoopLogger(),
		Image:        c.image.reference,
		Entrypoint:   []string{"/bin/sh", "-c", containerScript, "lockproof"},
		Cmd:          command,
		ExposedPorts: []string{c.image.exposed()},
		Tmpfs:        tmpfs,
		Labels:       map[string]string{containerLabel: c.image.server},
		WaitingFor:   readiness{c.image.ready(), c.drained},
		ConfigModifier: func(config *container.Config) {
			config.OpenStdin, config.StdinOnce, config.AttachStdin = true, true, true
		},
		HostConfigModifier: func(config *container.HostConfig) {
			config.AutoRemove = true
			config.PortBindings = network.PortMap{port: {{HostIP: netip.AddrFrom4([4]byte{127, 0, 0, 1}), HostPort: "0"}}}
		},
		LifecycleHooks: []testcontainers.ContainerLifecycleHooks{{
			PostCreates: []testcontainers.ContainerHook{c.attach},
		}},
	}
	started, err := testcontainers.GenericContainer(ctx, request)
	c.started = started
	if err != nil {
		return err
	}
	mapped, err := started.MappedPort(ctx, c.image.exposed())
	if err != nil {
		return err
	}
	c.address = net.JoinHostPort("127.0.0.1", mapped.Port())
	return nil
}

// attach connects to the container's streams before it starts, so that it can never outlive
// this process.
func (c *runningContainer) attach(ctx context.Context, created testcontainers.Container) error {
	c.started = created
	attached, err := c.engine.ContainerAttach(ctx, created.GetContainerID(), client.ContainerAttachOptions{
		Stream: true, Stdin: true, Stdout: true, Stderr: true,
	})
	if err != nil {
		return fmt.Errorf("attach: %w", err)
	}
	c.input = &attached.HijackedResponse
	// Exits when the container does, or when stop closes the connection and waits for it.
	go func() {
		defer close(c.drained)
		_, _ = stdcopy.StdCopy(c.out, c.out, attached.Reader)
	}()
	return nil
}

// drainOutput briefly waits for the remaining output of a container that has exited.
func (c *runningContainer) drainOutput() {
	select {
	case <-c.drained:
	case <-time.After(outputGrace):
	}
}

func (c *runningContainer) remove() error {
	defer c.engine.Close()
	if c.input != nil {
		c.input.Close()
		<-c.drained
	}
	if c.started == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), containerStopTimeout)
	defer cancel()
	// The engine may already be removing it, which is not an error.
	if err := testcontainers.TerminateContainer(c.started, testcontainers.StopContext(ctx), testcontainers.StopTimeout(0)); err != nil {
		return err
	}
	tick := time.NewTicker(containerPoll)
	defer tick.Stop()
	for {
		_, err := c.engine.ContainerInspect(ctx, c.started.GetContainerID(), client.ContainerInspectOptions{})
		switch {
		case errdefs.IsNotFound(err):
			return nil
		case err != nil:
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("container %.12s was not removed: %w", c.started.GetContainerID(), context.Cause(ctx))
		}
	}
}

// exposed returns the port in Docker's notation.
func (i image) exposed() string { return strconv.Itoa(int(i.port)) + "/tcp" }
