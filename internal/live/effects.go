package live

import (
	"errors"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/wire"
)

// effect is how this package implements a fault.Effect.
type effect struct {
	needs Part
	// apply, if set, begins (sign +1) or ends (-1) what affects a whole client or the server. Faults may overlap.
	apply applyFunc

	// The other fields say what happens to the message at which a fault fires.
	holds bool // it first waits for the end of the fault, with the rest of its stream
	fate  fate
	// For the fate answered, reply makes the answer in a proxy, and storeErr is the answer to a call of a Store.
	// The fault does not fire at a request that cannot have the reply.
	reply    func(*wire.Conn, wire.ID) (reply []byte, ok bool)
	storeErr error
}

type applyFunc func(t Targets, f fault.Fault, sign int64) error

// fate is what becomes of a message. A call of a Store whose message does not arrive blocks until its context ends.
type fate int

const (
	passed   fate = iota
	repeated      // it arrives twice
	answered      // the client gets an error, and the server nothing
	reset         // its connection is reset
	lost          // it is dropped with the rest of its stream, which is reset when the fault ends
	cutOff        // likewise, but the reset comes when the last partition ends
	muted         // of it and the rest of its stream, only the end arrives
)

// effects are those that can be injected on real servers. All others are refused.
var effects = map[fault.Effect]effect{
	fault.ClockOffset: {needs: OwnClock, apply: onClock(ClockFaults.AddOffset)},
	fault.ClockJump:   {needs: OwnClock, apply: onClock(ClockFaults.AddOffset)},
	fault.ClockRate:   {needs: OwnClock, apply: onClock(ClockFaults.AddRate)},

	fault.Latency:           {needs: Proxies, apply: onLanes(func(l *lane, n int64) { l.latency += time.Duration(n) })},
	fault.Jitter:            {needs: Proxies, apply: onLanes(func(l *lane, n int64) { l.jitter += time.Duration(n) })},
	fault.PacketLoss:        {needs: Proxies, apply: onLanes(func(l *lane, n int64) { l.loss += n })},
	fault.Partition:         {needs: Link, apply: partition, fate: cutOff},
	fault.PartitionRequests: {needs: Proxies, apply: cutProxies(Requests)},
	fault.PartitionReplies:  {needs: Proxies, apply: cutProxies(Replies)},
	fault.Hold:              {needs: Gate, apply: onProxies((*Proxy).Hold, (*Proxy).Release)},
	fault.Disconnect:        {needs: Proxies, apply: disconnect},
	fault.HalfOpen:          {needs: Proxies, apply: onProxies((*Proxy).HalfOpen, func(*Proxy) {})},

	fault.DelayRequest:     {holds: true},
	fault.DelayReply:       {holds: true},
	fault.LoseRequest:      {needs: Link, fate: lost},
	fault.LoseReply:        {needs: Link, fate: lost},
	fault.ResetRequest:     {needs: Link, fate: reset},
	fault.ResetReply:       {needs: Link, fate: reset},
	fault.DuplicateRequest: {needs: Duplicates, fate: repeated},
	fault.ErrorReply:       {fate: answered, reply: (*wire.Conn).Reject, storeErr: errThrottled},
	fault.Refuse:           {needs: Denials, fate: answered, reply: (*wire.Conn).Deny, storeErr: errDenied},
	fault.ConflictReply:    {needs: WireProtocol, fate: answered, reply: (*wire.Conn).Conflict},
	fault.RetryReply:       {needs: WireProtocol, holds: true, fate: answered, reply: (*wire.Conn).Retry},

	fault.Pause:     {needs: OwnProcess, holds: true, apply: onProcess(func(c Client) (_, _ func()) { return c.Stop, c.Continue })},
	fault.Crash:     {needs: Restarts, fate: muted, apply: onProcess(func(c Client) (_, _ func()) { return c.Crash, c.Restart })},
	fault.Terminate: {needs: Signals, apply: onProcess(func(c Client) (_, _ func()) { return c.Terminate, c.Restart })},
	fault.KillMain:  {needs: Signals, apply: onProcess(func(c Client) (_, _ func()) { return c.KillMain, c.Restart })},
	// The script that injects these also answers the task's call, so there is nothing to apply.
	fault.SlowTask:  {needs: Tasks},
	fault.TaskError: {needs: Tasks},

	fault.StoreDown:    {needs: Outages, apply: storeDown},
	fault.StoreRestart: {needs: ServerRestarts, apply: restartServer},
	fault.StoreFailover: {needs: Failovers, apply: func(t Targets, f fault.Fault, sign int64) error {
		return t.Server.share(f.Effect, sign, t.Server.Failover)
	}},
	// While a failover or a replacement lasts, another one takes no second server from the cluster.
	fault.StoreReplace: {needs: Replacements, apply: func(t Targets, _ fault.Fault, sign int64) error {
		return t.Server.share(fault.StoreFailover, sign, t.Server.Replace)
	}},
	fault.LostWrite: {needs: DetachedReplica, apply: func(t Targets, f fault.Fault, sign int64) error {
		return t.Server.share(f.Effect, sign, t.Server.LoseWrites)
	}},
	fault.ReplicaLag: {needs: LaggingReplica, apply: func(t Targets, f fault.Fault, sign int64) error { return t.Server.add(f, sign, t.Server.Lag) }},
	fault.StoreClock: {needs: ServerClock, apply: func(t Targets, f fault.Fault, sign int64) error { return t.Server.add(f, sign, t.Server.Clock) }},
}

