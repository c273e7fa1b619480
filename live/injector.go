package live

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lockproof/lockproof/fault"
)

// Targets are the components that faults are injected into. NewInjector rejects a plan that needs a
// nil field.
type Targets struct {
	Clients []Client // in the order of their indices
	Server  Server
}

// Client holds the fault targets of one client.
type Client struct {
	Clock ClockFaults
	// Proxies has one proxy for each server. A network fault affects all of them.
	Proxies []*Proxy
	Store   *StoreFaults
	// Stop and Continue pause and resume the client's process. They are nil for in-process clients.
	Stop     func()
	Continue func()
	// Crash kills the client, and Restart starts it again with no state. Both must return promptly,
	// because they delay other faults.
	Crash   func()
	Restart func()
}

// ClockFaults is a clock that can be skewed. Clock implements it.
type ClockFaults interface {
	AddRate(ppm int64)
	AddOffset(d time.Duration)
	Jump(d time.Duration)
}

// Server is the target of store faults. Its functions are called one at a time and may be slow;
// other faults do not wait for them.
type Server struct {
	// Stop stops the server, and Start starts it with all acknowledged data. Of several servers, they
	// affect the first.
	Stop  func() error
	Start func() error
	// Failover stops a cluster's leader. restore starts that server again.
	Failover func() (restore func() error, err error)
}

// Applied records when one fault was injected, in true time since the start of the run.
type Applied struct {
	Fault fault.Fault
	// At is just before the fault began. Until is when it had ended completely or, for a
	// kind without an end, when it had been applied. A fault that had not begun when the
	// run ended is not reported.
	At    time.Duration
	Until time.Duration
}

// Injector applies one plan to its targets in real time. It can be run only once.
type Injector struct {
	plan    fault.Plan
	targets Targets
	now     func() time.Duration

	applied []Applied      // in the plan's order
	state   []state        // of each fault, as scheduled
	restore []func() error // of each active StoreFailover
	// Used only by the goroutine that controls the server.
	stops    int
	failures []error
}

type state int

const (
	pending state = iota
	begun
	ended
)

// action is the start or end of one fault.
type action struct {
	index int
	at    time.Duration
	ends  bool
}

// unsupported returns one error for each reason why faults of plan cannot be injected, naming the
// affected kinds.
func (t Targets) unsupported(plan fault.Plan) []error {
	var reasons []string
	kinds := make(map[string][]string)
	for _, f := range plan {
		missing := t.missing(f)
		if missing == "" {
			continue
		}
		if kinds[missing] == nil {
			reasons = append(reasons, missing)
		}
		if !slices.Contains(kinds[missing], string(f.Kind)) {
			kinds[missing] = append(kinds[missing], string(f.Kind))
		}
	}
	var refused []error
	for _, reason := range reasons {
		refused = append(refused, fmt.Errorf("%s cannot be injected: %s", strings.Join(kinds[reason], ", "), reason))
	}
	return refused
}

// NewInjector returns an Injector for plan. It fails if the plan is invalid, has faults that the
// live world cannot inject, or needs something that a target lacks. The error names each such kind
// and the reason.
func NewInjector(plan fault.Plan, targets Targets) (*Injector, error) {
	if err := fault.Validate(plan, fault.Limits{Clients: len(targets.Clients), End: never}); err != nil {
		return nil, fmt.Errorf("live: %w", err)
	}
	var refused []error
	if err := fault.CheckInjectable(plan.Kinds(), targets.world()); err != nil {
		refused = append(refused, err)
	}
	refused = append(refused, targets.unsupported(plan)...)
	if len(refused) > 0 {
		return nil, fmt.Errorf("live: %w", errors.Join(refused...))
	}
	return newInjector(plan, targets), nil
}

func newInjector(plan fault.Plan, targets Targets) *Injector {
	return &Injector{
		plan:    slices.Clone(plan),
		targets: targets,
		applied: make([]Applied, len(plan)),
		state:   make([]state, len(plan)),
		restore: make([]func() error, len(plan)),
	}
}

// world returns the kind of world that the targets make up.
func (t Targets) world() fault.World {
	if len(t.Clients) > 0 && t.Clients[0].Stop != nil {
		return fault.LiveProcesses
	}
	return fault.LiveOneProcess
}

