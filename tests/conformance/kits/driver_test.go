package kits_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/adapters"
	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/subjects/protocol"
)

// toyArgument makes the test binary run the toy adapter.
const toyArgument = "run-toy"

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == toyArgument {
		runToy(os.Args[2])
	}
	os.Exit(m.Run())
}

// testTimeout ends a test that waits for something that does not come.
const testTimeout = 2 * time.Minute

const (
	ttl      = time.Hour
	driftPPM = 10_000
	// password needs every kind of escape in JSON.
	password = "p\"\\<\t>,:}"
)

func settings() *protocol.Settings {
	return &protocol.Settings{TTL: ttl, PollEvery: time.Millisecond, MaxClockDriftPPM: driftPPM}
}

// program is a toy adapter that is ready to run.
type program struct {
	dir     string
	command []string
}

// notInstalledError is an error for package require.
type notInstalledError struct{ error }

func (notInstalledError) Missing() bool { return true }

// prepare writes a kit as locksim init does, and builds the toy adapter in the place of the kit's own.
func prepare(t *testing.T, k adapters.Kit) program {
	if k.Language == "go" {
		self, err := os.Executable()
		must(t, err)
		return program{command: []string{self, toyArgument}}
	}
	require.Enabled(t, k.Language)
	if _, err := exec.LookPath(strings.Fields(k.Build + " " + k.Run)[0]); err != nil {
		require.Available(t, k.Language, notInstalledError{err})
	}
	p := program{t.TempDir(), strings.Fields(k.Run)}
	must(t, k.Write(p.dir))
	text, err := os.ReadFile(filepath.Join("testdata", k.Adapter))
	must(t, err)
	must(t, os.WriteFile(filepath.Join(p.dir, k.Adapter), text, 0o644))
	if words := strings.Fields(k.Build); len(words) > 0 {
		build := exec.CommandContext(t.Context(), words[0], words[1:]...)
		build.Dir = p.dir
		if out, err := build.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", k.Build, err, out)
		}
	}
	return p
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// driver plays both the harness and the library of one toy adapter.
type driver struct {
	*testing.T
	cmd      *exec.Cmd
	stdin    io.WriteCloser
	stdout   *protocol.LineReader
	stderr   strings.Builder // complete after exit
	listener *net.TCPListener
	lastID   int64
	channel  int64
}

func listen(t *testing.T) *net.TCPListener {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	must(t, listener.SetDeadline(time.Now().Add(testTimeout)))
	return listener
}

func (p program) start(t *testing.T, variant string) *driver {
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	t.Cleanup(cancel)
	d := &driver{T: t, listener: listen(t)}
	d.cmd = exec.CommandContext(ctx, p.command[0], append(slices.Clone(p.command[1:]), variant)...)
	var err error
	d.cmd.Dir, d.cmd.Stderr = p.dir, &d.stderr
	d.stdin, err = d.cmd.StdinPipe()
	must(t, err)
	stdout, err := d.cmd.StdoutPipe()
	must(t, err)
	d.stdout = protocol.NewLineReader(stdout)
	must(t, d.cmd.Start())
	t.Cleanup(func() {
		_ = d.cmd.Wait() // the end of the test's context has killed it
		if t.Failed() {
			t.Log("standard error:\n" + d.stderr.String())
		}
	})
	return d
}

// init initializes the adapter, which must answer before it has connected.
func (d *driver) init() {
	d.Helper()
	address := d.listener.Addr().String()
	id := d.send(protocol.Request{Type: protocol.Init, Protocol: 1, Settings: settings(), Client: 2, Owner: "c2", Server: &protocol.Server{
		Address: address, Addresses: []string{address, "second:1"}, Directory: "/shared", Namespace: "ns", Password: password,
	}})
	if a := d.expect(id, protocol.OK); a.Protocol != protocol.Version {
		d.Fatalf("init: %+v", a)
	}
}

// connect starts an adapter and lets it connect.
func (p program) connect(t *testing.T, variant string) *driver {
	d := p.start(t, variant)
	d.init()
	d.hook("connect -").end("return")
	return d
}

// send sends a request and returns its ID.
func (d *driver) send(r protocol.Request) int64 {
	d.Helper()
	if r.ID == 0 {
		d.lastID++
		r.ID = d.lastID
	}
	r.Channel = d.channel
	line, err := protocol.Encode(r)
	must(d.T, err)
	_, err = d.stdin.Write(line)
	must(d.T, err)
	return r.ID
}

