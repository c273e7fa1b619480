// Package replica probes an unmodified program. It runs replicas of it, each behind its own proxy, disturbs one, and
// records their work. Like package drive, it decides nothing: the checker is package linearizability.
//
//	faults.go       the faults
//	script.go       when replicas start, and faults begin and end
//	world.go        the server, the processes and the record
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
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/wire"
)

// A world is the server and the processes of one probe. Only the script's goroutine starts processes.
type world struct {
	scenario  scenario.Scenario
	app       *subjects.Application
	isWork    func(wire.Request) bool
	work      *regexp.Regexp // nil if no output is work
	ofLock    *regexp.Regexp // see namesLock
	secrets   *redact.Redactor
	instance  backend.Instance
	namespace string
	lock      string
	dir       *tempdir.Dir
	began     time.Time
	stalls    *harness.StallWatch
	// replicas has one for each role, and then the load.
	replicas []*replica
	changed  chan struct{}

	log     *wire.Log
	scanned wire.ID
	// awaited are the requests that are work if they succeed, and have no reply yet.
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

	// Guarded by world.mu. progress is the time of its last unit of work, or of its exit if that counts as one.
	units, lines, exits int
	progress            time.Duration
}

// On Kubernetes, work is by default each kubernetesWrite but those of notWork.
var (
	kubernetesWrite = regexp.MustCompile(`^(create|update|patch|delete) `)
	notWork         = regexp.MustCompile(`^\w+ (leases|events|\w+reviews)$`)
	errorReply      = regexp.MustCompile(`^(error|[45]\d\d)\b`)
)

const kubernetes = "kubernetes"

func succeeded(q wire.Request) bool {
	return q.Delivered > 0 && q.Reply != "" && !errorReply.MatchString(q.Reply)
}

// open starts the server and the proxies. The caller must call close, even after an error.
func (w *world) open(ctx context.Context, backends []backend.Kind, f Fault) (err error) {
	w.isWork = func(q wire.Request) bool { return kubernetesWrite.MatchString(q.Op) && !notWork.MatchString(q.Op) }
	if w.app.Work != "" {
		w.work = regexp.MustCompile(w.app.Work) // the scenario was validated
		w.isWork = func(q wire.Request) bool { return !q.Background && w.work.MatchString(q.Text) }
	} else if w.scenario.Backend != kubernetes {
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
	w.log, w.stalls = wire.NewLog(w.now, w.notify), harness.WatchStalls(w.now)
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
	if r.index == script.Victim && f.Trigger == script.ClockSkew {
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
	p, err := live.StartProgram(command, variables, func(line string) {
		e := history.Event{Op: history.OpOutput, Phase: history.Info, Client: r.index, Detail: keys.Line(line)}
		if w.work != nil && w.work.MatchString(line) {
			e.Op = history.OpWork
		}
		if r.index != load && strings.TrimSpace(line) != "" {
			w.note(e)
		}
	})
	if err != nil {
		return setupError("%v"+reduced, err)
	}
	r.killed.Store(nil)
	r.process.Store(p)
	if r.index != load {
		w.stalls.Add(p)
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
			e.Phase, e.Detail = history.Fail, "exits: "+p.Result().Error()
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

// scan notes the requests that have turned out to be work. A unit begins when its request is sent.
func (w *world) scan() {
	for w.scanned < w.log.Last() {
		w.scanned++
		if q := w.log.Get(w.scanned); w.isWork(q) {
			w.awaited = append(w.awaited, w.scanned)
		}
	}
	w.awaited = slices.DeleteFunc(w.awaited, func(id wire.ID) bool {
		q := w.log.Get(id)
		if succeeded(q) {
			w.note(history.Event{At: int64(q.Sent), Op: history.OpWork, Phase: history.Info, Client: q.Client, Detail: q.Text})
		}
		return q.Reply != ""
	})
}

// isLockRequest reports whether q is one of the lock's own requests.
func (w *world) isLockRequest(q wire.Request) bool {
	return !q.Background && !w.isWork(q) && w.namesLock(q)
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

// leaseWrite matches a write of a Kubernetes Lease, and its name.
var leaseWrite = regexp.MustCompile(`^(?:create|update|patch|delete) leases (\S+)`)

// leaseName returns the name of a Lease for the history. One that is masked gets a number, so that it differs from others.
func (w *world) leaseName(name string) string {
	masked := w.secrets.String(name)
	if masked == name {
		return name
	}
	if !slices.Contains(w.maskedLeases, name) {
		w.maskedLeases = append(w.maskedLeases, name)
	}
	return fmt.Sprintf("%s#%d", masked, slices.Index(w.maskedLeases, name)+1)
}

// record returns what has happened so far. Its requests are those of the lock.
func (w *world) record() *harness.Result {
	w.scan()
	w.mu.Lock()
	h := slices.Clone(w.history)
	w.mu.Unlock()
	r := &harness.Result{Scenario: w.scenario, Server: w.secrets.String(w.instance.Describe()), Outcome: new(harness.Outcome)}
	for _, q := range w.log.Since(0) {
		if q.Background || !w.namesLock(q) { // work that names the lock may renew it too
			continue
		}
		if !w.isWork(q) {
			r.Requests = append(r.Requests, q)
		}
		if q.Delivered == 0 {
			continue
		}
		e := history.Event{At: int64(q.Delivered), Op: history.OpRequest, Phase: history.Info, Client: q.Client}
		if w.ofLock.String() != "" { // or the lease may be that of anything else
			e.Value = int64(q.Lease)
		}
		h = append(h, e)
		if name := leaseWrite.FindStringSubmatch(q.Text); name != nil && !errorReply.MatchString(q.Reply) {
			e.Op, e.Lock = history.OpClaim, w.leaseName(name[1])
			if q.Reply != "" {
				e.Phase = history.OK
			}
			h = append(h, e)
		}
	}
	slices.SortStableFunc(h, func(a, b history.Event) int { return cmp.Compare(a.At, b.At) })
	r.History, r.Params = h, Params(w.scenario)
	r.Params.End, r.Params.Stalls = w.now(), w.stalls.Close()
	r.Counters = harness.Counters{
		Events: int64(len(h)), StoreOps: int64(len(r.Requests)), Virtual: r.Params.End, Wall: r.Params.End, Stalled: r.Params.Stalled(0, r.Params.End),
	}
	return r
}

// Params returns the parameters of the probe of s, apart from those that depend on its run. Its ttl is the lease that the
// program's requests state, or else the longer of that of s and the time of a takeover.
func Params(s scenario.Scenario) history.Params {
	m := s.Probe.Profile
	ttl := max(s.TTL, m.Takeover)
	if m.Deadline {
		ttl = m.Lease
	}
	return history.Params{TTL: ttl.D(), Clients: script.Roles, Profile: &m, Strict: s.Probe.Strict, RequestTimeout: ttl.D()}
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
