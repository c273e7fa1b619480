//go:build unix

package locksim

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"go.yaml.in/yaml/v3"

	natsstore "github.com/lockproof/lockproof/backends/nats"
	"github.com/lockproof/lockproof/cmd/internal/fleet"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/internal/slow"
)

// sweepSeeds allows a long manual run:
//
//	LOCKPROOF_FULL=1 go test ./cmd/internal/locksim -run SweepSurvivesKills -v -timeout 2h -sweep-seeds 100000
var sweepSeeds = flag.Int("sweep-seeds", 144, "number of seeds in TestSweepSurvivesKills")

// sweepCluster starts the server, coordinator and workers of a sweep as separate processes.
type sweepCluster struct {
	url, port, dir string
	timeout        time.Duration // for the whole test
	ctx            context.Context
}

// start starts a process of the sweep.
func (s *sweepCluster) start(t *testing.T, args ...string) *process {
	t.Helper()
	p := prepareFor(t, s.timeout, append([]string{"sweep"}, args...)...)
	p.cmd.Env = append(p.cmd.Env, "LOCKPROOF_NATS_URL="+s.url)
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return p
}

func (s *sweepCluster) serve(t *testing.T) *process {
	t.Helper()
	p := prepareFor(t, s.timeout, s.port)
	p.cmd.Env = append(p.cmd.Env, serverVariable+"="+s.dir)
	if _, err := p.cmd.StdinPipe(); err != nil { // closed by Wait, or by the end of this process
		t.Fatal(err)
	}
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return p
}

// waitForSeeds waits until the given number of seeds have a result.
func (s *sweepCluster) waitForSeeds(t *testing.T, name string, seeds int) {
	t.Helper()
	for s.ctx.Err() == nil {
		if conn, err := natsstore.Connect(s.url); err == nil {
			remote, err := fleet.Open(s.ctx, conn, name)
			var p fleet.Progress
			if err == nil {
				p, err = (&fleet.Collector{Sweep: remote}).Status(s.ctx)
			}
			conn.Close()
			if err == nil && p.Seeds >= seeds {
				t.Logf("%d seeds", p.Seeds)
				return
			}
		}
		for range 1 + seeds/500 { // each poll reads all results
			pollPause()
		}
	}
	t.Fatalf("the sweep did not get to %d seeds", seeds)
}

func kill(t *testing.T, p *process) {
	t.Helper()
	p.send(t, os.Kill)
	if code := p.code(t); code != -1 {
		t.Fatalf("exited before it was killed, with exit code %d\n%s\n%s", code, &p.stdout, &p.stderr)
	}
}

func TestSweepSurvivesKills(t *testing.T) {
	slow.Test(t)
	seeds := *sweepSeeds
	limit := max(slow.Timeout, time.Duration(seeds)*250*time.Millisecond)
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	s := &sweepCluster{dir: t.TempDir(), timeout: limit, ctx: ctx}
	choose, err := local.StartNATS(ctx, local.NATSConfig{StoreDir: s.dir})
	if err != nil {
		t.Fatal(err)
	}
	s.url = choose.URL()
	s.port = s.url[strings.LastIndexByte(s.url, ':')+1:]
	if err := choose.Stop(); err != nil {
		t.Fatal(err)
	}
	what := []string{"--subject", "no-drift-margin", "--seeds", strconv.Itoa(seeds), "--duration", "1m", "--json", "result.json"}
	begin := append([]string{"start", "--name", "fire", "--range", strconv.Itoa(min(max(seeds/48, 1), 100)), "--worker-timeout", "1s"}, what...)
	work := []string{"worker", "--name", "fire", "--workers", "1"}

	server := s.serve(t)
	s.waitForServer(t)
	coordinator := s.start(t, begin...)
	s.waitForSeeds(t, "fire", 0)
	first, second := s.start(t, work...), s.start(t, work...)
	s.waitForSeeds(t, "fire", seeds/8)
	kill(t, first)
	s.waitForSeeds(t, "fire", seeds/4)
	kill(t, coordinator)
	third := s.start(t, work...)
	s.waitForSeeds(t, "fire", seeds*2/5)
	kill(t, server)
	server = s.serve(t)
	s.waitForSeeds(t, "fire", seeds*3/5)
	// The workers must not finish the sweep while the coordinator starts.
	second.send(t, syscall.SIGSTOP)
	third.send(t, syscall.SIGSTOP)
	coordinator = s.start(t, begin...)
	coordinator.waitForStderr(t, "sweep fire") // it has connected, and survives a server restart from here on
	second.send(t, syscall.SIGCONT)
	third.send(t, syscall.SIGCONT)
	s.waitForSeeds(t, "fire", seeds*3/4)
	kill(t, server)
	kill(t, second)
	server = s.serve(t)
	code := coordinator.code(t)
	if code != exitViolation {
		t.Fatalf("exit code %d\n%s\n%s", code, &coordinator.stdout, &coordinator.stderr)
	}
	if used, ok := coordinator.cmd.ProcessState.SysUsage().(*syscall.Rusage); ok {
		t.Logf("the last coordinator had a ru_maxrss of %d", used.Maxrss)
	}
	if code := third.code(t); code != exitOK {
		t.Errorf("the remaining worker exited with exit code %d: %s", code, &third.stderr)
	}
	kill(t, server)

	local := prepareFor(t, s.timeout, append([]string{"run"}, what...)...)
	if err := local.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	local.code(t)
	got, want := withoutTimings(t, filepath.Join(coordinator.work, "result.json")), withoutTimings(t, filepath.Join(local.work, "result.json"))
	if got != want {
		t.Errorf("sweep result:\n%s\nrun result:\n%s", got, want)
	}
}

