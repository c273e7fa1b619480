package tune

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"time"

	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects"
)

// StoreModel describes the simulated store. The zero value responds in 1 to 3ms, cannot
// watch, and does not return the current record on a conflict.
type StoreModel struct {
	Watch                  bool
	ConflictReturnsCurrent bool
	// Reads and Writes are evenly spaced quantiles of the round-trip time. Nil means 1 to
	// 3ms. Profile.RTT overrides them.
	Reads, Writes []time.Duration
}

// predictConfig describes one cell to simulate. Settings and Clients are required.
type predictConfig struct {
	// Settings are the reference lock's; zero fields take their defaults.
	Settings subjects.Settings
	// Clients is the number of contenders for the lock. Trials require at least 2.
	Clients int
	Profile Profile
	Store   StoreModel
	// Episodes is the number of times each hazard is simulated, or 0 to skip false
	// failovers. Up to maxPasses times as many are used to decide whether the rate is
	// within Budget.
	Episodes int
	Budget   Frequency
	// Hours is how long to count the requests of all clients, or 0 to skip that.
	Hours int
	// Trials is the number of holders to crash.
	Trials int
	// Seed makes the prediction reproducible.
	Seed uint64
}

// prediction is the simulated result of one cell.
type prediction struct {
	Failovers []failoverTimes
	// LostEarly counts trials whose holder lost its lease before the crash.
	LostEarly int
	// FalseFailovers is the rate at which a healthy holder loses its lease. The other two
	// assume partitions, pauses and suspends twice as frequent or twice as long.
	FalseFailovers, TwiceAsOften, TwiceAsLong rateEstimate
	// Episodes were simulated, and Lost of them cost the lease.
	Episodes, Lost int64
	hazards        []hazard
	// Holder and Waiters count the store operations for one lock during Observed. Units is
	// their cost on DynamoDB.
	Holder, Waiters bench.Counts
	Units           requestUnits
	Observed        time.Duration
	// Virtual is the total simulated time.
	Virtual time.Duration
	// Hash combines the trace hashes of all worlds.
	Hash uint64
}

// failoverTimes is one simulated failover, divided as in bench.FailoverConfig:
//
//	crashed     takeover sent             granted         first write
//	  |---- Detect --------|------ Acquire ------|---- Resume ------|
//	  |---------------- Failover ----------------|
//
// Resume is one read and one write of the resource, each as slow as a read of the store.
type failoverTimes struct{ Detect, Acquire, Resume time.Duration }

// Failover returns the time from the crash to the grant.
func (f failoverTimes) Failover() time.Duration { return f.Detect + f.Acquire }

// predict simulates one cell, using separate worlds for false failovers, request rates and
// failover times. If ctx is canceled, it returns the cause.
func predict(ctx context.Context, c predictConfig) (*prediction, error) {
	c.Settings = bench.WithDefaults(c.Settings)
	if err := c.validate(); err != nil {
		return nil, err
	}
	p := &prediction{}
	for _, part := range []func(context.Context, predictConfig, *prediction) error{predictLosses, predictRequests, predictFailovers} {
		if err := part(ctx, c, p); err != nil {
			return nil, err
		}
	}
	return p, nil
}

func (c predictConfig) validate() error {
	switch {
	case c.Clients < 1 || c.Clients > 4096:
		return fmt.Errorf("clients %d must be between 1 and 4096", c.Clients)
	case c.Hours < 0 || c.Trials < 0 || c.Episodes < 0 || c.Episodes > maxEpisodes:
		return fmt.Errorf("hours %d, trials %d and episodes %d must not be negative, nor the last more than %d", c.Hours, c.Trials, c.Episodes, maxEpisodes)
	case c.Trials > 0 && c.Clients < 2:
		return errors.New("a failover needs at least 2 clients")
	}
	// Let the lock validate its settings.
	w, err := c.world("check", 1, 0)
	if err != nil {
		return err
	}
	defer w.close()
	_, err = w.lock(w.clients[0])
	return err
}

// predictWorld is a simulated world with one lock.
type predictWorld struct {
	*sim.World
	c       predictConfig
	clients []*predictClient
	err     error
}

