package guest

import (
	"context"
	"errors"
	"time"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/protocol"
)

// held is a lease of the client.
type held struct {
	subjects.Lease
	id int64
	// kept is the latest time at which it was not lost. Guarded by server.mu.
	kept time.Duration
}

// acquire answers an Acquire.
func (s *server) acquire(ctx context.Context, r protocol.Request) {
	defer s.forget(r.ID)
	select {
	case <-s.opened:
	case <-ctx.Done():
		s.say(protocol.Response{Type: protocol.Error, ID: r.ID, Message: s.notOpened(), Definite: true})
		return
	}
	lease, err := s.locker.Acquire(ctx, r.Lock, subjects.Options{
		Try: r.Try, Shared: r.Shared, NoRenewal: r.NoRenewal, WaitLimit: time.Duration(r.WaitLimit),
	})
	if err != nil {
		s.say(failed(r.ID, err))
		return
	}
	h := &held{Lease: lease, id: r.ID}
	s.mu.Lock()
	s.leases[r.ID] = h
	s.mu.Unlock()
	a := s.state(h)
	a.ID, a.Token = r.ID, lease.Token()
	if a.Type == protocol.Lost { // it was granted all the same
		a.Type, a.Valid, a.Since = protocol.OK, new(int64), 0
	}
	s.say(a)
	go s.watch(h)
}

// forget ends an acquire.
func (s *server) forget(id int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls[id]()
	delete(s.calls, id)
}

// watch reports the loss of a lease. It ends with the lease.
func (s *server) watch(h *held) {
	<-h.Lost().Done()
	if a := s.state(h); a.Type == protocol.Lost {
		a.Lease = h.id
		s.say(a)
	}
}

// state says how a lease stands.
func (s *server) state(h *held) protocol.Response {
	at := s.clock.True()
	lost := h.Lost()
	if lost.Err() != nil && !errors.Is(context.Cause(lost), lock.ErrReleased) {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.dated(protocol.Response{Type: protocol.Lost, Since: int64(h.kept)}, s.clock.True())
	}
	s.mu.Lock()
	h.kept = max(h.kept, at)
	s.mu.Unlock()
	a := protocol.Response{Type: protocol.OK}
	if until, bounded := h.ValidUntil(); bounded {
		left := int64(until - s.clock.At(at))
		if end, ok := s.clock.TrueAt(until); ok {
			left = int64(end - at)
		}
		a.Valid = &left
	}
	return s.dated(a, at)
}

// dated adds the time to an answer if the harness reads the same clock.
func (s *server) dated(a protocol.Response, at time.Duration) protocol.Response {
	if _, shared := protocol.Monotonic(); shared {
		a.At = int64(at)
	} else {
		a.Since = 0
	}
	return a
}

// failed answers a request with an error.
func failed(id int64, err error) protocol.Response {
	a := protocol.Response{
		Type: protocol.Error, ID: id, Message: err.Error(), Definite: lock.Definite(err),
		Refused: errors.Is(err, lock.ErrRefused), WaitLimit: errors.Is(err, lock.ErrWaitLimit),
	}
	var by *lock.HeldError
	switch {
	case errors.As(err, &by):
		a.Holder, a.Token, a.FreeIn = by.Owner, by.Token, max(0, int64(by.FreeIn))
		fallthrough
	case errors.Is(err, lock.ErrHeld):
		a.Type, a.Message = protocol.Held, ""
	case errors.Is(err, lock.ErrLost):
		a.Type = protocol.Lost
	}
	return a
}

// lease returns a lease by its ID, or nil if it was released.
func (s *server) lease(id int64) *held {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.leases[id]
}

func (s *server) check(r protocol.Request) protocol.Response {
	h := s.lease(r.Lease)
	if h == nil {
		return s.dated(protocol.Response{Type: protocol.Lost, ID: r.ID}, s.clock.True())
	}
	a := s.state(h)
	a.ID = r.ID
	return a
}

func (s *server) renew(r protocol.Request) protocol.Response {
	h := s.lease(r.Lease)
	if h == nil {
		return s.dated(protocol.Response{Type: protocol.Lost, ID: r.ID}, s.clock.True())
	}
	renewer, ok := h.Lease.(subjects.Renewer)
	if !ok {
		return protocol.Response{Type: protocol.Error, ID: r.ID, Message: "this lock has no explicit renewal", Definite: true}
	}
	if err := renewer.Renew(context.Background()); err != nil {
		return failed(r.ID, err)
	}
	return s.check(r)
}

func (s *server) release(r protocol.Request) protocol.Response {
	h := s.lease(r.Lease)
	if h == nil {
		return s.dated(protocol.Response{Type: protocol.Lost, ID: r.ID}, s.clock.True())
	}
	err := h.Release(context.Background())
	s.mu.Lock()
	delete(s.leases, r.Lease)
	s.mu.Unlock()
	if err != nil {
		return failed(r.ID, err)
	}
	return protocol.Response{Type: protocol.OK, ID: r.ID}
}

// close closes the lock, or releases its leases if it has no Close.
func (s *server) close(r protocol.Request) protocol.Response {
	s.mu.Lock()
	var leases []*held
	for _, h := range s.leases {
		leases = append(leases, h)
	}
	for _, cancel := range s.calls {
		cancel()
	}
	s.mu.Unlock()
	select {
	case <-s.opened:
	default:
		return protocol.Response{Type: protocol.OK, ID: r.ID}
	}
	var err error
	if closer, ok := s.locker.(subjects.Closer); ok {
		err = closer.Close(context.Background())
	} else {
		for _, h := range leases {
			err = errors.Join(err, h.Release(context.Background()))
		}
	}
	if err != nil {
		return failed(r.ID, err)
	}
	return protocol.Response{Type: protocol.OK, ID: r.ID}
}

// observer reports renewals to the harness.
type observer struct{ s *server }

// named returns the ID of a lease, or 0 if its acquire has not returned.
func (s *server) named(l subjects.Lease) (h *held) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, h := range s.leases {
		if h.Lease == l {
			return h
		}
	}
	return nil
}

// RenewInvoked implements subjects.Observer.
func (o observer) RenewInvoked(l subjects.Lease) {
	if h := o.s.named(l); h != nil {
		o.s.say(o.s.dated(protocol.Response{Type: protocol.Renewing, Lease: h.id}, o.s.clock.True()))
	}
}

// RenewReturned implements subjects.Observer.
func (o observer) RenewReturned(l subjects.Lease, err error, lost bool) {
	h := o.s.named(l)
	if h == nil {
		return
	}
	a := o.s.state(h)
	if err != nil || a.Type == protocol.Lost {
		a = o.s.dated(protocol.Response{Message: "the lease was lost", Definite: lost}, o.s.clock.True())
	}
	if err != nil {
		a.Message = err.Error()
	}
	a.Type, a.Lease = protocol.Renewed, h.id
	o.s.say(a)
}