// missing describes what a fault needs that its target lacks, or returns "".
func (t Targets) missing(f fault.Fault) string {
	if f.Selector.Ops != fault.AllOps && (!targeted(f) || !t.Clients[f.Target].storeLogs()) {
		return "the live world cannot distinguish reads from writes, except for a targeted fault at a store call"
	}
	if f.Target != fault.Store {
		return t.Clients[f.Target].missing(f)
	}
	switch f.Kind {
	case fault.StoreDown:
		if !t.allProxied() && (t.Server.Stop == nil || t.Server.Start == nil) {
			return "not every client has a proxy, and the server cannot be stopped and started"
		}
	case fault.StoreRestart:
		if t.Server.Stop == nil || t.Server.Start == nil {
			return "the server cannot be stopped and started"
		}
	case fault.StoreFailover:
		if t.Server.Failover == nil {
			return "the server has no replica to fail over to"
		}
	case fault.Throttle, fault.Refuse:
		for i, c := range t.Clients {
			if c.Store == nil {
				return fmt.Sprintf("the calls of c%d are not wrapped", i)
			}
		}
	}
	return ""
}

func (c Client) missing(f fault.Fault) string {
	if targeted(f) && c.tap().log == nil {
		return "the client's requests pass through no proxy or store that logs them"
	}
	switch f.Kind {
	case fault.ClockOffset, fault.ClockRate, fault.ClockJump:
		if c.Clock == nil {
			return "the client has no clock of its own"
		}
	case fault.Latency, fault.Jitter, fault.Partition, fault.PartitionRequests, fault.PartitionReplies, fault.Hold:
		if len(c.Proxies) == 0 {
			return "there is no proxy between the client and the store"
		}
	case fault.LoseRequest, fault.LoseReply, fault.DuplicateRequest:
		if c.Store == nil {
			return "the client's calls are not wrapped"
		}
	case fault.Pause, fault.TargetedPause:
		if c.Stop == nil || c.Continue == nil {
			return "the client's process cannot be stopped"
		}
	case fault.TargetedConflict, fault.TargetedRetry:
		if c.storeLogs() {
			return "a store call has no retriable error for contention"
		}
	case fault.Crash, fault.TargetedCrash:
		if c.Crash == nil || c.Restart == nil {
			return "the client cannot be killed and restarted"
		}
	}
	return ""
}

// allProxied reports whether the store can be partitioned from every client.
func (t Targets) allProxied() bool {
	return len(t.Clients) > 0 && !slices.ContainsFunc(t.Clients, func(c Client) bool { return len(c.Proxies) == 0 })
}

// Run applies the plan and returns when its last fault has ended. now returns the true
// time since the start of the run. When ctx ends, faults that have not begun are dropped,
// and active ones end at once, in the plan's order: crashed clients and the server are
// restarted. A targeted fault stays armed until it fires or ctx ends; see [Targets.Inject].
//
// Run returns the injected faults, in the plan's order. An error means that the server could not be
// stopped or started as planned; the rest of the plan was still applied.
func (i *Injector) Run(ctx context.Context, now func() time.Duration) ([]Applied, error) {
	i.now = now
	actions := i.actions()
	server := make(chan action, 2*len(actions)) // never full: each is sent at most once
	done := make(chan struct{})
	go func() { // exits when server is closed
		defer close(done)
		for a := range server {
			i.perform(a)
		}
	}()
	var armed sync.WaitGroup
	for index, f := range i.plan {
		if targeted(f) {
			armed.Go(func() { i.runTargeted(ctx, index) })
		}
	}
	i.schedule(ctx, actions, server)
	for index, f := range i.plan {
		if !targeted(f) && i.state[index] == begun && hasEnd(f) {
			i.dispatch(action{index: index, ends: true}, server)
		}
	}
	close(server)
	<-done
	armed.Wait()
	var applied []Applied
	for index, s := range i.state {
		if s != pending {
			applied = append(applied, i.applied[index])
		}
	}
	return applied, i.failure()
}

// failure returns the errors of the server so far.
func (i *Injector) failure() error {
	if len(i.failures) > 0 {
		return fmt.Errorf("live: %w", errors.Join(i.failures...))
	}
	return nil
}