// world returns a world in which the profile's faults occur for d.
func (c predictConfig) world(part string, clients int, d time.Duration) (*predictWorld, error) {
	return c.worldWith(part, clients, func(choices sim.Chooser) fault.Plan { return c.Profile.plan(choices, clients, d) })
}

// worldWith returns a world with the given fault plan. part is mixed into its seed.
func (c predictConfig) worldWith(part string, clients int, plan func(sim.Chooser) fault.Plan) (*predictWorld, error) {
	h := fnv.New64a()
	fmt.Fprintf(h, "%d %s %v %d %s", c.Seed, part, c.Settings, clients, c.Profile)
	choices := sim.NewRandom(h.Sum64())
	latency := defaultLatency()
	latency.Reads, latency.Writes = c.Store.Reads, c.Store.Writes
	if rtt := c.Profile.RTT; rtt.High > 0 {
		table := []time.Duration{rtt.Low, rtt.High}
		latency.Reads, latency.Writes = table, table
	}
	w, err := sim.New(sim.Config{
		Chooser: choices, Clients: clients, Plan: plan(choices), Latency: latency,
		Store: sim.StoreConfig{Watch: c.Store.Watch, ConflictReturnsCurrent: c.Store.ConflictReturnsCurrent},
	})
	if err != nil {
		return nil, err
	}
	world := &predictWorld{World: w, c: c}
	for i := range clients {
		world.clients = append(world.clients, newPredictClient(world, i))
	}
	return world, nil
}

// defaultLatency is the one-way latency of an uncalibrated store.
func defaultLatency() sim.LatencyConfig {
	return sim.LatencyConfig{Min: 500 * time.Microsecond, Max: 1500 * time.Microsecond}
}

func (w *predictWorld) close() { w.Close() }

// lock returns a reference lock client for p.
func (w *predictWorld) lock(p *predictClient) (*lock.Client, error) {
	s := w.c.Settings
	return lock.New(p, lock.Config{
		Runtime: p.node.Runtime(),
		Owner:   p.node.String(), TTL: s.TTL, RenewEvery: s.RenewEvery, PollEvery: s.PollEvery,
		RequestTimeout: s.RequestTimeout, MaxClockDriftPPM: s.MaxClockDriftPPM,
	})
}

// fail stops the world with an error from the lock.
func (w *predictWorld) fail(err error) {
	w.err = err
	w.Stop()
}

// ctxCheckInterval is the simulated time between checks for cancellation.
const ctxCheckInterval = time.Hour

// run advances the world to end, or until done returns true.
func (w *predictWorld) run(ctx context.Context, end time.Duration, done func() bool) error {
	for w.Now() < end && (done == nil || !done()) {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := w.Run(min(w.Now()+ctxCheckInterval, end)); err != nil {
			return err
		}
		if w.err != nil {
			return w.err
		}
	}
	return nil
}

// addWorld adds a finished world's time and trace hash to p.
func (p *prediction) addWorld(w *predictWorld) {
	p.Virtual += w.Now()
	p.Hash = p.Hash*0x9e3779b97f4a7c15 ^ w.Hash()
}

// maxRequests limits the requests simulated to estimate their rate.
const maxRequests = 1_000_000

// observationTime returns how long to count requests: a whole number of renewal intervals,
// at least ten, otherwise limited by Hours and maxRequests.
func (c predictConfig) observationTime() time.Duration {
	s := c.Settings
	d := time.Duration(c.Hours) * time.Hour
	// Each waiter polls, or is woken by every renewal.
	perHour := time.Hour/s.RenewEvery + time.Duration(c.Clients-1)*(time.Hour/min(s.PollEvery, s.RenewEvery))
	if perHour > 0 {
		d = min(d, maxRequests*(time.Hour/time.Microsecond)/perHour*time.Microsecond)
	}
	return max(d.Truncate(s.RenewEvery), 10*s.RenewEvery)
}

// predictRequests counts the store operations of one holder and its waiters.
func predictRequests(ctx context.Context, c predictConfig, p *prediction) error {
	if c.Hours == 0 {
		return nil
	}
	d := c.observationTime()
	warm := 2 * c.Settings.TTL
	w, err := c.world("requests", c.Clients, warm+d)
	if err != nil {
		return err
	}
	defer w.close()
	for _, client := range w.clients {
		client.start()
	}
	if err := w.run(ctx, warm, nil); err != nil {
		return err
	}
	for _, client := range w.clients {
		client.resetCounts()
	}
	if err := w.run(ctx, warm+d, nil); err != nil {
		return err
	}
	p.Observed = d
	for _, client := range w.clients {
		p.Holder = p.Holder.Add(client.asHolder)
		p.Waiters = p.Waiters.Add(client.asWaiter)
		p.Units.Read += float64(client.read)
		p.Units.Write += float64(client.write)
	}
	p.addWorld(w)
	return nil
}

