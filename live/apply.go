package live

import (
	"fmt"
	"time"

	"github.com/lockproof/lockproof/fault"
)

// apply starts or ends a client fault.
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
	case fault.Latency:
		c.Proxy.AddLatency(Requests, d)
		c.Proxy.AddLatency(Replies, d)
	case fault.Jitter:
		c.Proxy.AddJitter(Requests, d)
		c.Proxy.AddJitter(Replies, d)
	case fault.Partition:
		c.Proxy.setPartition(ends, Requests, Replies)
	case fault.PartitionRequests:
		c.Proxy.setPartition(ends, Requests)
	case fault.PartitionReplies:
		c.Proxy.setPartition(ends, Replies)
	case fault.Hold:
		if ends {
			c.Proxy.Release()
		} else {
			c.Proxy.Hold()
		}
	case fault.LoseRequest:
		c.Store.AddLoseRequest(amount)
	case fault.LoseReply:
		c.Store.AddLoseReply(amount)
	case fault.DuplicateRequest:
		c.Store.AddDuplicate(amount)
	case fault.Pause:
		if ends {
			c.Continue()
		} else {
			c.Stop()
		}
	case fault.Crash:
		if ends {
			c.Restart()
		} else {
			c.Crash()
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
			c.Proxy.setPartition(ends, Requests, Replies)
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
		if c.Proxy != nil {
			c.Proxy.RefuseDials()
		}
	}
	if i.stops++; i.stops == 1 {
		i.recordError(f, "stop", i.targets.Server.Stop())
	}
}

// start starts the server when the last fault that stopped it has ended, even if
// stopping failed: the server may be stopped nevertheless.
func (i *Injector) start(f fault.Fault) {
	if i.stops--; i.stops == 0 {
		i.recordError(f, "start", i.targets.Server.Start())
	}
	for _, c := range i.targets.Clients {
		if c.Proxy != nil {
			i.recordError(f, "allow dials", c.Proxy.AllowDials())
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
