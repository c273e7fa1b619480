// Package libraries describes the third-party lock libraries for which package adapter has an adapter.
// It does not link them.
package libraries

import (
	"fmt"
	"strings"
	"time"

	"github.com/lockproof/lockproof/locktest/subject"
)

// Library is a lock library.
type Library struct {
	// Name is the name of the subject, such as "lib:redsync".
	Name string
	// Backend is the backend that it runs on.
	Backend string
	// Summary is a one-line description.
	Summary string
	// Ordered is set if the library serves its waiters in order.
	Ordered bool
	// ValidateSettings, if set, returns an error if the library cannot be configured with the settings.
	ValidateSettings func(subject.Settings) error
	// DescribeSettings, if set, returns the library's own configuration for the settings.
	DescribeSettings func(subject.Settings) string
}

// All returns the libraries.
func All() []Library {
	return []Library{
		{Name: "lib:redsync", Backend: "redis", Summary: "redsync, renewed with Extend"},
		{Name: "lib:redislock", Backend: "redis", Summary: "bsm/redislock, renewed with Refresh"},
		{Name: "lib:etcd-mutex", Backend: "etcd", Summary: "etcd's concurrency.Mutex", Ordered: true, ValidateSettings: validateEtcd},
		{
			Name: "lib:client-go", Backend: "kubernetes", Summary: "client-go's leader election",
			ValidateSettings: validateElection, DescribeSettings: describeElection,
		},
		{Name: "lib:pg-advisory", Backend: "postgres", Summary: "advisory locks through pgx", Ordered: true},
	}
}

// Find returns the library with the given name.
func Find(name string) (Library, error) {
	var names []string
	for _, l := range All() {
		if l.Name == name {
			return l, nil
		}
		names = append(names, l.Name)
	}
	return Library{}, fmt.Errorf("unknown subject %q; the libraries are %s", name, strings.Join(names, ", "))
}

// minEtcdTTL is the shortest lease with etcd's default election timeout. The server silently extends a
// shorter one.
const minEtcdTTL = 2 * time.Second

func validateEtcd(s subject.Settings) error {
	if s.TTL < minEtcdTTL || s.TTL%time.Second != 0 {
		return fmt.Errorf("ttl %s: an etcd lease must be whole seconds and at least %s", s.TTL, minEtcdTTL)
	}
	return nil
}

// RenewDeadline returns that setting of client-go's leader election. It has the ratio to LeaseDuration
// that Kubernetes' own components use (15s, 10s and a RetryPeriod of 2s). A leader gives up RetryPeriod +
// RenewDeadline after its last renewal, so a longer RetryPeriod shortens RenewDeadline, to keep their
// margin of a fifth of the lease.
func RenewDeadline(ttl, retryPeriod time.Duration) time.Duration {
	return min(ttl*2/3, ttl*4/5-retryPeriod)
}

// electionJitter is leaderelection.JitterFactor.
const electionJitter = 1.2

func validateElection(s subject.Settings) error {
	if s.TTL%time.Second != 0 {
		return fmt.Errorf("ttl %s: the duration of a Lease must be whole seconds", s.TTL)
	}
	if deadline := RenewDeadline(s.TTL, s.RenewEvery); deadline <= time.Duration(electionJitter*float64(s.RenewEvery)) {
		return fmt.Errorf("client-go rejects RetryPeriod %s (the renewal interval) with RenewDeadline %s", s.RenewEvery, deadline)
	}
	return nil
}

func describeElection(s subject.Settings) string {
	return fmt.Sprintf("LeaseDuration %s, RenewDeadline %s, RetryPeriod %s, with ReleaseOnCancel",
		s.TTL, RenewDeadline(s.TTL, s.RenewEvery).Truncate(time.Millisecond), s.RenewEvery.Round(time.Millisecond))
}
