package live

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/lock"
)

// methodWait is the method of a store that waits for a change.
const methodWait = "Wait"

var errReset = errors.New("live: the connection was reset")

// call is a call of a Store's method.
type call struct {
	method string
	key    string
	old    lock.Revision
	value  []byte
}

// logSent logs a call as a request. It returns 0 if calls are not logged, or if this one sends nothing
// because its context has ended.
func (f *StoreFaults) logSent(ctx context.Context, c call) wire.ID {
	if f.log == nil || ctx.Err() != nil {
		return 0
	}
	return f.log.Sent(wire.StoreCall(f.client, c.method, c.key, string(c.old), c.value))
}

// logged returns a function like send that logs the delivery of a request and its reply.
func logged[T any](f *StoreFaults, id wire.ID, send func(context.Context) (T, error)) func(context.Context) (T, error) {
	if id == 0 {
		return send
	}
	return func(ctx context.Context) (T, error) {
		f.log.Delivered(id)
		answer, err := send(ctx)
		if isReply(ctx, err) {
			f.log.Replied(id, replyText(answer, err))
		}
		return answer, err
	}
}

// isReply reports whether the result err of a call is the store's reply, rather than the lack of one.
func isReply(ctx context.Context, err error) bool {
	showsRecord := err == nil || errors.Is(err, lock.ErrConflict) || errors.Is(err, lock.ErrNotFound)
	return showsRecord || lock.Definite(err) && ctx.Err() == nil
}

// replyText describes a reply. It leaves out the text of errors, which may contain credentials.
func replyText(answer any, err error) string {
	switch {
	case errors.Is(err, lock.ErrNotFound):
		return "not found"
	case errors.Is(err, lock.ErrConflict):
		return "conflict"
	case errors.Is(err, lock.ErrUnavailable):
		return "unavailable"
	case err != nil:
		return "refused"
	}
	if records, ok := answer.(map[string]lock.Record); ok {
		return wire.ScanReply(slices.Collect(maps.Keys(records)))
	}
	record, _ := answer.(lock.Record)
	if revision, ok := answer.(lock.Revision); ok {
		record.Revision = revision
	}
	return wire.StoreReply(string(record.Revision), record.Value)
}

// do performs one call with faults and counts its outcome.
func do[T any](ctx context.Context, s *Store, c call, send func(context.Context) (T, error)) (T, error) {
	answer, err := withFaults(ctx, s, c, send)
	if c.method != methodWait {
		s.faults.operations.Add(1)
		if err != nil && !lock.Definite(err) {
			s.faults.indefinite.Add(1)
		}
	}
	return answer, err
}

func withFaults[T any](ctx context.Context, s *Store, c call, send func(context.Context) (T, error)) (none T, _ error) {
	if s.ctx.Err() != nil {
		return none, s.killedError()
	}
	alive, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(s.ctx, func() { cancel(context.Cause(s.ctx)) })()
	answer, err := roundTrip(alive, s, c, send)
	if s.ctx.Err() != nil {
		return none, s.killedError()
	}
	return answer, err
}

// killedError returns the error of every call of a killed client.
func (s *Store) killedError() error {
	return &noAnswerError{"the client was killed", context.Cause(s.ctx)}
}

// roundTrip takes a request and its reply through the faults that wait for them.
func roundTrip[T any](ctx context.Context, s *Store, c call, send func(context.Context) (T, error)) (none T, _ error) {
	id := s.faults.logSent(ctx, c)
	send = logged(s.faults, id, send)
	held, copies, err := s.faults.intercept(ctx, id, Requests)
	switch {
	case err != nil:
	case c.method == methodWait: // it has no effect without its caller
		err = awaitEnd(ctx, held)
	case held != nil || copies > 1:
		send = detached(s, held, copies, send)
	}
	if err != nil {
		return none, err
	}
	answer, result := send(ctx)
	if id == 0 || !isReply(ctx, result) || s.ctx.Err() != nil {
		return answer, result
	}
	held, _, err = s.faults.intercept(ctx, id, Replies)
	if err == nil {
		err = awaitEnd(ctx, held)
	}
	if err != nil {
		return none, err
	}
	s.faults.log.Answered(id)
	return answer, result
}

// intercept fires the faults that wait for a request or its reply. It returns the error with which the call ends,
// or else the faults that hold the message, and how often it arrives.
func (f *StoreFaults) intercept(ctx context.Context, id wire.ID, dir Direction) (held []*injection, copies int, err error) {
	if f.partitions.Load() > 0 {
		return nil, 0, unanswered(ctx, dir)
	}
	copies = 1
	for _, in := range f.reach(id, dir, false, func(*injection) bool { return true }) {
		if in.holds {
			held = append(held, in)
		}
		switch in.fate {
		case repeated:
			copies++
		case answered:
			f.log.Replied(id, replyText(nil, in.storeErr))
			f.log.Answered(id)
			return nil, 0, in.storeErr
		case reset:
			return nil, 0, errReset
		case lost, cutOff, muted:
			return nil, 0, unanswered(ctx, dir)
		}
	}
	return held, copies, nil
}

// unanswered blocks until ctx ends, and returns the error of a call that lost a message.
func unanswered(ctx context.Context, dir Direction) error {
	<-ctx.Done()
	return &noAnswerError{[...]string{"the request was lost", "the reply was lost"}[dir], context.Cause(ctx)}
}

// awaitEnd waits until the faults that hold a message have ended. It returns an error if ctx ends first.
func awaitEnd(ctx context.Context, held []*injection) error {
	for _, in := range held {
		select {
		case <-in.ended:
		case <-ctx.Done():
			return &noAnswerError{"the message was delayed", context.Cause(ctx)}
		}
	}
	return nil
}

// detached returns a function that sends copies of a request when the faults that hold it have ended. That returns
// the first reply, as an SDK that retries does, so a write can conflict with itself.
func detached[T any](s *Store, held []*injection, copies int, send func(context.Context) (T, error)) func(context.Context) (T, error) {
	type reply struct {
		answer T
		err    error
	}
	return func(ctx context.Context) (none T, _ error) {
		replies := make(chan reply, copies)
		for range copies {
			s.sendLater(ctx, held, func(ctx context.Context) {
				answer, err := send(ctx)
				replies <- reply{answer, err}
			})
		}
		select {
		case first := <-replies:
			return first.answer, first.err
		case <-ctx.Done():
			return none, &noAnswerError{"the request is still on its way", context.Cause(ctx)}
		}
	}
}

// sendLater starts the goroutine of a detached request, for which Drain waits.
func (s *Store) sendLater(ctx context.Context, held []*injection, send func(context.Context)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.drained {
		return
	}
	s.delayed++
	s.detached.Go(func() {
		defer s.delayedDone()
		if awaitEnd(s.detachedCtx, held) != nil {
			return
		}
		deadline, ok := ctx.Deadline()
		if !ok || held != nil {
			deadline = time.Now().Add(detachedTimeout)
		}
		ctx, cancel := context.WithDeadline(context.WithoutCancel(ctx), deadline)
		defer cancel()
		defer context.AfterFunc(s.detachedCtx, cancel)()
		send(ctx)
	})
}

func (s *Store) delayedDone() {
	s.mu.Lock()
	var after func()
	s.delayed--
	if s.delayed == 0 {
		after, s.afterDelayed = s.afterDelayed, nil
	}
	s.mu.Unlock()
	if after != nil {
		after()
	}
}
