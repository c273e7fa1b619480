//go:build unix

package main

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/bench/remote"
	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/testbed/servers"
)

// machines is a NATS server on which a test runs coordinators and agents.
type machines struct {
	t   *testing.T
	ctx context.Context
	url string
	js  jetstream.JetStream
	env []string // extra environment of the processes started next
}

// process is a running lockbench.
type process struct {
	cmd            *exec.Cmd
	stdout, stderr bytes.Buffer
}

func newMachines(t *testing.T) *machines {
	t.Helper()
	slow.Test(t)
	server, err := servers.StartNATS(t.Context(), servers.NATSConfig{})
	if err != nil {
		t.Fatal(err)
	}
	conn, err := server.Connect(t.Name())
	if err != nil {
		t.Fatal(err)
	}
	js, err := jetstream.New(conn)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	t.Cleanup(func() {
		cancel()
		conn.Close()
		if err := server.Stop(); err != nil {
			t.Error(err)
		}
	})
	return &machines{t: t, ctx: ctx, url: server.URL(), js: js}
}

// start starts lockbench, with clock as the value of clockVariable.
func (m *machines) start(clock string, args ...string) *process {
	m.t.Helper()
	p := &process{cmd: exec.CommandContext(m.ctx, os.Args[0], args...)}
	p.cmd.Env = append(append(os.Environ(), m.env...), "NATS_URL="+m.url, commandVariable+"=1", clockVariable+"="+clock)
	p.cmd.Stdout, p.cmd.Stderr = &p.stdout, &p.stderr
	if err := p.cmd.Start(); err != nil {
		m.t.Fatal(err)
	}
	return p
}

// wantExit waits for p and checks its exit code and that its output contains text.
func (m *machines) wantExit(p *process, code int, text string) {
	m.t.Helper()
	_ = p.cmd.Wait()
	if got := p.cmd.ProcessState.ExitCode(); got != code || !strings.Contains(p.stderr.String()+p.stdout.String(), text) || m.ctx.Err() != nil {
		m.t.Errorf("%v: exit code %d, want %d and %q (%v)\n%s%s", p.cmd.Args[1:], got, code, text, m.ctx.Err(), &p.stdout, &p.stderr)
	}
}

// awaitHandOffs waits until the hand-off benchmark is running.
func (m *machines) awaitHandOffs() {
	m.t.Helper()
	for ; m.ctx.Err() == nil; pollPause() {
		streams := m.js.ListStreams(m.ctx)
		for s := range streams.Info() {
			if s.State.LastSeq > 50 {
				return
			}
		}
	}
	m.t.Fatal("the measurement did not start")
}

// wantNothingLeft checks that no stream is left on the server.
func (m *machines) wantNothingLeft() {
	m.t.Helper()
	names := m.js.StreamNames(m.ctx)
	for name := range names.Name() {
		m.t.Errorf("the stream %s is left", name)
	}
	if err := names.Err(); err != nil {
		m.t.Error(err)
	}
}

// readCells reads a result file and indexes its cells by name.
func readCells(t *testing.T, path string) (*result.Result, map[string]result.Cell) {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	r, err := result.Read(b)
	if err != nil {
		t.Fatal(err)
	}
	cells := map[string]result.Cell{}
	for _, c := range r.Cells {
		cells[c.Name] = c
	}
	return r, cells
}

func machinesArgs(path string, more ...string) []string {
	return append([]string{"machines", "--duration", "1s", "--trials", "6", "--ttl", "900ms", "--json", path}, more...)
}

