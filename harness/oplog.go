package harness

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects"
)

// StoreOp is one store operation as seen by its client, in true time. For a library or a program it is
// one request: Op is its text, and To the time at which it reached the server.
type StoreOp struct {
	From, To time.Duration
	Client   int
	Op       string // "Get", "Put", ...
	Key      string
	Outcome  string
	Applied  bool // it certainly changed the record
	// Repeated is the number of omitted earlier reads with the same outcome.
	Repeated int
	// Resolution says whether a write in doubt was applied, if that is known.
	Resolution string
	// Late reports that the write was applied after its client had given up. To is then the time at
	// which it was applied.
	Late bool
}

// longID matches a random id in a record. Its first eight digits are enough to print.
var longID = regexp.MustCompile(`\b([0-9a-f]{8})[0-9a-f]{24}\b`)

// String describes the operation without its client and time.
func (o StoreOp) String() string {
	text := strings.TrimSpace(o.Op+" "+o.Key) + " -> " + longID.ReplaceAllString(o.Outcome, "$1...")
	if o.Resolution != "" {
		text += ", " + o.Resolution
	}
	if o.Repeated > 1 {
		text = fmt.Sprintf("%s (as %d times before)", text, o.Repeated)
	}
	return text
}

// resolveInDoubt sets the Resolution of each write in doubt, given the writes that the store applied.
func resolveInDoubt(ops []StoreOp, writes []sim.Write) {
	for i := range ops {
		o := &ops[i]
		if o.Outcome != noResponse || o.Op == "Get" {
			continue
		}
		o.Resolution = "never applied"
		at := slices.IndexFunc(writes, func(w sim.Write) bool {
			return w.Client == o.Client && w.Key == o.Key && w.Called >= o.From && w.Called < max(o.To, o.From+1)
		})
		if at < 0 {
			continue
		}
		w := writes[at]
		o.Applied, o.Resolution = true, fmt.Sprintf("applied at %vs", w.At.Round(time.Millisecond).Seconds())
		if w.At > o.To {
			o.Late, o.To, o.Resolution = true, w.At, fmt.Sprintf("sent at %.3fs, applied now", w.Sent.Seconds())
		}
	}
}

const noResponse = "no answer"

// opLog collects store operations for an explanation.
type opLog struct {
	mu  sync.Mutex
	now func() time.Duration
	ops []StoreOp
}

// loggedStore logs its operations, except waits, in an opLog.
type loggedStore struct {
	subjects.RawStore
	client int
	log    *opLog
}

type loggedWatcher struct {
	loggedStore
	lock.Watcher
}

// logged wraps a store and keeps its capabilities.
func (l *opLog) logged(client int, store subjects.RawStore) subjects.RawStore {
	s := loggedStore{store, client, l}
	if w, ok := store.(lock.Watcher); ok {
		return loggedWatcher{s, w}
	}
	return s
}

func (s loggedStore) Capabilities() lock.Capabilities { return lock.CapabilitiesOf(s.RawStore) }

func (s loggedStore) record(from time.Duration, op, key, outcome string, err error) {
	s.log.mu.Lock()
	defer s.log.mu.Unlock()
	switch {
	case errors.Is(err, lock.ErrNotFound):
		outcome = "not found"
	case errors.Is(err, lock.ErrConflict):
		outcome = "conflict"
	case err != nil && lock.Definite(err):
		outcome = "refused"
	case err != nil:
		outcome = noResponse
	}
	s.log.ops = append(s.log.ops, StoreOp{
		From: from, To: s.log.now(), Client: s.client, Op: op, Key: key, Outcome: outcome, Applied: err == nil && op != "Get",
	})
}

func (s loggedStore) Get(ctx context.Context, key string) (lock.Record, error) {
	from := s.log.now()
	rec, err := s.RawStore.Get(ctx, key)
	s.record(from, "Get", key, fmt.Sprintf("revision %s: %s", rec.Revision, rec.Value), err)
	return rec, err
}

func (s loggedStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	from := s.log.now()
	rev, err := s.RawStore.CompareAndSwap(ctx, key, old, value)
	s.record(from, fmt.Sprintf("CompareAndSwap(%q)", old), key, "revision "+string(rev), err)
	return rev, err
}

func (s loggedStore) Delete(ctx context.Context, key string, old lock.Revision) error {
	from := s.log.now()
	err := s.RawStore.Delete(ctx, key, old)
	s.record(from, fmt.Sprintf("Delete(%q)", old), key, "done", err)
	return err
}

func (s loggedStore) Put(ctx context.Context, key string, value []byte) (lock.Revision, error) {
	from := s.log.now()
	rev, err := s.RawStore.Put(ctx, key, value)
	s.record(from, "Put", key, "revision "+string(rev), err)
	return rev, err
}

func (s loggedStore) PutIf(ctx context.Context, key string, value []byte, holds func(current []byte) bool) (lock.Revision, error) {
	from := s.log.now()
	rev, err := subjects.PutIf(ctx, s.RawStore, key, value, holds)
	s.record(from, "PutIf", key, "revision "+string(rev), err)
	return rev, err
}

func (s loggedStore) Remove(ctx context.Context, key string) error {
	from := s.log.now()
	err := s.RawStore.Remove(ctx, key)
	s.record(from, "Remove", key, "done", err)
	return err
}
