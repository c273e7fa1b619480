package live

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/wire"
)

var (
	_ subjects.RawStore = (*Store)(nil)
	_ lock.Watcher      = (*Store)(nil)
	_ lock.Capable      = (*Store)(nil)

	errThrottled = fmt.Errorf("live: throttled: %w", lock.ErrUnavailable)
	errDenied    = fmt.Errorf("live: permission denied: %w", lock.ErrRefused)
	errNoWatch   = fmt.Errorf("live: the store cannot watch: %w", lock.ErrRefused)
)

// duplicateTimeout is the timeout of a delayed request, and of a duplicate whose call has no deadline.
const duplicateTimeout = 30 * time.Second

// noAnswerError is an indefinite error caused by an injected fault.
type noAnswerError struct {
	what  string
	cause error
}

func (e *noAnswerError) Error() string { return "live: " + e.what + ": " + e.cause.Error() }

// Unwrap returns the cause, unless it would make the error look definite.
func (e *noAnswerError) Unwrap() error {
	if lock.Definite(e.cause) {
		return nil
	}
	return e.cause
}

// StoreFaults are the per-request faults between one client and the store, shared by all
// incarnations of the client. The probabilities of concurrent faults of one kind add up. It is safe
// for concurrent use.
//
// The faults of a call are drawn in this order: throttled, refused, request lost, request
// duplicated, reply lost.
type StoreFaults struct {
	name    string
	chooser *SyncChooser
	log     *wire.Log // nil unless calls are logged
	client  int

	triggers   triggers
	partitions atomic.Int64 // while positive, every request and reply is lost

	throttle    atomic.Int64
	refuse      atomic.Int64
	loseRequest atomic.Int64
	loseReply   atomic.Int64
	duplicate   atomic.Int64

	operations       atomic.Uint64
	waits            atomic.Uint64
	indefinite       atomic.Uint64
	indefiniteWrites atomic.Uint64
	throttled        atomic.Uint64
	refused          atomic.Uint64
	lostRequests     atomic.Uint64
	lostReplies      atomic.Uint64
	duplicates       atomic.Uint64
}

// StoreCounts counts a client's calls and their faults so far.
type StoreCounts struct {
	Operations uint64 // calls of all methods but Wait
	Waits      uint64 // calls of Wait
	// Indefinite counts Operations that ended with an indefinite error, and
	// IndefiniteWrites those of them that are not Get.
	Indefinite       uint64
	IndefiniteWrites uint64
	// Injected faults, including those of Wait.
	Throttled    uint64
	Refused      uint64
	LostRequests uint64
	LostReplies  uint64
	Duplicates   uint64
}

// NewStoreFaults returns the faults of one client, none of them active. The name ("c0")
// is part of the names of the random streams.
func NewStoreFaults(name string, chooser *SyncChooser) *StoreFaults {
	return &StoreFaults{name: name, chooser: chooser}
}

// LogTo logs the calls of the client's stores as requests, which targeted faults need. It must be
// called before the first call, and not for a client whose proxies log.
func (f *StoreFaults) LogTo(log *wire.Log, client int) { f.log, f.client = log, client }

// addThrottle increases the probability, per mille, that a call fails without being
// applied. A negative value undoes an earlier call.
func (f *StoreFaults) addThrottle(perMille int64) { f.throttle.Add(perMille) }

// addRefuse increases the probability, per mille, that a call is refused as if permission
// were missing. A negative value undoes an earlier call.
func (f *StoreFaults) addRefuse(perMille int64) { f.refuse.Add(perMille) }

// AddLoseRequest increases the probability, per mille, that a request is lost: nothing is
// sent, and the call blocks until its context ends. A negative value undoes an earlier
// call.
func (f *StoreFaults) AddLoseRequest(perMille int64) { f.loseRequest.Add(perMille) }

// AddLoseReply increases the probability, per mille, that a reply is lost: the request is
// applied, and the call then blocks until its context ends. A negative value undoes an
// earlier call.
func (f *StoreFaults) AddLoseReply(perMille int64) { f.loseReply.Add(perMille) }

// AddDuplicate increases the probability, per mille, that a request is sent twice
// concurrently, as by an SDK that retries. The call returns the first reply, so that a
// successful write can be reported as a conflict with itself. Wait is never sent twice. A
// negative value undoes an earlier call.
func (f *StoreFaults) AddDuplicate(perMille int64) { f.duplicate.Add(perMille) }