func (d *driver) acquire(lock string) int64 {
	return d.send(protocol.Request{Type: protocol.Acquire, Lock: lock})
}

func (d *driver) try(lock string) int64 {
	return d.send(protocol.Request{Type: protocol.Acquire, Lock: lock, Try: true})
}

func (d *driver) on(lease int64, kind protocol.RequestType) int64 {
	return d.send(protocol.Request{Type: kind, Lease: lease})
}

func (d *driver) cancel(id int64) {
	d.send(protocol.Request{Type: protocol.Cancel, ID: id})
}

// quiet returns once the adapter has read all requests, and requires that it has sent nothing else.
func (d *driver) quiet() {
	d.Helper()
	d.expect(d.send(protocol.Request{Type: "unknown"}), protocol.Error)
}

func (d *driver) next() protocol.Response {
	d.Helper()
	line, err := d.stdout.Next()
	must(d.T, err)
	a, err := protocol.DecodeResponse(line)
	if err != nil {
		d.Fatalf("%v: %s", err, line)
	}
	if a.Channel != d.channel {
		d.Fatalf("got %s, want channel %d", line, d.channel)
	}
	return a
}

// expect requires the next message to be an answer of the given type.
func (d *driver) expect(id int64, want protocol.ResponseType) protocol.Response {
	d.Helper()
	a := d.next()
	if a.ID != id || a.Type != want {
		d.Fatalf("got %+v, want %q for request %d", a, want, id)
	}
	return a
}

func (d *driver) expectError(id int64, text string, definite bool) {
	d.Helper()
	if a := d.expect(id, protocol.Error); !strings.Contains(a.Message, text) || a.Definite != definite {
		d.Fatalf("got %+v, want an error with %q and definite %t", a, text, definite)
	}
}

func (d *driver) expectLoss(lease int64) {
	d.Helper()
	if a := d.next(); a.Type != protocol.Lost || a.Lease != lease || a.At == 0 {
		d.Fatalf("got %+v, want the loss of lease %d", a, lease)
	}
}

// hold acquires a lock, and keeps its call under the same name.
func (d *driver) hold(lock string) (lease int64, thread string) {
	d.Helper()
	lease = d.try(lock)
	h := d.hook("try ns-" + lock)
	h.order("keep " + lock)
	h.end("return " + lock)
	d.expect(lease, protocol.OK)
	return lease, h.thread
}

// exit waits for the adapter to end, and returns its exit code.
func (d *driver) exit() int {
	_ = d.cmd.Wait()
	return d.cmd.ProcessState.ExitCode()
}

// hook is a call of one of the toy's functions, which waits for orders.
type hook struct {
	*testing.T
	conn   net.Conn
	lines  *bufio.Scanner
	thread string
}

// hook waits for the next call, which must be the given function with its key or lock.
func (d *driver) hook(want string) hook {
	d.Helper()
	h, line := d.anyHook()
	var ok bool
	if h.thread, ok = strings.CutPrefix(line, want+" "); !ok {
		d.Fatalf("the kit called %q, want %q", line, want)
	}
	return h
}

// anyHook waits for the next call, and returns it with its first line.
func (d *driver) anyHook() (hook, string) {
	d.Helper()
	conn, err := d.listener.Accept()
	must(d.T, err)
	d.Cleanup(func() { conn.Close() })
	must(d.T, conn.SetDeadline(time.Now().Add(testTimeout)))
	h := hook{T: d.T, conn: conn, lines: bufio.NewScanner(conn)}
	return h, h.line()
}

func (h hook) line() string {
	h.Helper()
	if !h.lines.Scan() {
		h.Fatal("the adapter hung up:", h.lines.Err())
	}
	return h.lines.Text()
}

// order gives an order and returns its confirmation.
func (h hook) order(order string) string {
	h.Helper()
	h.end(order)
	return h.line()
}

// end gives an order that is not confirmed.
func (h hook) end(order string) {
	h.Helper()
	_, err := fmt.Fprintln(h.conn, order)
	must(h.T, err)
}

// on requires the call to be on the given thread.
func (h hook) on(thread string) hook {
	h.Helper()
	if h.thread != thread {
		h.Errorf("called on thread %s, but the lease belongs to %s", h.thread, thread)
	}
	return h
}

// uncancelled requires that the call has not been cancelled.
func (h hook) uncancelled() hook {
	h.Helper()
	if h.order("cancelled") != "false" {
		h.Error("the call is cancelled")
	}
	return h
}
