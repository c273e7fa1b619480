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
	// DescribeDefaults says what the adapter still sets when it runs with DefaultsFlag.
	DescribeDefaults func(subject.Settings) string
}

// DefaultsFlag makes an adapter keep its library's own retry delays and timeouts, so that a
// comparison measures what a user gets. Without it they follow the settings, as probes need.
const DefaultsFlag = "--defaults"

// RedislockBackoff is the delay between two tries of redislock with DefaultsFlag. By default the
// library does not wait at all, so this is the shorter of the two delays in its examples.
const RedislockBackoff = 100 * time.Millisecond

// All returns the libraries.
func All() []Library {
	return []Library{
		{
			Name: "lib:redsync", Backend: "redis", Summary: "redsync, renewed with Extend",
			DescribeDefaults: always("its defaults, and only the expiry set"),
		},
		{
			Name: "lib:redislock", Backend: "redis", Summary: "bsm/redislock, renewed with Refresh",
			DescribeDefaults: always("its defaults and LinearBackoff(" + RedislockBackoff.String() + ")"),
		},
		{
			Name: "lib:etcd-mutex", Backend: "etcd", Summary: "etcd's concurrency.Mutex", Ordered: true,
			ValidateSettings: validateEtcd,
			DescribeDefaults: always("its defaults, and one Session for each client, opened in advance and renewed every ttl/3"),
		},
		{
			Name: "lib:client-go", Backend: "kubernetes", Summary: "client-go's leader election",
			ValidateSettings: validateElection, DescribeSettings: describeElection, DescribeDefaults: describeDefaultElection,
		},
		{
			Name: "lib:pg-advisory", Backend: "postgres", Summary: "advisory locks through pgx", Ordered: true,
			DescribeDefaults: always("its defaults, no limit on connections, and a ping in place of each renewal"),
		},
	}
}

// always returns a description that does not depend on the settings.
func always(text string) func(subject.Settings) string {
	return func(subject.Settings) string { return text }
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

// DefaultRetryPeriod returns the RetryPeriod of client-go with DefaultsFlag. The library has no
// default, so this is that of Kubernetes' own components, in proportion to the lease.
func DefaultRetryPeriod(ttl time.Duration) time.Duration { return ttl * 2 / 15 }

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

func describeDefaultElection(s subject.Settings) string {
	s.RenewEvery = DefaultRetryPeriod(s.TTL)
	return "Kubernetes' defaults in proportion, and no rate limit (" + describeElection(s) + ")"
}