// Counts returns the counts so far.
func (f *StoreFaults) Counts() StoreCounts {
	return StoreCounts{
		Operations:       f.operations.Load(),
		Waits:            f.waits.Load(),
		Indefinite:       f.indefinite.Load(),
		IndefiniteWrites: f.indefiniteWrites.Load(),
		Throttled:        f.throttled.Load(),
		Refused:          f.refused.Load(),
		LostRequests:     f.lostRequests.Load(),
		LostReplies:      f.lostReplies.Load(),
		Duplicates:       f.duplicates.Load(),
	}
}

func (f *StoreFaults) happens(stream string, perMille int64, count *atomic.Uint64) bool {
	if perMille <= 0 || !f.chooser.perMille(stream+"/"+f.name, perMille) {
		return false
	}
	count.Add(1)
	return true
}

// Store wraps a real store for one incarnation of a client, and injects that client's faults. Wait
// fails if the inner store cannot watch.
//
// A call whose request or reply is lost blocks until its context ends or the client is
// killed.
type Store struct {
	inner   subjects.RawStore
	watcher lock.Watcher // nil where the store cannot watch
	faults  *StoreFaults

	ctx  context.Context // canceled by Kill
	kill context.CancelCauseFunc

	duplicatesCtx    context.Context // canceled with Drain's context
	cancelDuplicates context.CancelFunc
	mu               sync.Mutex
	drained          bool           // no more duplicates are sent
	duplicates       sync.WaitGroup // goroutines of duplicates and delayed requests
	delayed          int            // requests that a targeted fault holds, or that are being applied after it
	afterDelayed     func()
}

// NewStore wraps inner for a client that has just started.
func NewStore(inner subjects.RawStore, faults *StoreFaults) *Store {
	s := &Store{inner: inner, faults: faults}
	s.watcher, _ = inner.(lock.Watcher)
	s.ctx, s.kill = context.WithCancelCause(context.Background())
	s.duplicatesCtx, s.cancelDuplicates = context.WithCancel(context.Background())
	return s
}

// Kill makes every current and future call fail with an indefinite error that wraps cause
// (ErrKilled if it is nil). Calls in progress return as soon as the inner store notices
// that its context has ended; what they sent may still be applied later.
func (s *Store) Kill(cause error) {
	if cause == nil {
		cause = ErrKilled
	}
	s.kill(cause)
}

// AfterDelayed calls f once no delayed request is on its way, which may be at once. A crashed client's
// connection to the server must stay open until then. A later call replaces an f that is still waiting.
func (s *Store) AfterDelayed(f func()) {
	s.mu.Lock()
	if s.delayed > 0 {
		s.afterDelayed, f = f, func() {}
	}
	s.mu.Unlock()
	f()
}

// Drain waits for the duplicates and delayed requests in progress, cancels them when ctx ends, and
// prevents new ones. Call it after the client has ended.
func (s *Store) Drain(ctx context.Context) {
	s.mu.Lock()
	s.drained = true
	s.mu.Unlock()
	stop := context.AfterFunc(ctx, s.cancelDuplicates)
	s.duplicates.Wait()
	stop()
	s.cancelDuplicates()
}

// Capabilities returns those of the inner store.
func (s *Store) Capabilities() lock.Capabilities {
	c := lock.CapabilitiesOf(s.inner)
	c.Watch = c.Watch && s.watcher != nil
	return c
}

// Get implements lock.Store.
func (s *Store) Get(ctx context.Context, key string) (lock.Record, error) {
	return do(ctx, s, call{method: methodGet, key: key}, func(ctx context.Context) (lock.Record, error) {
		return s.inner.Get(ctx, key)
	})
}

// CompareAndSwap implements lock.Store.
func (s *Store) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	value = bytes.Clone(value) // a duplicate may outlive the call
	return do(ctx, s, call{"CompareAndSwap", key, old, value}, func(ctx context.Context) (lock.Revision, error) {
		return s.inner.CompareAndSwap(ctx, key, old, value)
	})
}

// Delete implements lock.Store.
func (s *Store) Delete(ctx context.Context, key string, old lock.Revision) error {
	_, err := do(ctx, s, call{method: "Delete", key: key, old: old}, func(ctx context.Context) (struct{}, error) {
		return struct{}{}, s.inner.Delete(ctx, key, old)
	})
	return err
}

// Put implements subjects.RawStore.
func (s *Store) Put(ctx context.Context, key string, value []byte) (lock.Revision, error) {
	value = bytes.Clone(value) // a duplicate may outlive the call
	return do(ctx, s, call{method: "Put", key: key, value: value}, func(ctx context.Context) (lock.Revision, error) {
		return s.inner.Put(ctx, key, value)
	})
}

