package live

import (
	"context"
	"errors"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/wire"
)

// The methods of a store that do not write.
const (
	methodGet  = "Get"
	methodWait = "Wait"
)

var errReset = errors.New("live: the connection was reset")

// call is a call of a Store's method.
type call struct {
	method string
	key    string
	old    lock.Revision
	value  []byte
}

// classOf returns the class of a store's method.
func classOf(method string) fault.Ops {
	switch method {
	case methodGet:
		return fault.Reads
	case methodWait:
		return fault.Waits
	}
	return fault.Writes
}

// logSent logs a call as a request. It returns 0 if calls are not logged, or if this one sends nothing
// because its context has ended.
func (f *StoreFaults) logSent(ctx context.Context, c call) wire.ID {
	if f.log == nil || ctx.Err() != nil {
		return 0
	}
	return f.log.Sent(wire.StoreCall(f.client, c.method, c.key, string(c.old), c.value))
}

// reject logs that a request is answered with err in place of the store, and returns err.
func (f *StoreFaults) reject(id wire.ID, err error) error {
	if id != 0 {
		f.log.Replied(id, replyText(nil, err))
		f.log.Answered(id)
	}
	return err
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
	return err == nil || errors.Is(err, lock.ErrConflict) || errors.Is(err, lock.ErrNotFound) || lock.Definite(err) && ctx.Err() == nil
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
	record, _ := answer.(lock.Record)
	if revision, ok := answer.(lock.Revision); ok {
		record.Revision = revision
	}
	return wire.StoreReply(string(record.Revision), record.Value)
}

// setPartition starts or ends a partition between the client and the store. Partitions nest.
func (f *StoreFaults) setPartition(ends bool) {
	if ends {
		f.partitions.Add(-1)
	} else {
		f.partitions.Add(1)
	}
}

// intercept fires the targeted faults that wait for a request (at Sent) or its reply (at Applied). It
// returns the error with which the call ends, or else the faults that hold the message.
func (s *Store) intercept(ctx context.Context, id wire.ID, at fault.Moment) (held []*trigger, err error) {
	f, lost := s.faults, "the request was lost"
	if at == fault.Applied {
		lost = "the reply was lost"
	}
	if f.partitions.Load() > 0 {
		return nil, s.unanswered(ctx, lost)
	}
	for _, t := range f.triggers.reach(id, at, func(fault.Kind) bool { return true }) {
		switch t.fault.Kind {
		case fault.TargetedDelay, fault.TargetedPause:
			held = append(held, t)
		case fault.TargetedReject:
			return nil, f.reject(id, errThrottled)
		case fault.TargetedReset:
			return nil, errReset
		default:
			if t.fault.Kind != fault.TargetedPartition || t.cutsOff() {
				return nil, s.unanswered(ctx, lost)
			}
		}
	}
	return held, nil
}

// passReply lets the reply to a request pass the targeted faults. It returns an error if the caller
// does not get it.
func (s *Store) passReply(ctx context.Context, id wire.ID) error {
	if id == 0 {
		return nil
	}
	held, err := s.intercept(ctx, id, fault.Applied)
	if err == nil {
		err = s.await(ctx, held)
	}
	if err == nil {
		s.faults.log.Answered(id)
	}
	return err
}

// await waits until the faults that hold a message have ended. It returns an error if ctx or the
// client ends first.
func (s *Store) await(ctx context.Context, held []*trigger) error {
	for _, t := range held {
		select {
		case <-t.ended:
		case <-ctx.Done():
			return &noAnswerError{"the message was delayed", context.Cause(ctx)}
		case <-s.ctx.Done():
			return s.killedError()
		}
	}
	return nil
}

// delayed returns a function that calls send when the faults that hold the request have ended. The
// request is in flight: neither the end of the call nor a crash of the client cancels it.
func delayed[T any](s *Store, held []*trigger, send func(context.Context) (T, error)) func(context.Context) (T, error) {
	return func(ctx context.Context) (T, error) {
		var none, answer T
		var err error
		answered := make(chan struct{})
		s.sendLater(ctx, held, func(ctx context.Context) {
			answer, err = send(ctx)
			close(answered)
		})
		select {
		case <-answered:
			return answer, err
		case <-ctx.Done():
			return none, &noAnswerError{"the request was delayed", context.Cause(ctx)}
		}
	}
}

// sendLater starts the goroutine of a delayed request, for which Drain waits.
func (s *Store) sendLater(ctx context.Context, held []*trigger, send func(context.Context)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.drained {
		return
	}
	s.delayed++
	s.duplicates.Go(func() {
		defer s.delayedDone()
		for _, t := range held {
			select {
			case <-t.ended:
			case <-s.duplicatesCtx.Done():
				return
			}
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), duplicateTimeout)
		defer cancel()
		defer context.AfterFunc(s.duplicatesCtx, cancel)()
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
