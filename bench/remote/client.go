package remote

import (
	"context"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/live"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// closeTimeout bounds the wait for the goroutines of a closed client.
const closeTimeout = 10 * time.Second

// client is an in-process client of a subject that can be crashed.
type client struct {
	subjects.Locker
	runtime    *live.Runtime
	store      *live.Store
	faults     *live.StoreFaults // injects none, but counts requests
	disconnect func()
	lastWrite  atomic.Int64 // when the last successful write was sent, on runtime's clock
}

// newClient returns a client on store. It calls disconnect if it fails or is closed.
func newClient(subject subjects.Subject, s subjects.Settings, number int, store lock.Store, disconnect func()) (*client, error) {
	raw, ok := store.(subjects.RawStore)
	if !ok {
		raw = subjects.CASOnly(store)
	}
	owner, start := "c"+strconv.Itoa(number), time.Now()
	clock := live.NewClock(func() time.Duration { return time.Since(start) }, live.ClockConfig{})
	c := &client{runtime: live.NewRuntime(clock), faults: live.NewStoreFaults(owner, nil), disconnect: disconnect}
	c.store = live.NewStore(raw, c.faults)
	var err error
	c.Locker, err = subject.New(subjects.Env{
		Client: number, Owner: owner, Store: timedStore{c.store, c}, Settings: s, Observe: nopObserver{},
		Runtime: c.runtime, Monotonic: clock.Monotonic, Wall: func() time.Duration { return time.Duration(time.Now().UnixNano()) },
	})
	if err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

// kill crashes the client. Its connection stays open.
func (c *client) kill() {
	c.runtime.Kill(nil)
	c.store.Kill(nil)
}

// close kills and disconnects the client and waits for its goroutines.
func (c *client) close() {
	c.kill()
	c.disconnect()
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	_ = c.runtime.Wait(ctx)
}

// timedStore updates client.lastWrite.
type timedStore struct {
	*live.Store
	client *client
}

func (s timedStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	sent := s.client.runtime.Now()
	revision, err := s.Store.CompareAndSwap(ctx, key, old, value)
	if err == nil {
		s.client.lastWrite.Store(int64(sent))
	}
	return revision, err
}

type nopObserver struct{}

func (nopObserver) RenewInvoked(subjects.Lease)               {}
func (nopObserver) RenewReturned(subjects.Lease, error, bool) {}