func onClock[T ~int64](add func(ClockFaults, T)) applyFunc {
	return func(t Targets, f fault.Fault, sign int64) error {
		add(t.Clients[f.Target].Clock, T(sign*f.Amount))
		return nil
	}
}

// onLanes adds the fault's amount to both directions of each proxy.
func onLanes(add func(l *lane, amount int64)) applyFunc {
	return func(t Targets, f fault.Fault, sign int64) error {
		for _, p := range t.Clients[f.Target].Proxies {
			p.mu.Lock()
			add(&p.lanes[Requests], sign*f.Amount)
			add(&p.lanes[Replies], sign*f.Amount)
			p.mu.Unlock()
		}
		return nil
	}
}

func onProxies(begin, end func(*Proxy)) applyFunc {
	return func(t Targets, f fault.Fault, sign int64) error {
		for _, p := range t.Clients[f.Target].Proxies {
			if sign > 0 {
				begin(p)
			} else {
				end(p)
			}
		}
		return nil
	}
}

func onProcess(pick func(Client) (begin, end func())) applyFunc {
	return func(t Targets, f fault.Fault, sign int64) error {
		if begin, end := pick(t.Clients[f.Target]); sign > 0 {
			begin()
		} else {
			end()
		}
		return nil
	}
}

func cutProxies(dirs ...Direction) applyFunc {
	return onProxies(func(p *Proxy) { p.Partition(dirs...) }, func(p *Proxy) { p.Heal(dirs...) })
}

func partition(t Targets, f fault.Fault, sign int64) error {
	c := t.Clients[f.Target]
	atProxies := t.CutConnections && len(c.Proxies) > 0 && !f.AtRequest()
	if atProxies || !c.storeLogs() {
		return cutProxies(Requests, Replies)(t, f, sign)
	}
	c.Store.partitions.Add(sign)
	return nil
}

func disconnect(t Targets, f fault.Fault, sign int64) (err error) {
	for _, p := range t.Clients[f.Target].Proxies {
		if sign > 0 {
			p.RefuseDials()
			p.ResetAll()
		} else {
			err = errors.Join(err, p.AllowDials())
		}
	}
	return err
}

// storeDown partitions every client. Without proxies it stops the server instead, whose host then refuses connections.
func storeDown(t Targets, f fault.Fault, sign int64) (err error) {
	if len(t.Clients[0].Proxies) == 0 {
		return restartServer(t, f, sign)
	}
	for i := range t.Clients {
		err = errors.Join(err, cutProxies(Requests, Replies)(t, fault.Fault{Target: i}, sign))
	}
	return err
}

// restartServer stops the server, and makes its proxies refuse connections as its host would. It starts the server
// even if stopping failed: it may be stopped nevertheless.
func restartServer(t Targets, _ fault.Fault, sign int64) error {
	return t.Server.share(fault.StoreRestart, sign, func() (end func() error, err error) {
		var refusing []*Proxy
		for _, c := range t.Clients {
			if len(c.Proxies) > 0 {
				c.Proxies[0].RefuseDials()
				refusing = append(refusing, c.Proxies[0])
			}
		}
		return func() error {
			err := t.Server.Start()
			for _, p := range refusing {
				err = errors.Join(err, p.AllowDials())
			}
			return err
		}, t.Server.Stop()
	})
}
