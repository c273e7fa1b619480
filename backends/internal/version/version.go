// Package version generates revisions for stores whose servers have none, or could
// reuse one after a failover or a restore from backup.
//
// The client generates a random revision before each write, so a revision never
// repeats, even after the record is deleted and recreated or the server loses
// acknowledged writes. A write that names a lost version conflicts; it cannot match
// another client's record.
package version

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/backends/internal/watch"
	"github.com/lockproof/lockproof/lock"
)

// Lengths of the random parts of a Revision, in base32 characters. The incarnation
// has 65 bits and is compared only by waits; the nonce has over 128.
const (
	incarnationLength = 13
	nonceLength       = 26
)

// Revision identifies one version of one record. Its text form is
// "incarnation-count-nonce".
type Revision struct {
	incarnation string // random, chosen when the record is created
	count       uint64 // writes in this incarnation, including this one
	nonce       string // random, chosen for each write
}

// First returns the revision for a write that creates a record.
func First() Revision {
	return Revision{incarnation: rand.Text()[:incarnationLength], count: 1, nonce: rand.Text()}
}

// next returns the revision for a write that replaces r.
func (r Revision) next() Revision {
	return Revision{incarnation: r.incarnation, count: r.count + 1, nonce: rand.Text()}
}

func (r Revision) String() string {
	return r.incarnation + "-" + strconv.FormatUint(r.count, 10) + "-" + r.nonce
}

// supersedes reports whether r is newer than other. The order is known only within
// one incarnation of the record.
func (r Revision) supersedes(other Revision) (newer, known bool) {
	return r.count > other.count, r.incarnation != "" && r.incarnation == other.incarnation
}

// After returns the revision for a write that replaces old, or that creates the
// record if old is empty. It fails with lock.ErrRefused if old is malformed.
func After(old lock.Revision) (Revision, error) {
	if old == "" {
		return First(), nil
	}
	r, err := Parse(string(old))
	if err != nil {
		return Revision{}, err
	}
	return r.next(), nil
}

// Parse is the inverse of [Revision.String]. It fails with lock.ErrRefused on any
// other input.
func Parse(s string) (Revision, error) {
	incarnation, rest, _ := strings.Cut(s, "-")
	count, nonce, _ := strings.Cut(rest, "-")
	n, err := strconv.ParseUint(count, 10, 64)
	r := Revision{incarnation, n, nonce}
	if err != nil || n == 0 || n+1 == 0 || len(incarnation) != incarnationLength || len(nonce) != nonceLength ||
		!alphanumeric(incarnation+nonce) || r.String() != s {
		return Revision{}, fmt.Errorf("%w: %.100q is not a revision of this store", lock.ErrRefused, s)
	}
	return r, nil
}

// alphanumeric reports whether s has only upper-case letters and digits, like the
// output of rand.Text.
func alphanumeric(s string) bool {
	for i := range len(s) {
		if c := s[i]; (c < 'A' || c > 'Z') && (c < '0' || c > '9') {
			return false
		}
	}
	return true
}

// Version is one version of a record. The zero Version means that the record does
// not exist.
type Version struct {
	Revision Revision
	Value    []byte
}

// Exists reports whether there is a record.
func (v Version) Exists() bool { return v.Revision.count > 0 }

// Name returns v's revision as a lock.Revision, or "" if there is no record.
func (v Version) Name() lock.Revision {
	if !v.Exists() {
		return ""
	}
	return lock.Revision(v.Revision.String())
}

// Record returns v as a lock.Record with a copy of the value.
func (v Version) Record() lock.Record {
	return lock.Record{Value: bytes.Clone(v.Value), Revision: v.Name()}
}

// pollInterval is how often Wait reads if it has no hub.
const pollInterval = 100 * time.Millisecond

// Wait implements lock.Watcher on hub, or polls if hub is nil. The function read
// returns the current version. Wait fails with lock.ErrRefused if after is
// malformed.
func Wait(ctx context.Context, hub *watch.Hub[Version], key string, after lock.Revision, read func(context.Context) (Version, error)) (Version, error) {
	if after != "" {
		if _, err := Parse(string(after)); err != nil {
			return Version{}, err
		}
	}
	if hub == nil {
		return poll(ctx, after, read)
	}
	return hub.Wait(ctx, watch.Wait[Version]{
		Key:     key,
		After:   after,
		Differs: func(v Version) bool { return v.Name() != after },
		Read:    read,
		Newer: func(v, than Version) bool {
			newer, known := v.Revision.supersedes(than.Revision)
			return known && newer
		},
	})
}

func poll(ctx context.Context, after lock.Revision, read func(context.Context) (Version, error)) (Version, error) {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		current, err := read(ctx)
		if err != nil || current.Name() != after {
			return current, err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return Version{}, lock.CauseOf(ctx)
		}
	}
}

var encoding = base64.RawStdEncoding

// Notice returns the change notification for key, which is the key in base64.
//
// It carries no record. On Redis, a user with no access to the records
// can both read and send such messages.
func Notice(key string) string { return encoding.EncodeToString([]byte(key)) }

// Deliver wakes the waiters of the notice's key, or all waiters if the notice is
// malformed. They then read the store, so a forged notice costs only a read.
func Deliver(session *watch.Session[Version], notice string) {
	key, err := encoding.DecodeString(notice)
	if err != nil {
		session.WakeAll()
		return
	}
	session.Wake(string(key))
}

// Number returns the revision of a store whose server counts its writes.
func Number[N int64 | uint64](n N) lock.Revision {
	return lock.Revision(strconv.FormatUint(uint64(n), 10))
}

// ParseNumber is the inverse of [Number]. It fails with lock.ErrRefused on any other input, and on 0, which
// servers take for "no key" or "any version".
func ParseNumber[N int64 | uint64](revision lock.Revision) (N, error) {
	n, err := strconv.ParseUint(string(revision), 10, 64)
	if err != nil || N(n) <= 0 || Number(n) != revision {
		return 0, fmt.Errorf("%w: %.100q is not a revision of this store", lock.ErrRefused, revision)
	}
	return N(n), nil
}
