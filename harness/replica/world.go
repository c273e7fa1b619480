// Package replica probes an unmodified program. It runs replicas of it, each behind its own proxy, disturbs one, and
// records their work. Like package drive, it decides nothing: the checker is package linearizability.
//
//	faults.go       the faults
//	script.go       when replicas start, and faults begin and end
//	world.go        the server, the processes and the record
//	work.go         which requests are work
//	lease.go        which requests renew or release the lock
//	exits.go        why a replica has failed
//	environment.go  placeholders and variables
//	inherit.go      the variables that a program gets from this process
//	stores.go       the variables by which programs find servers
//	secrets.go      the secrets in an application's commands
//	measure.go      what a run without faults says about the program, or about its set-up
package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/harness/script"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/faketime"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/tempdir"
	"github.com/lockproof/lockproof/live"
	"github.com/lockproof/lockproof/live/stall"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/wire"
)

// A world is the server and the processes of one probe. Only the script's goroutine starts processes.
type world struct {
	scenario  scenario.Scenario
	app       *subjects.Application
	work      *workFilter
	ofLock    *regexp.Regexp // see namesLock
	secrets   *redact.Redactor
	instance  backend.Instance
	namespace string
	lock      string
	dir       *tempdir.Dir
	began     time.Time
	stalls    *stall.Monitor
	// replicas has one for each role, and then the load.
	replicas []*replica
	changed  chan struct{}

	log     *wire.Log
	scanned wire.ID
	// awaited are the requests that have no outcome yet.
	awaited []wire.ID
	// maskedLeases are the names of Leases that have a secret in them.
	maskedLeases []string

	mu       sync.Mutex
	history  history.Events
	advances func(history.Event) bool
}

// load is the index of the replica that runs the commands beside the others.
const load = script.Roles

// A replica is a program with its proxies. Like a supervisor, the world starts it again whenever it has exited.
type replica struct {
	index   int
	command []string
	env     *environment
	proxies []*live.Proxy
	clock   *faketime.Clock // nil unless it gets a clock fault
	// wanted is set while it should run. process is nil while it does not, and due is when it may start again.
	wanted  atomic.Bool
	process atomic.Pointer[live.Process]
	due     time.Duration
	killed  atomic.Pointer[time.Time] // when its process was, or nil
	output  string                    // of its last process
	said    *lastWords                // by its process; they may be read once that is done

	// Guarded by world.mu. progress is the time of its last unit of work, or of its exit if that counts as one.
	units, lines, exits int
	progress            time.Duration
}

const kubernetes = "kubernetes"

// open starts the server and the proxies. The caller must call close, even after an error.
func (w *world) open(ctx context.Context, backends []backend.Kind, f Fault) (err error) {
	w.work = newWorkFilter(w.app.Work, w.scenario.Probe.Profile.Work) // the scenario was validated
	if w.app.Work == "" && w.scenario.Backend != kubernetes {
		return setupError("on this backend, --work must say which lines of output, or which requests, are work")
	}
	if w.ofLock == nil {
		if w.ofLock, err = regexp.Compile(w.scenario.Probe.Profile.Work.LockRequests); err != nil {
			return err
		}
	}
	kind, err := backend.Find(backends, w.scenario.Backend)
	if err != nil || kind.Open == nil {
		return cmp.Or(err, setupError("an application needs a real server; select one with --backend"))
	}
	w.namespace, w.lock = fmt.Sprintf("lockproof-%016x", rand.Uint64()), fmt.Sprintf("lock-%09d", rand.IntN(1e9))
	if w.dir, err = tempdir.New("replicas"); err != nil {
		return err
	}
	instance, err := kind.Open(ctx, backend.Options{Namespace: w.namespace})
	if err != nil {
		return fmt.Errorf("backend %s: %w", w.scenario.Backend, err)
	}
	w.instance, w.began, w.changed = instance, time.Now(), make(chan struct{}, 1)
	w.advances = w.scenario.Probe.Profile.Work.Progress()
	w.log, w.stalls = wire.NewLog(w.now, w.notify), stall.New(w.began)
	w.stalls.WatchHost()
	connection, err := instance.Connect(ctx, 0, "")
	if err != nil {
		return err
	}
	connection.Close()
	w.secrets.Add(connection.Access.Token)
	for i := 0; i <= load && err == nil; i++ {
		err = w.addReplica(connection.Access, f)
	}
	return err
}

