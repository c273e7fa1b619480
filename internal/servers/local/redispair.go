package local

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/sim"
)

// RedisPair is a Redis primary with one asynchronous replica, both child processes without
// persistence. The primary is always at the same address, because a promoted replica takes over its
// port, and so is the replica. That needs Redis 7 or later. It is safe for concurrent use.
type RedisPair struct {
	port, replicaPort int
	description       string
	link              *live.Proxy // through which the replica follows the primary

	mu       sync.Mutex
	ports    reservation
	primary  *Process
	replica  *Process // nil between Promote and Restore
	detached bool     // the replica no longer follows the primary
	lag      time.Duration
}

// redisPairOptions make a new replica synchronize at once. By default the primary waits five seconds
// for more replicas.
var redisPairOptions = []string{"--appendonly", "no", "--repl-diskless-sync", "no"}

// StartRedisPair starts the redis-server or valkey-server in PATH twice, and waits until the replica
// follows the primary.
func StartRedisPair(ctx context.Context) (*RedisPair, error) {
	primary, err := Redis.Start(ctx, redisPairOptions...)
	if err != nil {
		return nil, err
	}
	p := &RedisPair{port: int(primary.port.Load()), description: primary.Describe() + ", with a replica", primary: primary}
	if err := redisOK(ctx, primary, "CONFIG", "SET", "port", strconv.Itoa(p.port)); err != nil {
		return nil, errors.Join(fmt.Errorf("%w; a failover needs Redis 7 or later", err), p.Stop())
	}
	p.replicaPort, err = p.ports.reserve()
	if err == nil {
		p.link, err = live.NewProxy(p.Address(), live.ProxyConfig{Chooser: live.NewSyncChooser(sim.NewRandom(0))})
	}
	if err == nil {
		err = p.Restore(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, p.Stop())
	}
	return p, nil
}

// Describe returns a short description of the servers.
func (p *RedisPair) Describe() string { return p.description }

// Address returns the primary's host:port.
func (p *RedisPair) Address() string { return loopback(p.port) }

// ReplicaAddress returns the replica's host:port. Nothing listens there between Promote and Restore.
func (p *RedisPair) ReplicaAddress() string { return loopback(p.replicaPort) }

// Detach stops the replication, after the replica has received every write acknowledged so far. The
// primary goes on accepting writes, which the next Promote loses.
func (p *RedisPair) Detach(ctx context.Context) error {
	return p.locked(ctx, p.detach)
}

// Lag makes each write from now on reach the replica late by d. The replica stays connected and goes on
// reporting to the primary, which takes it for healthy. No write is lost. With 0, Lag waits until the replica
// has caught up.
func (p *RedisPair) Lag(ctx context.Context, d time.Duration) error {
	return p.locked(ctx, func(ctx context.Context) error {
		p.link.AddLatency(live.Replies, d-p.lag)
		p.lag = d
		if d > 0 || p.replica == nil || p.detached {
			return nil
		}
		return p.awaitReplica(ctx)
	})
}

// Promote kills the primary and moves the replica to its address. It loses no acknowledged write,
// unless Detach was called. There is no replica afterwards, until Restore.
func (p *RedisPair) Promote(ctx context.Context) error {
	return p.locked(ctx, func(ctx context.Context) error {
		if err := p.restore(ctx); err != nil {
			return err
		}
		// The pause outlasts ctx, so no write is acknowledged before the primary is killed.
		if err := redisOK(ctx, p.primary, "CLIENT", "PAUSE", fmt.Sprint(2*processStartTimeout.Milliseconds()), "WRITE"); err != nil {
			return err
		}
		if err := p.detach(ctx); err != nil {
			return err
		}
		old := p.primary
		old.Kill()
		p.primary, p.replica, p.detached = p.replica, nil, false
		return errors.Join(moveRedis(ctx, p.primary, p.port), old.Stop())
	})
}

// Restore starts a new replica if there is none, and waits until it follows the primary.
func (p *RedisPair) Restore(ctx context.Context) error {
	return p.locked(ctx, p.restore)
}

// locked calls f with p.mu held and a deadline.
func (p *RedisPair) locked(ctx context.Context, f func(context.Context) error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.primary == nil {
		return errors.New("servers: the Redis servers were stopped")
	}
	ctx, cancel := context.WithTimeout(ctx, processStartTimeout)
	defer cancel()
	return f(ctx)
}

func (p *RedisPair) restore(ctx context.Context) error {
	if p.replica != nil {
		return nil
	}
	replica, err := Redis.Start(ctx, redisPairOptions...)
	if err != nil {
		return err
	}
	p.replica = replica
	if err := moveRedis(ctx, replica, p.replicaPort); err != nil {
		return err
	}
	host, port, _ := net.SplitHostPort(p.link.Addr()) // it is a listener's address
	if err := redisOK(ctx, replica, "REPLICAOF", host, port); err != nil {
		return err
	}
	return p.awaitReplica(ctx)
}

func (p *RedisPair) detach(ctx context.Context) error {
	if p.detached {
		return nil
	}
	if err := p.restore(ctx); err != nil {
		return err
	}
	if err := p.awaitReplica(ctx); err != nil {
		return err
	}
	p.detached = true
	return redisOK(ctx, p.replica, "REPLICAOF", "NO", "ONE")
}

// awaitReplica waits until the replica has applied everything that the primary has by now.
func (p *RedisPair) awaitReplica(ctx context.Context) error {
	info, err := redisCommand(ctx, p.primary.Address(), "INFO", "replication")
	if err != nil {
		return fmt.Errorf("servers: the Redis primary: %w", err)
	}
	written, err := strconv.ParseInt(infoField(info, "master_repl_offset"), 10, 64)
	if err != nil {
		return fmt.Errorf("servers: the replication offset of the Redis primary: %w", err)
	}
	for {
		info, err := redisCommand(ctx, p.replica.Address(), "INFO", "replication")
		applied, _ := strconv.ParseInt(infoField(info, "slave_repl_offset"), 10, 64) // absent after an error
		if infoField(info, "master_link_status") == "up" && applied >= written {
			return nil
		}
		select {
		case <-time.After(processPoll):
		case <-ctx.Done():
			return fmt.Errorf("servers: the Redis replica did not catch up: %w", errors.Join(err, context.Cause(ctx)))
		}
	}
}

// Stop stops both servers, waits for them to exit and deletes their temporary data. It is idempotent.
func (p *RedisPair) Stop() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	var err error
	for _, r := range []*Process{p.replica, p.primary} { // a primary would wait for its replica
		if r != nil {
			err = errors.Join(err, r.Stop())
		}
	}
	if p.link != nil {
		err = errors.Join(err, p.link.Close())
	}
	p.primary, p.replica = nil, nil
	p.ports.release()
	return err
}

// moveRedis makes a server listen on another port.
func moveRedis(ctx context.Context, server *Process, port int) error {
	err := redisOK(ctx, server, "CONFIG", "SET", "port", strconv.Itoa(port))
	if err == nil {
		server.port.Store(int64(port))
	}
	return err
}

// redisOK runs a command to which the reply must be OK.
func redisOK(ctx context.Context, server *Process, command ...string) error {
	reply, err := redisCommand(ctx, server.Address(), command...)
	if err == nil && !strings.HasPrefix(reply, "OK") {
		err = errors.New(reply)
	}
	if err != nil {
		return fmt.Errorf("servers: Redis: %v: %w", command, err)
	}
	return nil
}
