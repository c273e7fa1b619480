package storetest

import (
	"context"
	"encoding/base64"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// IgnoresForgery checks that Wait returns nothing for a key that is at revision
// after and is never written, while forge keeps sending watch messages about it.
// The watch may fail instead.
func IgnoresForgery(t *testing.T, store lock.Watcher, key string, after lock.Revision, forge func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	done := StartWait(ctx, store, key, after)
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for i := 0; i < 20 && len(done) == 0; i++ {
		forge()
		<-tick.C
	}
	cancel()
	if err := Await(t, done); err == nil || errors.Is(err, lock.ErrNotFound) {
		t.Errorf("Wait reported a change that never happened (error %v)", err)
	}
}

// ForgedNotices returns messages for the notification channels of PostgreSQL and
// Redis. Each claims that key has changed since its first revision.
func ForgedNotices(key string, first lock.Revision) []string {
	name := base64.RawStdEncoding.EncodeToString([]byte(key))
	return []string{name, name + " " + strings.Replace(string(first), "-1-", "-999-", 1) + " e30", name + " gone"}
}