func (w *world) addReplica(access subjects.Credentials, f Fault) error {
	r := &replica{index: len(w.replicas), command: w.app.Command}
	w.replicas = append(w.replicas, r)
	config := live.ProxyConfig{Chooser: live.NewSyncChooser(sim.NewRandom(0)), Client: r.index, Log: w.log}
	if r.index == load {
		r.command, config.Log = []string{"sh", "-c", w.app.Load}, nil
	}
	termination, access, err := live.Terminate(access)
	if err != nil {
		return err
	}
	if termination != nil {
		termination.HTTP1 = f.AtRequests()
	}
	var addresses []string
	for server, address := range backend.Addresses(w.instance, r.index) {
		config.Server = server
		proxy, err := live.NewProxy(address, config)
		if err != nil {
			return err
		}
		r.proxies = append(r.proxies, proxy)
		endpoint, err := proxy.NewTLSEndpoint(termination)
		if err != nil {
			return err
		}
		addresses = append(addresses, endpoint.Addr())
	}
	if r.env, err = w.newEnvironment(fmt.Sprintf("replica-%d", r.index), addresses, access); err != nil {
		return err
	}
	if r.index == script.Victim && f.Trigger == "clock" {
		if r.clock, err = faketime.New(); err != nil {
			return faketime.Unsupportedf("%v", err)
		}
		r.env.variables = append(r.env.variables, r.clock.Env()...)
	}
	return nil
}

// close ends all processes, and stops the server.
func (w *world) close() (err error) {
	for _, r := range w.replicas {
		r.kill()
		for _, p := range r.proxies {
			_ = p.Close() // it cannot fail
		}
		if r.clock != nil {
			err = errors.Join(err, r.clock.Close())
		}
	}
	if w.instance != nil {
		w.stalls.Close()
		err = errors.Join(err, w.instance.Close())
	}
	if w.dir != nil {
		err = errors.Join(err, w.dir.Remove())
	}
	return err
}

func (w *world) now() time.Duration { return time.Since(w.began) }

