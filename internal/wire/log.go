// Package wire splits the traffic between a client and a server into requests and replies, and logs
// them. Both worlds use it to show requests in reports, and to find the request at which a fault
// fires. Begin with [Request] and [Log], and then read [Conn], which passes the bytes of a
// connection to the decoder of its protocol.
package wire

import (
	"cmp"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/fault"
)

// Request is one request of a client, with its reply. Times are true times; 0 means that it did not
// happen. Logins are left out, but Text and Reply may have whole secrets of the process, since probes match and
// compare them. A request must be redacted before it is shown; see [Request.Redact].
type Request struct {
	Client int `json:"client"`
	// Server is the index of the server, if there are several.
	Server int `json:"server,omitempty"`
	// Connection numbers the connections of a log from 1. It is 0 for a call of a store.
	Connection int64 `json:"connection,omitempty"`
	// Op names the operation, such as "SETNX", "UPDATE" or "PutItem". It does not depend on keys,
	// values or ids, so it identifies the same request in another run. For an unknown protocol it is
	// "write", so such a request is known only by its position.
	Op string `json:"op"`
	// Class is fault.Reads, fault.Writes or fault.Waits. It is empty for a request that only prepares others, and
	// for one of an unknown protocol.
	Class fault.Class `json:"-"`
	// Text is the request on one line, and Reply its reply.
	Text  string `json:"text"`
	Reply string `json:"reply,omitempty"`
	// Gloss and ReplyGloss, if set, take the place of Text and Reply in a story. They say what those leave out or cut
	// off, such as the operations of a transaction. Only a user's patterns are matched against them.
	Gloss      string `json:"gloss,omitempty"`
	ReplyGloss string `json:"reply_gloss,omitempty"`
	// Lease is how long the request asks the server to keep what it writes, such as a key or a session, or 0.
	Lease time.Duration `json:"lease_ns,omitempty"`
	// Takes is the lock of the store's own that the request asks for, and Releases the one that it gives up.
	Takes    Hold `json:"-"`
	Releases Hold `json:"-"`
	// Deletes is set if all that the request writes is a deletion. For a Kubernetes Lease, so is a write without a holder.
	Deletes *Deletion `json:"-"`
	// Opaque reports that the protocol is unknown or encrypted.
	Opaque bool `json:"opaque,omitempty"`
	// Unreadable says why the request or its reply could not be read, as in "is encrypted with TLS". The words
	// describe its connection.
	Unreadable string `json:"unreadable,omitempty"`
	// File reports that the request is a system call on a file, and Infallible that not even a broken disk keeps
	// it from taking effect.
	File       bool `json:"-"`
	Infallible bool `json:"-"`
	// Conflicts reports that the request can get its protocol's error for contention; see [Conn.Conflict].
	Conflicts bool `json:"-"`
	// Background reports that the request only sets up or maintains its connection: a handshake, a
	// login or a ping. A fault never counts it.
	Background bool `json:"background,omitempty"`
	// Pushed reports that the client sent nothing. The entry stands for a message that the server delivered
	// by itself, which is its Reply.
	Pushed bool `json:"pushed,omitempty"`
	// Sent is when the request left the client, Delivered when it was passed to the server, and
	// Answered when its reply was passed to the client.
	Sent      time.Duration `json:"sent_ns"`
	Delivered time.Duration `json:"delivered_ns,omitempty"`
	Answered  time.Duration `json:"answered_ns,omitempty"`
	// Replied is when the server sent the reply. Unlike Answered, it includes no delay on the way back.
	Replied time.Duration `json:"-"`
	// Fault is the fault that fired at this request, if any.
	Fault fault.Effect `json:"fault,omitempty"`
	// Declined is a fault that was aimed at this request, but that the protocol does not allow there.
	Declined fault.Effect `json:"-"`
	// Settled is set by [Request.Settle].
	Settled *Settlement `json:"-"`

	// refusal, if set, matches the replies other than errors by which the server turns the request down. If ambiguous
	// is set, a request that was applied can get them too.
	refusal   *regexp.Regexp
	ambiguous bool
	// result takes the place of Reply if the outcome shows elsewhere, as in the reply to a commit.
	result string
	// script is set if the request runs a script of the reference lock.
	script storeScript
	commitState
	// committed is when the request took effect, if that was after its delivery.
	committed time.Duration
}

