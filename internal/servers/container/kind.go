package container

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/servers/local"
)

const (
	// kindNode is the node image of kind v0.34.0. Kind recommends the digest, because the tag
	// may be rebuilt for a later release.
	kindNode = "kindest/node:v1.38.0@sha256:c5e78f4b27a62c386aa83d7eb06611c86cba355c32b4dfd0cd22cadeab894010"
	// kindStartTimeout bounds a start whose context has no earlier deadline.
	kindStartTimeout = 10 * time.Minute
	kindStopTimeout  = 2 * time.Minute
)

// kindImage is only pulled and looked for; kind runs it.
var kindImage = image{server: backend.KindCluster, reference: kindNode, variable: local.KubernetesVariable}

// kindConfig describes a cluster of one node, with its API on loopback only.
const kindConfig = `kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
networking:
  apiServerAddress: 127.0.0.1
nodes:
  - role: control-plane
    image: ` + kindNode + "\n"

// A sharedCluster is the one cluster of this process. Creating a cluster takes a minute, and a run of an application
// opens its backend for each probe.
type sharedCluster struct {
	// busy is a mutex that a context can stop waiting for. It guards cluster, and is held while that is created.
	busy    chan struct{}
	cluster *kindCluster
	users   atomic.Int64
}

var theCluster = sharedCluster{busy: make(chan struct{}, 1)}

// KeepCluster keeps the cluster that kind has created, or will create, until release is called. Otherwise the cluster
// is deleted as soon as no [Server] has it. The last release deletes it, and returns the error of that.
func KeepCluster() (release func() error) {
	theCluster.users.Add(1)
	return sync.OnceValue(theCluster.leave)
}

// get returns the cluster, which it first creates if there is none. The caller must be one of s.users.
func (s *sharedCluster) get(ctx context.Context) (_ *kindCluster, err error) {
	select {
	case s.busy <- struct{}{}:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	defer func() { <-s.busy }()
	if s.cluster == nil {
		s.cluster, err = startKindCluster(ctx)
	}
	return s.cluster, err
}

func (s *sharedCluster) leave() error {
	if s.users.Add(-1) > 0 {
		return nil
	}
	s.busy <- struct{}{}
	defer func() { <-s.busy }()
	cluster := s.cluster
	if cluster == nil || s.users.Load() > 0 { // a new user may have got it meanwhile
		return nil
	}
	s.cluster = nil
	return cluster.Stop()
}

// kindCluster is a Kubernetes cluster in Docker, created by kind. Its node is a privileged
// container that, unlike the other servers, survives if this process is killed. `kind get
// clusters` and `kind delete clusters` clean up after that.
type kindCluster struct {
	command string
	// engine is the address of the Docker engine that has the node's image.
	engine  string
	name    string
	dir     string
	once    sync.Once
	stopErr error
}

// startKindCluster creates a cluster with a random name and waits up to ten minutes for its
// node. Without kind, a Docker engine or the node's image, the error is a *MissingError.
func startKindCluster(ctx context.Context) (*kindCluster, error) {
	command, engine, err := findKind(ctx)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "lockproof-kind-")
	if err != nil {
		return nil, fmt.Errorf("servers: kind: %w", err)
	}
	k := &kindCluster{command: command, engine: engine, name: "lockproof-" + strings.ToLower(rand.Text()[:8]), dir: dir}
	if err := k.create(ctx); err != nil {
		_ = k.Stop()
		return nil, err
	}
	return k, nil
}

// findKind returns the path of kind and the address of the Docker engine. The error is a *MissingError if kind, Docker
// or the image is missing. kind would pull the image, a gigabyte, without asking.
func findKind(ctx context.Context) (command, host string, err error) {
	command, err = kindCommand()
	if err != nil {
		return "", "", err
	}
	engine, err := kindImage.engine(ctx)
	if err != nil {
		return "", "", err
	}
	defer engine.Close()
	return command, engine.DaemonHost(), kindImage.present(ctx, engine)
}

func kindCommand() (string, error) {
	command, err := exec.LookPath("kind")
	if err != nil {
		return "", kindImage.missing("there is no kind in PATH", "run `go install sigs.k8s.io/kind@v0.34.0`")
	}
	return command, nil
}

// kindSource says that kind would create the cluster, or why it cannot.
func kindSource(ctx context.Context) (string, error) {
	command, _, err := findKind(ctx)
	return command + " creates a cluster in Docker", err
}

// installKind pulls the image of the node. The user must have installed kind itself.
func installKind(ctx context.Context, progress func(line string)) error {
	if _, err := kindCommand(); err != nil {
		return err
	}
	return kindImage.pull(ctx, progress)
}

func (k *kindCluster) create(ctx context.Context) error {
	if err := os.WriteFile(k.configFile(), []byte(kindConfig), 0o600); err != nil {
		return fmt.Errorf("servers: kind: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, kindStartTimeout)
	defer cancel()
	return k.run(ctx, k.createArguments())
}

func (k *kindCluster) createArguments() []string {
	return []string{
		"create", "cluster", "--name", k.name, "--kubeconfig", k.Kubeconfig(),
		"--config", k.configFile(), "--wait", "5m",
	}
}

func (k *kindCluster) deleteArguments() []string {
	return []string{"delete", "cluster", "--name", k.name, "--kubeconfig", k.Kubeconfig()}
}

// run runs kind. Its flag --quiet must not be used: that also discards its errors.
func (k *kindCluster) run(ctx context.Context, arguments []string) error {
	cmd := exec.CommandContext(ctx, k.command, arguments...)
	cmd.Env = append(os.Environ(), "DOCKER_HOST="+k.engine) // kind's own search might find another
	cmd.WaitDelay = outputGrace
	out, err := cmd.CombinedOutput()
	if err == nil {
		return nil
	}
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return fmt.Errorf("servers: kind %s cluster: %w; output:\n%s", arguments[0], err, bytes.TrimSpace(out))
}

func (k *kindCluster) configFile() string { return filepath.Join(k.dir, "kind.yaml") }

// Kubeconfig returns the path of the cluster's temporary kubeconfig file. The user's own is
// not touched.
func (k *kindCluster) Kubeconfig() string { return filepath.Join(k.dir, "kubeconfig") }

// Describe returns a short description of the server, such as its name and version.
func (k *kindCluster) Describe() string {
	node, _, _ := strings.Cut(kindNode, "@")
	return "Kubernetes in Docker by kind (" + node + ")"
}

// Stop deletes the cluster. It is idempotent.
func (k *kindCluster) Stop() error {
	k.once.Do(func() {
		ctx, cancel := context.WithTimeout(context.Background(), kindStopTimeout)
		defer cancel()
		k.stopErr = k.run(ctx, k.deleteArguments())
		if err := os.RemoveAll(k.dir); err != nil && k.stopErr == nil {
			k.stopErr = fmt.Errorf("servers: kind: %w", err)
		}
	})
	return k.stopErr
}