// trialsPerWorld limits the number of crashes in one world.
const trialsPerWorld = 250

// predictFailovers crashes holders and times the takeovers.
func predictFailovers(ctx context.Context, c predictConfig, p *prediction) error {
	for len(p.Failovers) < c.Trials {
		before := len(p.Failovers)
		want := min(trialsPerWorld, c.Trials-before)
		// Allow three times the fault-free duration.
		d := 3 * time.Duration(want) * (restartTTLs + 3) * c.Settings.TTL
		w, err := c.world(fmt.Sprint("failovers ", before), c.Clients, d)
		if err != nil {
			return err
		}
		err = killHolders(ctx, w, d, before+want, p)
		w.close()
		if err != nil {
			return err
		}
		if len(p.Failovers) == before {
			return nil // every holder lost its lease first; see LostEarly
		}
	}
	return nil
}

// restartTTLs is how long a crashed client stays down, long enough not to take over from
// itself.
const restartTTLs = 4

// crashRun crashes successive holders in one world.
type crashRun struct {
	w         *predictWorld
	p         *prediction
	grants    int // identifies the current holder's tenure
	scheduled uint64
	holder    *predictClient
	dead      bool
	killedAt  time.Duration
	sentAt    map[*predictClient]time.Duration // the last write of each client
	triedAt   time.Duration                    // when the winning write was sent
	grantedAt time.Duration
}

// killHolders runs w until p has want failovers, or for d.
func killHolders(ctx context.Context, w *predictWorld, d time.Duration, want int, p *prediction) error {
	k := &crashRun{w: w, p: p, sentAt: map[*predictClient]time.Duration{}}
	for _, client := range w.clients {
		client.onSwap = func() { k.sentAt[client] = w.Now() }
		client.onGrant = func() { k.granted(client) }
		client.onFirstWrite = func() { k.firstWrite(client, want) }
		client.onLoss = func() { k.lost(client) }
		client.start()
	}
	err := w.run(ctx, d, func() bool { return len(p.Failovers) >= want })
	p.addWorld(w)
	return err
}

func (k *crashRun) granted(client *predictClient) {
	k.grants++
	k.holder, k.triedAt, k.grantedAt = client, k.sentAt[client], k.w.Now()
}

// firstWrite completes the pending failover and schedules the new holder's crash: after
// crashed clients have restarted, at a random phase of the renewal interval.
func (k *crashRun) firstWrite(client *predictClient, want int) {
	if k.holder != client {
		return
	}
	now := k.w.Now()
	if k.dead && len(k.p.Failovers) < want {
		k.p.Failovers = append(k.p.Failovers, failoverTimes{
			Detect: k.triedAt - k.killedAt, Acquire: k.grantedAt - k.triedAt, Resume: now - k.grantedAt,
		})
	}
	k.dead = false
	s := k.w.c.Settings
	grant := k.grants
	at := now + (restartTTLs+1)*s.TTL + k.phase(uint64(s.RenewEvery))
	k.w.At(at, func() {
		if k.grants != grant || !client.holding {
			return
		}
		k.dead, k.killedAt = true, k.w.Now()
		client.node.Crash(restartTTLs * s.TTL)
	})
}

// phase returns the offset of the next crash in the renewal interval. Offsets are
// stratified to reduce the variance of quantiles.
func (k *crashRun) phase(renewal uint64) time.Duration {
	part := k.scheduled % trialsPerWorld
	k.scheduled++
	return time.Duration((renewal*part + k.w.Choose("bench/phase", renewal)) / trialsPerWorld)
}

// lost discards the trial, since the next grant is not caused by a crash. A loss noticed
// after the next grant is ignored.
func (k *crashRun) lost(client *predictClient) {
	if k.holder != client {
		return
	}
	k.p.LostEarly++
	k.grants++
	k.dead = false
}
