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

// machines is a NATS server, and the processes that measure on it.
type machines struct {
	t   *testing.T
	ctx context.Context
	url string
	js  jetstream.JetStream
	env []string // of the processes that are started next
}

// part is one of these processes.
type part struct {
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

// start starts lockbench, with a clock that is wrong if one is given.
func (m *machines) start(clock string, args ...string) *part {
	m.t.Helper()
	p := &part{cmd: exec.CommandContext(m.ctx, os.Args[0], args...)}
	p.cmd.Env = append(append(os.Environ(), m.env...), "NATS_URL="+m.url, commandVariable+"=1", clockVariable+"="+clock)
	p.cmd.Stdout, p.cmd.Stderr = &p.stdout, &p.stderr
	if err := p.cmd.Start(); err != nil {
		m.t.Fatal(err)
	}
	return p
}

// ends waits for the process, which must say something and end with that code.
func (m *machines) ends(p *part, code int, says string) {
	m.t.Helper()
	_ = p.cmd.Wait()
	if got := p.cmd.ProcessState.ExitCode(); got != code || !strings.Contains(p.stderr.String()+p.stdout.String(), says) || m.ctx.Err() != nil {
		m.t.Errorf("%v: exit code %d, want %d and %q (%v)\n%s%s", p.cmd.Args[1:], got, code, says, m.ctx.Err(), &p.stdout, &p.stderr)
	}
}

// busy waits until locks are passed around.
func (m *machines) busy() {
	m.t.Helper()
	for ; m.ctx.Err() == nil; pollPause() {
		streams := m.js.ListStreams(m.ctx)
		for s := range streams.Info() {
			if s.State.LastSeq > 50 {
				return
			}
		}
	}
	m.t.Fatal("nothing is measured")
}

// wantNothingLeft checks that the server is as it was before.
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

func measured(path string, more ...string) []string {
	return append([]string{"machines", "--duration", "1s", "--trials", "6", "--ttl", "900ms", "--json", path}, more...)
}

// All processes of a machine have one clock, so it is known how far those of the agents are ahead.
func TestClocksThatAreHoursApartAreCompared(t *testing.T) {
	m := newMachines(t)
	ahead := []time.Duration{-7 * time.Hour, 1000*time.Hour + 1}
	path := filepath.Join(t.TempDir(), "result.json")
	var all []*part
	for _, d := range ahead {
		all = append(all, m.start(d.String()+" 0s 0", "agent"))
	}
	measuring := m.start("", measured(path)...)
	_ = measuring.cmd.Wait()
	code, says := exitOK, "hand-off"
	if r, _ := readCells(t, path); r.Incomplete { // the lock may be faster than what the clocks are known to agree to
		code, says = exitIncomplete, "hand-off is withheld: the median of"
	}
	m.ends(measuring, code, says)
	for _, a := range all {
		m.ends(a, exitOK, "joined the measurement")
	}
	m.wantNothingLeft()
	_, cells := readCells(t, path)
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

func TestAClockThatJumpsIsNoticed(t *testing.T) {
	m := newMachines(t)
	path := filepath.Join(t.TempDir(), "result.json")
	jumping, steady := m.start("0s 1m 60", "agent"), m.start("", "agent")
	m.ends(m.start("", measured(path)...), exitIncomplete, "withheld: the agent")
	m.ends(jumping, exitOK, "")
	m.ends(steady, exitOK, "")
	r, cells := readCells(t, path)
	handOff := cells["nats/hand-off"]
	if notes := strings.Join(handOff.Notes, "\n"); !r.Incomplete || len(handOff.Distributions) > 0 || !strings.Contains(notes, "its clock jumped ahead by at least 59.") && !strings.Contains(notes, "by at least 1m") {
		t.Errorf("incomplete %v: %+v", r.Incomplete, handOff)
	}
	if d, ok := cells["nats/failover"].Distribution("failover"); !ok || d.Max > int64(10*time.Second) {
		t.Errorf("the failovers came after the jump, and took %+v", d)
	}
}

func TestAnAgentThatDiesEndsTheMeasurement(t *testing.T) {
	m := newMachines(t)
	killed, left := m.start("", "agent"), m.start("", "agent")
	coordinator := m.start("", "machines", "--duration", "1h")
	m.busy()
	if err := killed.cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = killed.cmd.Wait()
	m.ends(coordinator, exitCannotRun, "-"+strconv.Itoa(killed.cmd.Process.Pid)+" is gone")
	m.ends(left, exitCannotRun, "the measurement ended early: the agent")
	m.wantNothingLeft()
}

func TestAnInterruptedMeasurementLeavesNothing(t *testing.T) {
	m := newMachines(t)
	all := []*part{m.start("", "agent"), m.start("", "agent")}
	coordinator := m.start("", "machines", "--duration", "1h")
	m.busy()
	if err := coordinator.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	m.ends(coordinator, exitIncomplete, "")
	for _, a := range all {
		m.ends(a, exitCannotRun, "ended early: it was interrupted")
	}
	m.wantNothingLeft()
}

func TestAnAgentNoticesThatItsCoordinatorWasKilled(t *testing.T) {
	m := newMachines(t)
	all := []*part{m.start("", "agent"), m.start("", "agent")}
	coordinator := m.start("", "machines", "--duration", "1h")
	m.busy()
	if err := coordinator.cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = coordinator.cmd.Wait()
	for _, a := range all {
		m.ends(a, exitCannotRun, "no request from the coordinator for 5s")
	}
}
