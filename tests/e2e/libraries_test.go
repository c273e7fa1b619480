//go:build sdk

package e2e_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/servers/libraries"
	"github.com/lockproof/lockproof/internal/servers/libraries/adapter"
	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/servers/sdk"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects/program"
	"github.com/lockproof/lockproof/internal/subjects/protocol"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// With the name of a library as its argument, the test binary is a client of it.
func TestMain(m *testing.M) {
	if l, err := libraries.Find(os.Args[len(os.Args)-1]); err == nil {
		adapter.Run(l, false)
	}
	os.Exit(m.Run())
}

var librarySettings = subject.Settings{TTL: 3 * time.Second, RenewEvery: time.Second, PollEvery: 200 * time.Millisecond, RequestTimeout: time.Second}

// startClients starts a server and two clients of the adapter that command runs.
func startClients(t *testing.T, backendName string, command ...string) (clients [2]*program.Client) {
	require.Enabled(t, backendName)
	const namespace = "lockproof-libraries"
	server, err := sdk.Backend(t, backendName).Open(t.Context(), backend.Options{Namespace: namespace})
	must(t, err)
	t.Cleanup(func() { must(t, server.Close()) })
	conn, err := server.Connect(t.Context(), 0, server.Address(0))
	must(t, err)
	conn.Close()
	s, err := world.Command(t.Context(), backend.Kind{}, "library", command...)
	must(t, err)
	for i := range clients {
		process, err := live.StartProcess(s.Program.Command)
		must(t, err)
		t.Cleanup(process.Close)
		began := time.Now()
		rt := live.NewRuntime(live.NewClock(func() time.Duration { return time.Since(began) }, live.ClockConfig{}))
		clients[i] = program.Start(subject.Env{
			Client: i, Owner: fmt.Sprint("c", i), Runtime: rt, Monotonic: rt.Now, Settings: librarySettings,
			Server: subject.Server{Address: server.Address(0), Namespace: namespace, Credentials: conn.Access},
		}, process, s.Program.Can)
	}
	return clients
}

func TestLibraries(t *testing.T) {
	self, err := os.Executable()
	must(t, err)
	for _, l := range libraries.All() {
		t.Run(strings.TrimPrefix(l.Name, scenario.LibraryPrefix), func(t *testing.T) { testAdapter(t, l.Backend, self, l.Name) })
	}
}

func TestClientGoAdapter(t *testing.T) {
	slow.Test(t)
	adapter := require.Adapter(t, "client-go")
	t.Run("settings", func(t *testing.T) { testClientGoSettings(t, adapter) })
	testAdapter(t, "kubernetes", adapter)
}

func testAdapter(t *testing.T, backendName string, command ...string) {
	clients := startClients(t, backendName, command...)
	clients[1].SetClock(protocol.ClockSkew{Wall: int64(time.Hour)})
	t.Run("exclusion", func(t *testing.T) { testExclusion(t, clients[0], clients[1]) })
	t.Run("many locks", func(t *testing.T) { testManyLocks(t, clients[0], clients[1]) })
}

// A lock excludes another client and a second acquire by its own, for longer than a ttl.
func testExclusion(t *testing.T, holder, contender *program.Client) {
	const name = "a/B" // not a valid name in Kubernetes
	lease, err := holder.Acquire(t.Context(), name, subject.Options{Try: true})
	must(t, err)
	for _, c := range []*program.Client{holder, contender} {
		if _, err := c.Acquire(t.Context(), name, subject.Options{Try: true}); !errors.Is(err, lock.ErrHeld) {
			t.Fatalf("a try returned %v, want ErrHeld", err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), librarySettings.TTL*3/2)
	defer cancel()
	if _, err := contender.Acquire(ctx, name, subject.Options{}); err == nil || ctx.Err() == nil {
		t.Fatalf("an acquire returned %v, want it to wait until it is canceled", err)
	}
	must(t, lease.Lost().Err())
	must(t, lease.Release(t.Context()))
	lease, err = contender.Acquire(t.Context(), name, subject.Options{})
	must(t, err)
	must(t, lease.Release(t.Context()))
}

// One client holds a hundred locks, and another awaits them all.
func testManyLocks(t *testing.T, holder, waiter *program.Client) {
	var leases []subject.Lease
	var waiters sync.WaitGroup
	defer waiters.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for i := range 100 {
		name := fmt.Sprint("lock-", i)
		lease, err := holder.Acquire(ctx, name, subject.Options{})
		must(t, err)
		leases = append(leases, lease)
		waiters.Go(func() {
			if _, err := waiter.Acquire(ctx, name, subject.Options{}); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
	for _, lease := range leases {
		must(t, lease.Release(ctx))
	}
	waiters.Wait()
}

// The first line of the adapter's log has its configuration, or says why the settings allow none.
func testClientGoSettings(t *testing.T, adapter string) {
	for _, c := range []struct {
		ttl, renewEvery time.Duration
		flags, want     string
	}{
		{15 * time.Second, 2 * time.Second, "", "LeaseDuration 15s, RenewDeadline 10s, RetryPeriod 2s, with ReleaseOnCancel"},
		{15 * time.Second, 5 * time.Second, "", "LeaseDuration 15s, RenewDeadline 7s, RetryPeriod 5s, with ReleaseOnCancel"},
		{15 * time.Second, 5 * time.Second, "--defaults", "LeaseDuration 15s, RenewDeadline 10s, RetryPeriod 2s, with ReleaseOnCancel"},
		{2500 * time.Millisecond, time.Second, "", "whole seconds"},
		{3 * time.Second, 2 * time.Second, "", "rejects RetryPeriod 2s"},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		cmd := exec.CommandContext(ctx, adapter, strings.Fields(c.flags)...)
		stdin, stdinErr := cmd.StdinPipe()
		stderr, stderrErr := cmd.StderrPipe()
		must(t, errors.Join(stdinErr, stderrErr, cmd.Start()))
		fmt.Fprintf(stdin, `{"type":"init","id":1,"protocol":1,"settings":{"ttl_ns":%d,"renew_every_ns":%d}}`+"\n", c.ttl, c.renewEvery)
		if line, err := bufio.NewReader(stderr).ReadString('\n'); !strings.Contains(line, c.want) {
			t.Errorf("got %q (%v), want %q", line, err, c.want)
		}
		cancel()
		_ = cmd.Wait() // it was killed, or has rejected the settings
	}
}

func TestLibrariesValidateSettings(t *testing.T) {
	for _, c := range []struct {
		name            string
		ttl, renewEvery time.Duration
		want            string
	}{
		{"lib:etcd-mutex", time.Second, time.Millisecond, "at least 2s"},
		{"lib:etcd-mutex", 2500 * time.Millisecond, time.Second, "whole seconds"},
	} {
		l, err := libraries.Find(c.name)
		must(t, err)
		must(t, l.ValidateSettings(librarySettings))
		if err := l.ValidateSettings(subject.Settings{TTL: c.ttl, RenewEvery: c.renewEvery}); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s with ttl %s: %v, want %q", c.name, c.ttl, err, c.want)
		}
	}
}