// The processes share the host's clock, so the agents' true offsets are known.
func TestMachinesSkewedClocks(t *testing.T) {
	m := newMachines(t)
	ahead := []time.Duration{-7 * time.Hour, 1000*time.Hour + 1}
	path := filepath.Join(t.TempDir(), "result.json")
	var all []*process
	for _, d := range ahead {
		all = append(all, m.start(d.String()+" 0s 0", "agent"))
	}
	measuring := m.start("", machinesArgs(path)...)
	_ = measuring.cmd.Wait()
	code, text := exitOK, "hand-off"
	if r, _ := readCells(t, path); r.Incomplete { // hand-offs may be shorter than the clock error
		code, text = exitIncomplete, "hand-off is withheld: the median of"
	}
	m.wantExit(measuring, code, text)
	for _, a := range all {
		m.wantExit(a, exitOK, "joined the measurement")
	}
	m.wantNothingLeft()
	r, cells := readCells(t, path)
	if !strings.HasPrefix(r.Answer, "Across 2 machines: ") || !strings.Contains(r.Answer, "failover p50 ") {
		t.Errorf("the summary is %q", r.Answer)
	}
	found := map[time.Duration]bool{}
	for n := range ahead {
		offset, _ := cells["nats/agent="+strconv.Itoa(n+1)].Metric(remote.ClockOffsetName)
		for _, d := range ahead {
			if offset.Low <= float64(d) && float64(d) <= offset.High && offset.High-offset.Low < float64(time.Second) {
				found[d] = true
			}
		}
	}
	if len(found) != len(ahead) {
		t.Errorf("clocks that are ahead by %v are not within the bounds of %+v", ahead, cells)
	}
	d, ok := cells["nats/failover"].Distribution("failover")
	if !ok || d.Count != 6 || d.Min < int64(400*time.Millisecond) || d.Max > int64(10*time.Second) {
		t.Errorf("failovers with a ttl of 900ms: %+v", d)
	}
}

func TestMachinesClockJump(t *testing.T) {
	m := newMachines(t)
	path := filepath.Join(t.TempDir(), "result.json")
	jumping, steady := m.start("0s 1m 60", "agent"), m.start("", "agent")
	m.wantExit(m.start("", machinesArgs(path)...), exitIncomplete, "withheld: the agent")
	m.wantExit(jumping, exitOK, "")
	m.wantExit(steady, exitOK, "")
	r, cells := readCells(t, path)
	handOff := cells["nats/hand-off"]
	if notes := strings.Join(handOff.Notes, "\n"); !r.Incomplete || len(handOff.Distributions) > 0 || !strings.Contains(notes, "its clock jumped ahead by at least 59.") && !strings.Contains(notes, "by at least 1m") {
		t.Errorf("incomplete %v: %+v", r.Incomplete, handOff)
	}
	if d, ok := cells["nats/failover"].Distribution("failover"); !ok || d.Max > int64(10*time.Second) {
		t.Errorf("the failovers came after the jump, and took %+v", d)
	}
}

func TestMachinesAgentKilled(t *testing.T) {
	m := newMachines(t)
	killed, left := m.start("", "agent"), m.start("", "agent")
	coordinator := m.start("", "machines", "--duration", "1h")
	m.awaitHandOffs()
	if err := killed.cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = killed.cmd.Wait()
	m.wantExit(coordinator, exitCannotRun, "-"+strconv.Itoa(killed.cmd.Process.Pid)+" is gone")
	m.wantExit(left, exitCannotRun, "the measurement ended early: the agent")
	m.wantNothingLeft()
}

func TestMachinesInterrupted(t *testing.T) {
	m := newMachines(t)
	all := []*process{m.start("", "agent"), m.start("", "agent")}
	coordinator := m.start("", "machines", "--duration", "1h")
	m.awaitHandOffs()
	if err := coordinator.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	m.wantExit(coordinator, exitIncomplete, "")
	for _, a := range all {
		m.wantExit(a, exitCannotRun, "ended early: it was interrupted")
	}
	m.wantNothingLeft()
}

func TestMachinesCoordinatorKilled(t *testing.T) {
	m := newMachines(t)
	all := []*process{m.start("", "agent"), m.start("", "agent")}
	coordinator := m.start("", "machines", "--duration", "1h")
	m.awaitHandOffs()
	if err := coordinator.cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = coordinator.cmd.Wait()
	for _, a := range all {
		m.wantExit(a, exitCannotRun, "no request from the coordinator for 5s")
	}
}