// waitForServer waits until the server accepts connections.
func (s *sweepCluster) waitForServer(t *testing.T) {
	t.Helper()
	for s.ctx.Err() == nil {
		if conn, err := natsstore.Connect(s.url); err == nil {
			conn.Close()
			return
		}
		pollPause()
	}
	t.Fatal("the server did not start")
}

// manifestArgs returns the arguments after "sweep" of the container in an example manifest.
func manifestArgs(t *testing.T, name string) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "..", "examples", "kubernetes", name))
	if err != nil {
		t.Fatal(err)
	}
	var manifest struct {
		Spec struct {
			Template struct {
				Spec struct{ Containers []struct{ Args []string } }
			}
		}
	}
	if err := yaml.Unmarshal(text, &manifest); err != nil {
		t.Fatal(err)
	}
	containers := manifest.Spec.Template.Spec.Containers
	if len(containers) != 1 || len(containers[0].Args) < 2 || containers[0].Args[0] != "sweep" {
		t.Fatalf("%s has the containers %v", name, containers)
	}
	return containers[0].Args[1:]
}

// The example manifests form a sweep, using the credentials that their Secret provides.
func TestSweepKubernetesManifests(t *testing.T) {
	slow.Test(t)
	authServer, err := server.NewServer(&server.Options{Host: "127.0.0.1", Port: -1, NoSigs: true, NoLog: true, JetStream: true, StoreDir: t.TempDir(), Username: "ann", Password: "S3CRET"})
	if err != nil {
		t.Fatal(err)
	}
	authServer.Start()
	defer authServer.WaitForShutdown()
	defer authServer.Shutdown()
	t.Setenv("NATS_USER", "ann")
	t.Setenv("NATS_PASSWORD", "S3CRET")
	ctx, cancel := context.WithTimeout(t.Context(), slow.Timeout)
	defer cancel()
	s := &sweepCluster{url: "nats://" + authServer.Addr().String(), ctx: ctx, timeout: slow.Timeout}
	processes := map[string]*process{"sweep.yaml": s.start(t, append(manifestArgs(t, "sweep.yaml"), "--seeds", "60", "--range", "10", "--duration", "10s")...)}
	s.waitForSeeds(t, "nightly", 0)
	for _, name := range []string{"workers-job.yaml", "workers-deployment.yaml"} {
		processes[name] = s.start(t, manifestArgs(t, name)...)
	}
	for name, p := range processes {
		if code := p.code(t); code != exitOK {
			t.Errorf("%s: exit code %d\n%s\n%s", name, code, &p.stdout, &p.stderr)
		}
	}
}

func TestSweepOfProbesSurvivesKills(t *testing.T) {
	slow.Test(t)
	const subject = " --subject natslock"
	dir := t.TempDir()
	shared := " --probe --name fire --dir " + dir + subject
	begin, work := strings.Fields("sweep start --worker-timeout 1s"+shared), strings.Fields("sweep worker"+shared)
	waitForProbes := func(want int) {
		for done, deadline := 0, time.Now().Add(slow.Timeout); done < want; pollPause() {
			_, stdout, stderr := locksim("sweep", "status", "--dir", dir)
			if _, err := fmt.Sscanf(stdout, "fire: %d", &done); err != nil || time.Now().After(deadline) {
				t.Fatal(stdout, stderr)
			}
		}
	}
	t.Setenv("LOCKPROOF_NATS_URL", "")
	coordinator := start(t, begin...)
	coordinator.waitForStderr(t, "sweep fire")
	first := start(t, work...)
	waitForProbes(20)
	kill(t, first)
	second := start(t, work...)
	second.waitForStderr(t, "joined")
	waitForProbes(150)
	kill(t, coordinator) // and its server
	coordinator, alone := start(t, begin...), start(t, strings.Fields("probe"+subject)...)
	coordinator.waitForStderr(t, "resuming with")
	if coordinator.code(t) != alone.code(t) || withoutNotes(coordinator.stdout.String()) != withoutNotes(alone.stdout.String()) {
		t.Errorf("sweep:\n%s%s\none process:\n%s", &coordinator.stderr, &coordinator.stdout, &alone.stdout)
	}
	if code := second.code(t); code != exitOK {
		t.Errorf("the worker has the exit code %d: %s", code, &second.stderr)
	}
}

func TestKilledSweepLeavesNoResultAndRefusesChangedSource(t *testing.T) {
	t.Chdir(t.TempDir())
	if code, _, stderr := locksim(quickRun("--junit", "result.xml")...); code != exitOK {
		t.Fatal(stderr)
	}
	write(t, "job.sh", ". ./lock.sh")
	write(t, "lock.sh", "old")
	shared := " --probe --name edit --dir sweeps --backend none --work tick --junit result.xml -- sh job.sh"
	coordinator := prepare(t, strings.Fields("sweep start"+shared)...)
	coordinator.cmd.Dir = "."
	if err := coordinator.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	coordinator.waitForStderr(t, "sweep edit")
	write(t, "lock.sh", "new")
	wantRejected(t, "the files of the program differ", strings.Fields("sweep worker"+shared)...)
	kill(t, coordinator)
	if text := read(t, "result.xml"); text != "" {
		t.Errorf("the earlier result is left:\n%s", text)
	}
	wantRejected(t, "the files of its program have changed", strings.Fields("sweep start"+shared)...)
}