func (w *world) notify() {
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

// note adds an event to the history, at the current time unless it has one.
func (w *world) note(e history.Event) {
	w.mu.Lock()
	defer w.mu.Unlock()
	defer w.notify()
	e.At = cmp.Or(e.At, int64(w.now()))
	at, r := time.Duration(e.At), w.replicas[e.Client]
	// A program may print without end. Work that follows so closely adds nothing, nor does its later output.
	const workEvery, maxLines, maxText = history.WorkSlack / 10, 5000, 200
	switch e.Op {
	case history.OpWork:
		if (at - r.progress).Abs() < workEvery {
			return
		}
		r.units++
	case history.OpOutput:
		r.lines++
		if r.lines > maxLines {
			return
		}
	case history.OpExit:
		r.exits++
	}
	if w.advances(e) {
		r.progress = max(r.progress, at)
	}
	e.Detail = w.secrets.Slice(e.Detail, 0, min(len(e.Detail), maxText))
	e.Detail = strings.ToValidUTF8(w.secrets.String(e.Detail), "")
	w.history = append(w.history, e)
}

// start starts a process of r.
func (w *world) start(r *replica) error {
	command, variables := r.env.command(r.command...)
	if r.index != load {
		w.note(history.Event{Op: history.OpStart, Phase: history.Info, Client: r.index, Detail: "starts"})
	}
	var keys redact.KeyFilter
	said := new(lastWords)
	p, err := live.StartProgram(command, variables, func(line string) {
		e := history.Event{Op: history.OpOutput, Phase: history.Info, Client: r.index, Detail: keys.Line(line)}
		if w.work.pattern != nil && w.work.pattern.MatchString(line) {
			e.Op = history.OpWork
		}
		if r.index != load && strings.TrimSpace(line) != "" {
			w.note(e)
			said.add(e.Detail)
		}
	})
	if err != nil {
		return setupError("%v"+reduced, err)
	}
	r.said = said
	r.killed.Store(nil)
	r.process.Store(p)
	if r.index != load {
		w.stalls.Watch(p)
	}
	return nil
}

// kill ends the process of r, and keeps it from being started again.
func (r *replica) kill() {
	r.wanted.Store(false)
	if p := r.process.Load(); p != nil {
		r.killed.Store(new(time.Now()))
		p.Kill()
	}
}

// The times after which a service is started again, and a job or the load. A job's rivals must try late in its work too.
const restartDelay, repeatDelay = time.Second, 200 * time.Millisecond

// portInUse matches what programs say if their port is taken.
var portInUse = regexp.MustCompile(`(?i)address already in use|EADDRINUSE`)

// supervise notes the processes that have exited, starts those that are due, and notes the work among the requests.
func (w *world) supervise() error {
	for _, r := range w.replicas {
		p := r.process.Load()
		if p == nil && r.wanted.Load() && w.now() >= r.due {
			if err := w.start(r); err != nil {
				return err
			}
		}
		if p == nil || !isClosed(p.Done()) {
			continue
		}
		r.process.Store(nil)
		r.output, r.due = p.Output(), w.now()+restartDelay
		if r.index == load || w.scenario.Probe.Profile.Work.Job {
			r.due = w.now() + repeatDelay
		}
		if r.index == load {
			continue
		}
		e := history.Event{Op: history.OpExit, Phase: history.OK, Client: r.index, Detail: "exits"}
		if killed := r.killed.Load(); killed != nil && p.Result() != nil {
			e.At, e.Phase, e.Detail = int64(killed.Sub(w.began)), history.Info, "is killed"
		} else if p.Result() != nil {
			e.Phase, e.Detail = history.Fail, strings.TrimSuffix(fmt.Sprintf("exits: %v: %v", p.Result(), r.said), ": ")
		}
		w.note(e)
		if e.Phase == history.Fail && portInUse.MatchString(r.output) {
			return w.failure(r, "the replicas collide on a port; give each its own with {free-port}, or turn that listener off")
		}
	}
	w.scan()
	return nil
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// isLockRequest reports whether q is one of the lock's own requests.
func (w *world) isLockRequest(q wire.Request) bool {
	return !q.Background && !w.work.attempts(q) && w.namesLock(q)
}

// namesLock reports whether q matches the pattern of the lock's requests. A replay has only the stored pattern, in
// which a secret is masked.
func (w *world) namesLock(q wire.Request) bool {
	if w.ofLock.MatchString(q.Text) {
		return true
	}
	stored := w.scenario.Probe.Profile.Work.LockRequests
	return w.ofLock.String() == stored && strings.Contains(stored, redact.Mask) && w.ofLock.MatchString(w.secrets.String(q.Text))
}

// record returns what has happened so far. Its requests are those of the lock.
func (w *world) record() *harness.Result {
	w.scan()
	w.mu.Lock()
	h := slices.Clone(w.history)
	w.mu.Unlock()
	r := &harness.Result{Scenario: w.scenario, Server: w.secrets.String(w.instance.Describe()), Outcome: new(harness.Outcome)}
	requests := w.log.Since(0)
	for _, q := range requests {
		if w.isLockRequest(q) {
			r.Requests = append(r.Requests, q)
		}
	}
	byTime := func(a, b history.Event) int { return cmp.Compare(a.At, b.At) }
	h = withoutUndoneWork(h, requests)
	slices.SortStableFunc(h, byTime)
	if m := w.scenario.Probe.Profile; m.Work.Job && w.failsIfHeldLater(h, m.Work.Startup.D()) {
		probe := *w.scenario.Probe
		probe.Profile.Work.FailsIfHeld, r.Scenario.Probe = true, &probe
	}
	h = append(h, w.leaseEvents(h, requests)...)
	slices.SortStableFunc(h, byTime)
	r.History, r.Params = h, Params(r.Scenario)
	r.Params.End = w.now()
	r.Params.Stalls, _ = w.stalls.Result()
	r.Counters = harness.Counters{
		Events: int64(len(h)), StoreOps: int64(len(r.Requests)), Virtual: r.Params.End, Wall: r.Params.End, Stalled: r.Params.Stalled(0, r.Params.End),
	}
	return r
}

// Params returns the parameters of the probe of s, apart from those that depend on its run. Its ttl is the lease that the
// program's requests state, or else the one that is declared. Without either it only sets the pace: it is the longer of
// the ttl of s and the time of a takeover, and the contract declares no lease.
func Params(s scenario.Scenario) history.Params {
	m := s.Probe.Profile
	ttl, contract := max(s.TTL, m.Takeover), history.Contract{}
	switch {
	case m.Deadline:
		ttl, contract.Lease = m.Lease, history.Renewed
	case s.Application != nil && s.Application.TTL > 0:
		ttl, contract.Lease = s.Application.TTL, history.Renewed
	}
	return history.Params{TTL: ttl.D(), Contract: contract, Clients: script.Roles, Profile: &m, Strict: s.Probe.Strict, RequestTimeout: ttl.D()}
}

func setupError(format string, args ...any) error {
	return fmt.Errorf("%w: %s", harness.ErrSetup, fmt.Sprintf(format, args...))
}

// failure returns a set-up error with the last output of r, and that of the load.
func (w *world) failure(r *replica, format string, args ...any) error {
	const shown = 8 // lines
	text := fmt.Sprintf(format, args...)
	for _, r := range slices.Compact([]*replica{r, w.replicas[load]}) {
		output := r.output
		if p := r.process.Load(); p != nil {
			output = cmp.Or(p.Output(), output)
		}
		whose := map[bool]string{false: "the program", true: "the command"}[r.index == load]
		if lines := strings.Split(output, "\n"); output != "" {
			text += "\nlast output of " + whose + ":\n" + strings.Join(lines[max(0, len(lines)-shown):], "\n")
		}
	}
	return setupError("%s", text)
}