// runTargeted arms a targeted fault at its start, and ends it when it has lasted for its duration or
// ctx ends. After a lost message a connection stays silent, so that fault lasts until ctx ends.
func (i *Injector) runTargeted(ctx context.Context, index int) {
	f, record := i.plan[index], &i.applied[index]
	if !sleepUntil(ctx, time.Now().Add(f.Start-i.now())) || ctx.Err() != nil {
		return
	}
	c, fired := i.targets.Clients[f.Target], make(chan struct{})
	armed := c.arm(f, nil, func() {
		record.Fault, record.At, i.state[index] = f, i.now(), ended
		close(fired)
	})
	select {
	case <-fired:
		if lost := f.Kind == fault.TargetedLoseRequest || f.Kind == fault.TargetedLoseReply; lost && !c.storeLogs() {
			<-ctx.Done()
		}
		sleepUntil(ctx, time.Now().Add(f.Duration))
	case <-ctx.Done():
	}
	armed.end()
	record.Until = i.now()
}

func targeted(f fault.Fault) bool { return f.Selector.Moment != "" }

// schedule performs each action at its time, until ctx is done.
func (i *Injector) schedule(ctx context.Context, actions []action, server chan<- action) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for _, a := range actions {
		for left := a.at - i.now(); left > 0; left = a.at - i.now() {
			timer.Reset(left)
			select {
			case <-timer.C:
			case <-ctx.Done():
				return
			}
		}
		if ctx.Err() != nil {
			return
		}
		i.dispatch(a, server)
	}
}

// actions returns the starts and ends of the plan's untargeted faults in time order. At equal times
// ends come first, except that no fault ends before it starts.
func (i *Injector) actions() []action {
	var all []action
	for index, f := range i.plan {
		if targeted(f) {
			continue
		}
		all = append(all, action{index, f.Start, false})
		if hasEnd(f) {
			all = append(all, action{index, f.End(), true})
		}
	}
	order := func(a action) int {
		f := i.plan[a.index]
		switch {
		case a.ends && f.Duration > 0:
			return 0
		case f.Duration > 0:
			return 1
		}
		return 2 // no duration: first its beginning, then its end
	}
	slices.SortStableFunc(all, func(a, b action) int {
		return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(order(a), order(b)))
	})
	return all
}

func hasEnd(f fault.Fault) bool { return fault.Describe(f.Kind).Duration != fault.Instant }

// dispatch performs an action, or queues a potentially slow one for the server's goroutine.
func (i *Injector) dispatch(a action, server chan<- action) {
	i.state[a.index] = begun
	if a.ends {
		i.state[a.index] = ended
	}
	switch i.plan[a.index].Kind {
	case fault.StoreDown, fault.StoreRestart, fault.StoreFailover:
		server <- a
	default:
		i.perform(a)
	}
}

// perform performs an action and records when.
func (i *Injector) perform(a action) {
	f := i.plan[a.index]
	record := &i.applied[a.index]
	if !a.ends {
		record.Fault, record.At = f, i.now()
	}
	i.apply(a)
	if a.ends || !hasEnd(f) {
		record.Until = i.now()
	}
}

// apply starts or ends a fault.
func (i *Injector) apply(a action) {
	if f := i.plan[a.index]; f.Target == fault.Store {
		i.applyToStore(a, f)
	} else {
		i.targets.Clients[f.Target].apply(f, a.ends)
	}
}

// apply starts or ends a client fault. Of a targeted fault it applies what affects the whole client.
func (c Client) apply(f fault.Fault, ends bool) {
	amount := f.Amount
	if ends {
		amount = -amount
	}
	d := time.Duration(amount)
	switch f.Kind {
	case fault.ClockOffset:
		c.Clock.AddOffset(d)
	case fault.ClockRate:
		c.Clock.AddRate(amount)
	case fault.ClockJump:
		c.Clock.Jump(d)
	case fault.Latency, fault.Jitter, fault.Partition, fault.PartitionRequests, fault.PartitionReplies, fault.Hold:
		for _, p := range c.Proxies {
			p.apply(f.Kind, d, ends)
		}
	case fault.TargetedPartition:
		if c.storeLogs() {
			c.Store.setPartition(ends)
		} else {
			c.apply(fault.Fault{Kind: fault.Partition}, ends)
		}
	case fault.LoseRequest:
		c.Store.AddLoseRequest(amount)
	case fault.LoseReply:
		c.Store.AddLoseReply(amount)
	case fault.DuplicateRequest:
		c.Store.AddDuplicate(amount)
	case fault.Pause, fault.TargetedPause:
		if ends {
			c.Continue()
		} else {
			c.Stop()
		}
	case fault.Crash, fault.TargetedCrash:
		if ends {
			c.Restart()
		} else {
			c.Crash()
		}
	}
}

