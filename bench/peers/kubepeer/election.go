package kubepeer

import (
	"context"
	"encoding/hex"
	"fmt"
	"sync"
	"time"

	"github.com/go-logr/logr"
	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clientset "k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
	"k8s.io/klog/v2"

	"github.com/lockproof/lockproof/bench/peers/adapter"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// electionSettings are LeaseDuration, RenewDeadline and RetryPeriod.
type electionSettings struct {
	duration, deadline, retry time.Duration
}

// publishedElection returns the defaults of the Kubernetes core components.
func publishedElection() electionSettings {
	return electionSettings{duration: 15 * time.Second, deadline: 10 * time.Second, retry: 2 * time.Second}
}

// sameElection approximates the reference lock's settings: a lease of ttl, renewed every
// ttl/3. RenewDeadline must lie between 1.2 × RetryPeriod and LeaseDuration, which is
// stored in whole seconds.
func sameElection(ttl time.Duration) (electionSettings, error) {
	if ttl < 2*time.Second || ttl%time.Second != 0 {
		return electionSettings{}, fmt.Errorf("kubernetes: ttl %s must be whole seconds and at least 2s", ttl)
	}
	return electionSettings{duration: ttl, deadline: ttl * 2 / 3, retry: ttl / 3}, nil
}

// lease converts e to lock settings. A candidate polls every RetryPeriod plus a jitter of
// up to 1.2 times that.
func (e electionSettings) lease() subjects.Settings {
	return subjects.Settings{TTL: e.duration, RenewEvery: e.retry, PollEvery: e.retry + e.retry*12/10}
}

// electionClient is one candidate. Acquire runs a new LeaderElector until it leads, and
// Release cancels it.
type electionClient struct {
	client   *clientset.Clientset
	dialer   *adapter.Dialer
	owner    string
	settings electionSettings

	mu       sync.Mutex
	attempts int
	running  sync.WaitGroup
	stops    []context.CancelFunc
}

func (c *electionClient) Crash() { c.dialer.Cut() }

// Close stops the remaining electors. Their Leases are left to expire.
func (c *electionClient) Close() {
	c.dialer.Cut()
	c.mu.Lock()
	stops := c.stops
	c.mu.Unlock()
	for _, stop := range stops {
		stop()
	}
	c.running.Wait()
}

// Acquire emulates Try by reading the Lease first, since leader election cannot try just
// once. It ignores NoRenewal.
func (c *electionClient) Acquire(ctx context.Context, name string, o subjects.Options) (subjects.Lease, error) {
	if o.Try {
		if err := c.free(ctx, name); err != nil {
			return nil, err
		}
	}
	c.mu.Lock()
	c.attempts++
	id := fmt.Sprintf("%s-%d", c.owner, c.attempts)
	c.mu.Unlock()
	leads := make(chan context.Context, 1)
	elector, err := leaderelection.NewLeaderElector(leaderelection.LeaderElectionConfig{
		Lock: &resourcelock.LeaseLock{
			LeaseMeta:  metav1.ObjectMeta{Namespace: namespace, Name: objectName(name)},
			Client:     c.client.CoordinationV1(),
			LockConfig: resourcelock.ResourceLockConfig{Identity: id},
		},
		LeaseDuration: c.settings.duration, RenewDeadline: c.settings.deadline, RetryPeriod: c.settings.retry,
		ReleaseOnCancel: true, Name: name,
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: func(ctx context.Context) { leads <- ctx },
			OnStoppedLeading: func() {},
		},
	})
	if err != nil {
		return nil, err
	}
	l := c.start(elector)
	select {
	case l.leading = <-leads:
		return l, nil
	case <-l.done:
		return nil, fmt.Errorf("the elector of %q ended before it led", name)
	case <-ctx.Done():
		l.stop()
		<-l.done
		return nil, context.Cause(ctx)
	}
}

// objectName encodes a lock name as a valid Kubernetes object name.
func objectName(name string) string { return "election-" + hex.EncodeToString([]byte(name)) }

// free returns a *lock.HeldError if the Lease is held and has not expired.
func (c *electionClient) free(ctx context.Context, name string) error {
	found, err := c.client.CoordinationV1().Leases(namespace).Get(ctx, objectName(name), metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return err
	}
	if holder, held := holderOf(found); held {
		return &lock.HeldError{Name: name, Owner: holder}
	}
	return nil
}

func holderOf(l *coordinationv1.Lease) (holder string, held bool) {
	s := l.Spec
	if s.HolderIdentity == nil || *s.HolderIdentity == "" || s.RenewTime == nil || s.LeaseDurationSeconds == nil {
		return "", false
	}
	until := s.RenewTime.Add(time.Duration(*s.LeaseDurationSeconds) * time.Second)
	return *s.HolderIdentity, time.Now().Before(until)
}

// start runs an elector with logging disabled.
func (c *electionClient) start(elector *leaderelection.LeaderElector) *electionLease {
	ctx, stop := context.WithCancel(klog.NewContext(context.Background(), logr.Discard()))
	l := &electionLease{stop: stop, done: make(chan struct{})}
	c.mu.Lock()
	c.stops = append(c.stops, stop)
	c.mu.Unlock()
	c.running.Go(func() {
		defer close(l.done)
		elector.Run(ctx)
	})
	return l
}

type electionLease struct {
	leading context.Context
	stop    context.CancelFunc
	done    chan struct{}
}

// Token returns 0: leader election does not expose the Lease's transition count.
func (l *electionLease) Token() uint64 { return 0 }

// ValidUntil reports no deadline: leader election does not expose one.
func (l *electionLease) ValidUntil() (time.Duration, bool) { return 0, false }

func (l *electionLease) Lost() context.Context { return l.leading }

// Release cancels the elector and waits for it to release the Lease. The elector only logs
// a failure to do so.
func (l *electionLease) Release(ctx context.Context) error {
	l.stop()
	select {
	case <-l.done:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
