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
	// Defaults says what the adapter still sets when it runs with DefaultsFlag.
	Defaults string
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
			Defaults: "its defaults, and only the expiry set",
		},
		{
			Name: "lib:redislock", Backend: "redis", Summary: "bsm/redislock, renewed with Refresh",
			Defaults: "its defaults and LinearBackoff(" + RedislockBackoff.String() + ")",
		},
		{
			Name: "lib:etcd-mutex", Backend: "etcd", Summary: "etcd's concurrency.Mutex", Ordered: true,
			ValidateSettings: validateEtcd,
			Defaults:         "its defaults, and one Session for each client, opened in advance and renewed every ttl/3",
		},
		{
			Name: "lib:pg-advisory", Backend: "postgres", Summary: "advisory locks through pgx", Ordered: true,
			Defaults: "its defaults, no limit on connections, and a ping in place of each renewal",
		},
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
