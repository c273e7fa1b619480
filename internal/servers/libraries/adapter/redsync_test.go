//go:build sdk

package adapter

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis"

	"github.com/lockproof/lockproof/adapters/go/lockproof"
)

// refusingPool fails every request, and records the distinct times between them.
type refusingPool struct {
	last   time.Time
	delays map[time.Duration]bool
}

func (p *refusingPool) Get(context.Context) (redis.Conn, error) {
	if d := time.Since(p.last); d > 0 {
		p.delays[d] = true
	}
	p.last = time.Now()
	return nil, errors.New("refused")
}

func TestRedsyncKeepsItsRandomDelayWithDefaults(t *testing.T) {
	var call lockproof.Call
	call.TTL, call.PollEvery = 2*time.Second, 200*time.Millisecond
	for _, defaults := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			pool := &refusingPool{time.Now(), map[time.Duration]bool{}}
			_ = redsync.New(pool).NewMutex("a", redsyncOptions(&call, defaults)...).Lock()
			if fixed := len(pool.delays) == 1 && pool.delays[call.PollEvery]; fixed == defaults {
				t.Errorf("with defaults %v, the delays are %v", defaults, pool.delays)
			}
		})
	}
}
