// Package redispeer has a Redis server, and the lock libraries redsync and redislock
// as peers of the reference lock.
package redispeer

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"github.com/lockproof/lockproof/bench/peers/adapter"
	"github.com/lockproof/lockproof/testbed/servers"
)

// Server is redis-server as a child process, or miniredis inside this process.
type Server struct {
	options  func() *redis.Options // of a client
	describe string
	stop     func() error
}

// Start starts redis-server if it is installed, and miniredis if it is not. The
// caller calls Stop.
func Start(ctx context.Context) (*Server, error) {
	s, err := StartReal(ctx)
	if missing := (*servers.MissingError)(nil); errors.As(err, &missing) {
		return StartMini()
	}
	return s, err
}

// StartReal starts redis-server, or uses the one that the environment names. One that it
// starts keeps nothing on disk.
func StartReal(ctx context.Context) (*Server, error) {
	s, err := servers.StartRedis(ctx, "--appendonly", "no")
	if err != nil {
		return nil, err
	}
	options := func() *redis.Options {
		o, err := s.Options()
		if err != nil {
			panic(err) // it was read when the server answered
		}
		return o
	}
	return &Server{options: options, describe: s.Describe(), stop: s.Stop}, nil
}

// StartMini starts miniredis, a stand-in that keeps no time of its own: leases
// end because a goroutine tells it every few milliseconds how much has passed.
func StartMini() (*Server, error) {
	redis.SetLogger(&logging.VoidLogger{}) // it is one for all clients, and prints each dial of a crashed one
	mini := miniredis.NewMiniRedis()
	if err := mini.StartAddr("127.0.0.1:0"); err != nil {
		return nil, fmt.Errorf("redis: miniredis: %w", err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var clock sync.WaitGroup
	clock.Go(func() { passTime(ctx, mini) })
	var once sync.Once
	return &Server{
		options:  func() *redis.Options { return &redis.Options{Addr: mini.Addr()} },
		describe: "miniredis 2.40.0, a stand-in for Redis inside this process",
		stop: func() error {
			once.Do(func() {
				cancel()
				clock.Wait()
				mini.Close()
			})
			return nil
		},
	}, nil
}

// passTime lets keys expire as time passes, to 5 ms.
func passTime(ctx context.Context, mini *miniredis.Miniredis) {
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	last := time.Now()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			now := time.Now()
			mini.FastForward(now.Sub(last))
			last = now
		}
	}
}

// Describe is the server's name and version, honest about what it is.
func (s *Server) Describe() string { return s.describe }

// Client opens a client of the server whose connections go through dialer. The
// client's own retries are off: they would make a conflict of a success.
func (s *Server) Client(dialer *adapter.Dialer) *redis.Client {
	options := s.options()
	options.Dialer, options.MaxRetries, options.ContextTimeoutEnabled, options.DisableIdentity = dialer.DialContext, -1, true, true
	return redis.NewClient(options)
}

// Stop ends the server and removes its directory. It may be called more than
// once.
func (s *Server) Stop() error { return s.stop() }
