package tune

import (
	"context"
	"fmt"
	"time"
)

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