// apply starts or ends a network fault.
func (p *Proxy) apply(k fault.Kind, d time.Duration, ends bool) {
	switch k {
	case fault.Latency:
		p.AddLatency(Requests, d)
		p.AddLatency(Replies, d)
	case fault.Jitter:
		p.AddJitter(Requests, d)
		p.AddJitter(Replies, d)
	case fault.Partition:
		p.setPartition(ends, Requests, Replies)
	case fault.PartitionRequests:
		p.setPartition(ends, Requests)
	case fault.PartitionReplies:
		p.setPartition(ends, Replies)
	case fault.Hold:
		if ends {
			p.Release()
		} else {
			p.Hold()
		}
	}
}

func (p *Proxy) setPartition(ends bool, dirs ...Direction) {
	if ends {
		p.Heal(dirs...)
	} else {
		p.Partition(dirs...)
	}
}

// applyToStore starts or ends a store fault.
func (i *Injector) applyToStore(a action, f fault.Fault) {
	switch f.Kind {
	case fault.Throttle, fault.Refuse:
		amount := f.Amount
		if a.ends {
			amount = -amount
		}
		for _, c := range i.targets.Clients {
			if f.Kind == fault.Throttle {
				c.Store.addThrottle(amount)
			} else {
				c.Store.addRefuse(amount)
			}
		}
	case fault.StoreDown:
		i.setStoreDown(f, a.ends)
	case fault.StoreRestart:
		if a.ends {
			i.start(f)
		} else {
			i.stop(f)
		}
	case fault.StoreFailover:
		i.failover(a, f)
	}
}

// setStoreDown makes the store unreachable by partitioning every client. Without proxies it stops
// the server instead, in which case the host refuses connections.
func (i *Injector) setStoreDown(f fault.Fault, ends bool) {
	switch {
	case i.targets.allProxied():
		for _, c := range i.targets.Clients {
			c.apply(fault.Fault{Kind: fault.Partition}, ends)
		}
	case ends:
		i.start(f)
	default:
		i.stop(f)
	}
}

// stop stops the server unless another fault has already stopped it, and makes the
// proxies refuse connections as the server's host would.
func (i *Injector) stop(f fault.Fault) {
	for _, c := range i.targets.Clients {
		if len(c.Proxies) > 0 {
			c.Proxies[0].RefuseDials()
		}
	}
	i.stops++
	if i.stops == 1 {
		i.recordError(f, "stop", i.targets.Server.Stop())
	}
}

// start starts the server when the last fault that stopped it has ended, even if
// stopping failed: the server may be stopped nevertheless.
func (i *Injector) start(f fault.Fault) {
	i.stops--
	if i.stops == 0 {
		i.recordError(f, "start", i.targets.Server.Start())
	}
	for _, c := range i.targets.Clients {
		if len(c.Proxies) > 0 {
			i.recordError(f, "allow dials", c.Proxies[0].AllowDials())
		}
	}
}

func (i *Injector) failover(a action, f fault.Fault) {
	if a.ends {
		if restore := i.restore[a.index]; restore != nil {
			i.recordError(f, "start the old leader", restore())
		}
		return
	}
	restore, err := i.targets.Server.Failover()
	i.recordError(f, "stop the leader", err)
	i.restore[a.index] = restore
}

// recordError saves err, if any, for Run to return.
func (i *Injector) recordError(f fault.Fault, what string, err error) {
	if err != nil {
		i.failures = append(i.failures, fmt.Errorf("fault %q: %s: %w", f, what, err))
	}
}