// Remove implements subjects.RawStore.
func (s *Store) Remove(ctx context.Context, key string) error {
	_, err := do(ctx, s, call{method: "Remove", key: key}, func(ctx context.Context) (struct{}, error) {
		return struct{}{}, s.inner.Remove(ctx, key)
	})
	return err
}

// Wait implements lock.Watcher.
func (s *Store) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	if s.watcher == nil {
		return lock.Record{}, errNoWatch
	}
	return do(ctx, s, call{method: methodWait, key: key, old: after}, func(ctx context.Context) (lock.Record, error) {
		return s.watcher.Wait(ctx, key, after)
	})
}

// do performs one call with faults and counts its outcome.
func do[T any](ctx context.Context, s *Store, c call, send func(context.Context) (T, error)) (T, error) {
	f, class := s.faults, classOf(c.method)
	if class == fault.Waits {
		f.waits.Add(1)
	} else {
		f.operations.Add(1)
	}
	answer, err := withFaults(ctx, s, c, send)
	if err != nil && class != fault.Waits && !lock.Definite(err) {
		f.indefinite.Add(1)
		if class == fault.Writes {
			f.indefiniteWrites.Add(1)
		}
	}
	return answer, err
}

func withFaults[T any](ctx context.Context, s *Store, c call, send func(context.Context) (T, error)) (T, error) {
	var none T
	if s.ctx.Err() != nil {
		return none, s.killedError()
	}
	f, isWait := s.faults, c.method == methodWait
	id := f.logSent(ctx, c)
	if f.happens("throttle", f.throttle.Load(), &f.throttled) {
		return none, f.reject(id, errThrottled)
	}
	if f.happens("refuse", f.refuse.Load(), &f.refused) {
		return none, f.reject(id, errDenied)
	}
	if f.happens("lose-request", f.loseRequest.Load(), &f.lostRequests) {
		return none, s.unanswered(ctx, "the request was lost")
	}
	held, err := s.intercept(ctx, id, fault.Sent)
	if err != nil {
		return none, err
	}
	alive, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(s.ctx, func() { cancel(context.Cause(s.ctx)) })
	defer func() {
		stop()
		cancel(nil)
	}()
	if !isWait && f.happens("duplicate-request", f.duplicate.Load(), &f.duplicates) {
		send = twice(s, send)
	}
	send = logged(f, id, send)
	if held != nil && !isWait {
		send = delayed(s, held, send)
	} else if err := s.await(ctx, held); err != nil { // a Wait has no effect without its caller
		return none, err
	}
	answer, err := send(alive)
	if s.ctx.Err() != nil {
		return none, s.killedError()
	}
	if f.happens("lose-reply", f.loseReply.Load(), &f.lostReplies) {
		return none, s.unanswered(ctx, "the reply was lost")
	}
	if isReply(ctx, err) {
		if err := s.passReply(ctx, id); err != nil {
			return none, err
		}
	}
	return answer, err
}

// killedError returns the error of every call of a killed client.
func (s *Store) killedError() error {
	return &noAnswerError{"the client was killed", context.Cause(s.ctx)}
}

// unanswered blocks until ctx or the client ends.
func (s *Store) unanswered(ctx context.Context, what string) error {
	select {
	case <-ctx.Done():
		return &noAnswerError{what, context.Cause(ctx)}
	case <-s.ctx.Done():
		return s.killedError()
	}
}

var errDuplicateTimeout = errors.New("live: the duplicate request timed out")

// twice returns a function that calls send twice concurrently and returns the first reply. The
// duplicate is a request in flight: neither the end of the call nor a crash of the client cancels
// it.
func twice[T any](s *Store, send func(context.Context) (T, error)) func(context.Context) (T, error) {
	type answer struct {
		value T
		err   error
	}
	return func(ctx context.Context) (T, error) {
		s.mu.Lock()
		if s.drained {
			s.mu.Unlock()
			return send(ctx)
		}
		s.duplicates.Add(2)
		s.mu.Unlock()
		answers := make(chan answer, 2)
		run := func(ctx context.Context) {
			value, err := send(ctx)
			answers <- answer{value, err}
		}
		go func() {
			defer s.duplicates.Done()
			run(ctx)
		}()
		go func() {
			defer s.duplicates.Done()
			deadline, ok := ctx.Deadline()
			if !ok {
				deadline = time.Now().Add(duplicateTimeout)
			}
			dupCtx, cancel := context.WithDeadlineCause(context.WithoutCancel(ctx), deadline, errDuplicateTimeout)
			defer cancel()
			defer context.AfterFunc(s.duplicatesCtx, cancel)()
			run(dupCtx)
		}()
		first := <-answers
		return first.value, first.err
	}
}
