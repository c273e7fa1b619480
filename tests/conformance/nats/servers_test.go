package nats_test

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/backends/nats"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// configVariable makes the test binary a server with the named configuration file.
const configVariable = "LOCKPROOF_TEST_NATS_CONFIG"

// serveIfChild runs the server of a process until its parent has gone, and exits.
func serveIfChild() {
	file := os.Getenv(configVariable)
	if file == "" {
		return
	}
	options, err := server.ProcessConfigFile(file)
	if err != nil {
		log.Fatal(err)
	}
	s, err := server.NewServer(options)
	if err != nil {
		log.Fatal(err)
	}
	s.Start()
	_, _ = io.Copy(io.Discard, os.Stdin)
	os.Exit(0)
}

// A process is a server that can be killed. An embedded one can only be shut down, and then hands its
// streams to another server, which spares the cluster the wait for an election.
type process struct {
	address, file string
	cmd           *exec.Cmd
}

func reserve(t *testing.T) string {
	t.Helper()
	address, release, err := local.ReserveAddress()
	storetest.Must(t, err)
	t.Cleanup(release)
	return address
}

func startProcess(t *testing.T, name, config string) *process {
	t.Helper()
	p := &process{address: reserve(t), file: filepath.Join(t.TempDir(), "nats.conf")}
	storetest.Must(t, os.WriteFile(p.file, fmt.Appendf(nil, "server_name: %s\nlisten: %s\n%s\n", name, p.address, config), 0o600))
	p.start(t)
	t.Cleanup(p.kill)
	return p
}

func (p *process) start(t *testing.T) {
	t.Helper()
	p.cmd = exec.Command(os.Args[0])
	p.cmd.Env, p.cmd.Stderr = append(os.Environ(), configVariable+"="+p.file), os.Stderr
	_, err := p.cmd.StdinPipe()
	storetest.Must(t, err)
	storetest.Must(t, p.cmd.Start())
}

func (p *process) kill() {
	_ = p.cmd.Process.Kill()
	_ = p.cmd.Wait()
}

// jetStream returns the part of a configuration that enables JetStream, with more settings.
func jetStream(t *testing.T, settings string) string {
	return fmt.Sprintf("jetstream { store_dir: %q, %s }\n", t.TempDir(), settings)
}

// startCluster starts a cluster with a server for each of settings, called n0, n1 and so on.
// Its JetStream domain is "hub".
func startCluster(t *testing.T, settings ...string) map[string]*process {
	t.Helper()
	var routes []string
	for range settings {
		routes = append(routes, reserve(t))
	}
	servers := map[string]*process{}
	for i, more := range settings {
		name := fmt.Sprint("n", i)
		cluster := fmt.Sprintf("cluster { name: hub, listen: %s, routes: [nats://%s] }\n", routes[i], strings.Join(routes, ", nats://"))
		servers[name] = startProcess(t, name, jetStream(t, "domain: hub")+cluster+more)
	}
	return servers
}

// embeddedCluster starts three servers without a bucket, and connects to them.
func embeddedCluster(t *testing.T) (*local.NATS, jetstream.JetStream) {
	t.Helper()
	c, err := local.StartNATS(t.Context(), local.NATSConfig{Servers: 3})
	storetest.Must(t, err)
	storetest.StopOnCleanup(t, c.Stop)
	return c, dial(t, c.URL())
}

// dial connects with default settings, as soon as the server listens.
func dial(t *testing.T, url string) jetstream.JetStream {
	t.Helper()
	var conn *natsgo.Conn
	retry(t, func(context.Context) (err error) {
		conn, err = nats.Connect(url)
		return err
	})
	t.Cleanup(conn.Close)
	js, err := jetstream.New(conn)
	storetest.Must(t, err)
	return js
}

// retry repeats f until it succeeds. A cluster does not answer while it has no leader.
func retry(t *testing.T, f func(context.Context) error) {
	t.Helper()
	deadline, again := time.After(storetest.Timeout), time.Tick(100*time.Millisecond)
	for {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		err := f(ctx)
		cancel()
		if err == nil {
			return
		}
		select {
		case <-again:
		case <-deadline:
			t.Fatal(err)
		}
	}
}

// settled waits until a bucket has a leader and no replica that lags.
func settled(t *testing.T, js jetstream.JetStream, bucket string) (info *jetstream.StreamInfo) {
	t.Helper()
	retry(t, func(ctx context.Context) error {
		stream, err := js.Stream(ctx, "KV_"+bucket)
		if err != nil {
			return err
		}
		info = stream.CachedInfo()
		if c := info.Cluster; c.Leader == "" || slices.ContainsFunc(c.Replicas, func(p *jetstream.PeerInfo) bool { return !p.Current }) {
			return fmt.Errorf("not settled: %+v", c)
		}
		return nil
	})
	return info
}
