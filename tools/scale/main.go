//go:build unix

// Command scale measures how a distributed sweep scales with its workers and how much it
// loads their NATS server, and extrapolates to a billion seeds. Run it from the repository
// root; it takes a minute or two:
//
//	go run -tags lite ./tools/scale -out results/scale.json
package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/lockproof/lockproof/bench/result"
)

// output is the content of the JSON file.
type output struct {
	Schema  string         `json:"schema"`
	Command string         `json:"command"`
	Commit  string         `json:"commit"`
	Date    time.Time      `json:"date"`
	Machine result.Machine `json:"machine"`
	Cells   []cell         `json:"cells"`
	Billion billion        `json:"billion"`
}

// cell is one sweep. Each worker is a process that runs one simulation at a time.
type cell struct {
	Name              string  `json:"name"`
	Seeds             int     `json:"seeds"`
	SeedsPerSecond    float64 `json:"seeds_per_second"`
	StoreOpsPerSecond float64 `json:"store_ops_per_second"`
	PerSeed           perSeed `json:"per_seed"`
}

// perSeed is the cost of one seed, in CPU nanoseconds and bytes.
type perSeed struct {
	Worker      float64 `json:"worker_ns"`
	Server      float64 `json:"server_ns"`
	Coordinator float64 `json:"coordinator_ns"`
	Received    float64 `json:"received_bytes"` // by the server
	Sent        float64 `json:"sent_bytes"`     // by the server
	Stored      float64 `json:"stored_bytes"`
}

// billion is the cost of a billion seeds on a fleet with cores like this host's.
type billion struct {
	Machines           float64 `json:"machines"`
	Cores              float64 `json:"cores_of_each"`
	DollarsPerCoreHour float64 `json:"dollars_per_core_hour"`

	CoreHours float64 `json:"core_hours"`
	Hours     float64 `json:"hours"`
	Dollars   float64 `json:"dollars"`
	// The load on the server and the coordinator.
	SeedsPerSecond   float64 `json:"seeds_per_second"`
	ReceivedMB       float64 `json:"received_mb_per_second"`
	SentMB           float64 `json:"sent_mb_per_second"`
	ServerCores      float64 `json:"server_cores"`
	CoordinatorCores float64 `json:"coordinator_cores"`
	StoredGB         float64 `json:"stored_gb"`
}

func main() {
	out := flag.String("out", "results/scale.json", "file to write")
	seeds := flag.Int("seeds", 4000, "number of seeds in each sweep")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, *out, *seeds)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "scale:", err)
		os.Exit(3)
	}
}

func run(ctx context.Context, out string, seeds int) error {
	dir, err := os.MkdirTemp("", "lockproof-scale-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	locksim := filepath.Join(dir, "locksim")
	build := exec.CommandContext(ctx, "go", "build", "-tags", "lite", "-o", locksim, "./cmd/locksim")
	build.Stderr = os.Stderr
	if err := build.Run(); err != nil {
		return fmt.Errorf("go build: %w", err)
	}
	stamp := result.New("")
	r := output{Schema: "lockproof.scale/v1", Command: "results/make.sh scale", Commit: stamp.Commit, Date: stamp.Date, Machine: stamp.Machine}
	for _, c := range []struct {
		name           string
		workers, seeds int
		flags          []string
	}{
		{"workers=1", 1, seeds, nil}, {"workers=2", 2, seeds, nil}, {"workers=4", 4, seeds, nil},
		// Runs a tenth as long, to put measurable load on the server and the coordinator.
		{"short", 4, 5 * seeds, []string{"--clients", "1"}},
	} {
		one := cell{Name: c.name, Seeds: c.seeds}
		if err := one.measure(ctx, locksim, filepath.Join(dir, c.name), c.workers, c.flags); err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		fmt.Printf("%s: %.0f seeds/s, %.0f store operations/s\n", one.Name, one.SeedsPerSecond, one.StoreOpsPerSecond)
		r.Cells = append(r.Cells, one)
	}
	r.Billion = extrapolate(r.Cells[0].PerSeed, r.Cells[3].PerSeed)
	text, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		return err
	}
	return os.WriteFile(out, append(text, '\n'), 0o644)
}

// extrapolate takes the worker cost and traffic from p, a sweep with a single worker, and
// the server and coordinator cost from short, a sweep with a high rate of results.
func extrapolate(p, short perSeed) billion {
	b := billion{Machines: 100, Cores: 8, DollarsPerCoreHour: 0.05}
	b.CoreHours = 1e9 * p.Worker / float64(time.Hour)
	b.Hours = b.CoreHours / (b.Machines * b.Cores)
	b.Dollars = b.CoreHours * b.DollarsPerCoreHour
	b.SeedsPerSecond = b.Machines * b.Cores * float64(time.Second) / p.Worker
	b.ReceivedMB, b.SentMB = b.SeedsPerSecond*p.Received/1e6, b.SeedsPerSecond*p.Sent/1e6
	b.ServerCores = b.SeedsPerSecond * short.Server / float64(time.Second)
	b.CoordinatorCores = b.SeedsPerSecond * short.Coordinator / float64(time.Second)
	b.StoredGB = p.Stored // bytes per seed equal GB per billion seeds
	return b
}