// ID identifies a request in a Log. The zero ID is no request.
type ID int

// kept is how many requests a Log keeps at least from each end of a run: about 15 MB, or a minute of
// busy polling. The first violation is usually near the beginning, and a probe is at the end.
const kept = 1 << 16

// Log collects the requests of a run. In a very long one it forgets those in the middle. It is safe for
// concurrent use.
type Log struct {
	now     func() time.Duration
	changed func()
	// conns counts the connections.
	conns    atomic.Int64
	sessions mongoSessions

	mu       sync.Mutex
	requests []Request
	dropped  int // how many were removed after the first kept
}

// NewLog returns a log that reads the true time from now. If changed is not nil, it is called after
// each change, and must not block.
func NewLog(now func() time.Duration, changed func()) *Log {
	return &Log{now: now, changed: changed, sessions: mongoSessions{open: map[string]*mongoTransaction{}}}
}

// Sent adds a request that leaves its client now.
func (l *Log) Sent(r Request) ID {
	l.mu.Lock()
	r.Sent = l.now()
	if len(l.requests) == 3*kept {
		l.requests, l.dropped = slices.Delete(l.requests, kept, 2*kept), l.dropped+kept
	}
	if n := len(l.requests); n == cap(l.requests) { // append alone would copy each request about five times
		l.requests = slices.Grow(l.requests, min(n, 3*kept-n))
	}
	l.requests = append(l.requests, r)
	id := ID(l.dropped + len(l.requests))
	l.mu.Unlock()
	l.notify()
	return id
}

// Delivered records that a request is passed to the server now.
func (l *Log) Delivered(id ID) { l.update(id, func(r *Request) { r.Delivered = l.now() }) }

// Replied records the server's reply, which the client may never get.
func (l *Log) Replied(id ID, reply string) {
	l.update(id, func(r *Request) {
		r.Reply = reply
		r.Replied = l.now()
	})
}

// Answered records that the reply is passed to the client now.
func (l *Log) Answered(id ID) { l.update(id, func(r *Request) { r.Answered = l.now() }) }

// Hit records that a fault fired at a request.
func (l *Log) Hit(id ID, k fault.Effect) { l.update(id, func(r *Request) { r.Fault = k }) }

// Decline records that a fault could not fire at a request; see Request.Declined.
func (l *Log) Decline(id ID, k fault.Effect) { l.update(id, func(r *Request) { r.Declined = k }) }

func (l *Log) update(id ID, f func(*Request)) {
	if id <= 0 {
		return
	}
	l.mu.Lock()
	f(l.find(id))
	l.mu.Unlock()
	l.notify()
}

func (l *Log) find(id ID) *Request {
	switch i := int(id) - 1; {
	case i < kept:
		return &l.requests[i]
	case i-l.dropped >= kept:
		return &l.requests[i-l.dropped]
	}
	return new(Request)
}

func (l *Log) notify() {
	if l.changed != nil {
		l.changed()
	}
}

// Get returns the request with the given ID, which must not be 0. It is zero if the log has forgotten it.
func (l *Log) Get(id ID) Request {
	l.mu.Lock()
	defer l.mu.Unlock()
	return *l.find(id)
}

// Last returns the ID of the latest request, or 0 if there is none. IDs are consecutive.
func (l *Log) Last() ID {
	l.mu.Lock()
	defer l.mu.Unlock()
	return ID(l.dropped + len(l.requests))
}

// Forgot reports whether the log may have forgotten a request that was sent at or after a true time.
func (l *Log) Forgot(at time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.dropped > 0 && l.requests[kept].Sent >= at
}

// Since returns the requests that were sent at or after a true time, in the order of sending.
func (l *Log) Since(at time.Duration) []Request {
	l.mu.Lock()
	defer l.mu.Unlock()
	i, _ := slices.BinarySearchFunc(l.requests, at, func(r Request, at time.Duration) int { return cmp.Compare(r.Sent, at) })
	return slices.Clone(l.requests[i:])
}