// measure runs one sweep. The NATS server is embedded, so this process's CPU time is the
// server's.
func (c *cell) measure(ctx context.Context, locksim, dir string, workers int, flags []string) error {
	token := rand.Text()
	srv, err := server.NewServer(&server.Options{Authorization: token, Host: "127.0.0.1", Port: -1, JetStream: true, StoreDir: filepath.Join(dir, "nats"), NoSigs: true, NoLog: true})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx) // otherwise the coordinator waits forever if its workers fail
	defer cancel()
	srv.Start()
	defer srv.WaitForShutdown()
	defer srv.Shutdown()
	if !srv.ReadyForConnections(15 * time.Second) {
		return errors.New("the NATS server did not start")
	}
	before, err := selfCPUTime()
	if err != nil {
		return err
	}
	process := func(stderr io.Writer, args ...string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, locksim, append([]string{"sweep"}, args...)...)
		cmd.Dir, cmd.Stderr, cmd.Env = dir, stderr, append(os.Environ(), "NATS_URL=nats://"+token+"@"+srv.Addr().String())
		return cmd
	}
	stderrBuf := &readyWriter{ready: make(chan struct{})}
	coordinator := process(stderrBuf, append([]string{"start", "--name", "scale", "--seeds", strconv.Itoa(c.Seeds), "--json", "result.json"}, flags...)...)
	if err := coordinator.Start(); err != nil {
		return err
	}
	select {
	case <-stderrBuf.ready:
	case <-ctx.Done():
	}
	var all sync.WaitGroup
	workerCPU, errs := make([]time.Duration, workers), make([]error, workers)
	for i := range workers {
		all.Go(func() {
			cmd := process(nil, "worker", "--name", "scale", "--workers", "1")
			if errs[i] = cmd.Run(); errs[i] != nil {
				cancel()
				return
			}
			workerCPU[i] = cpuTime(cmd)
		})
	}
	all.Wait()
	if err := errors.Join(append(errs, coordinator.Wait())...); err != nil {
		return fmt.Errorf("%w\n%s", err, stderrBuf.text)
	}
	after, err := selfCPUTime()
	if err != nil {
		return err
	}
	for _, d := range workerCPU {
		c.PerSeed.Worker += float64(d) / float64(c.Seeds)
	}
	c.PerSeed.Server, c.PerSeed.Coordinator = float64(after-before)/float64(c.Seeds), float64(cpuTime(coordinator))/float64(c.Seeds)
	return errors.Join(c.readTraffic(srv, float64(c.Seeds)), c.readThroughput(filepath.Join(dir, "result.json")))
}

// cpuTime returns the CPU time of an exited process.
func cpuTime(cmd *exec.Cmd) time.Duration {
	return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
}

// readTraffic reads the server's byte counters.
func (c *cell) readTraffic(srv *server.Server, seeds float64) error {
	v, err := srv.Varz(nil)
	if err != nil {
		return err
	}
	js, err := srv.Jsz(nil)
	if err != nil {
		return err
	}
	c.PerSeed.Received, c.PerSeed.Sent, c.PerSeed.Stored = float64(v.InBytes)/seeds, float64(v.OutBytes)/seeds, float64(js.Store)/seeds
	return nil
}

// readThroughput reads the throughput from locksim's result file.
func (c *cell) readThroughput(path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var r struct {
		Seeds      float64
		Throughput struct {
			Ops  float64 `json:"store_ops_per_second"`
			Wall float64 `json:"wall_seconds"`
		}
	}
	if err := json.Unmarshal(text, &r); err != nil {
		return err
	}
	c.SeedsPerSecond, c.StoreOpsPerSecond = r.Seeds/r.Throughput.Wall, r.Throughput.Ops
	return nil
}

// selfCPUTime returns the CPU time of this process.
func selfCPUTime() (time.Duration, error) {
	var u syscall.Rusage
	err := syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano()), err
}

// readyWriter buffers the coordinator's stderr and closes ready on the first write, which
// means that the sweep has started or failed.
type readyWriter struct {
	once  sync.Once
	ready chan struct{}
	text  []byte
}

// Write implements io.Writer.
func (b *readyWriter) Write(text []byte) (int, error) {
	b.text = append(b.text, text...)
	b.once.Do(func() { close(b.ready) })
	return len(text), nil
}
