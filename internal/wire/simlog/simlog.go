// Package simlog records the store calls of a simulation in a wire.Log, in the same words as the
// requests of a real run. Pass the result of [To] to sim.World.LogRequests.
package simlog

import (
	"errors"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/sim"
)

// To returns a sim.RequestLog that writes to log.
func To(log *wire.Log) sim.RequestLog { return adapter{log} }

// adapter implements sim.RequestLog.
type adapter struct{ log *wire.Log }

func (a adapter) Sent(client int, method, key string, old lock.Revision, value []byte) int {
	return int(a.log.Sent(wire.StoreCall(client, method, key, string(old), value)))
}

func (a adapter) Hit(id int, effect fault.Effect) { a.log.Hit(wire.ID(id), effect) }

func (a adapter) Delivered(id int) { a.log.Delivered(wire.ID(id)) }

func (a adapter) Replied(id int, record lock.Record, keys []string, err error) {
	a.log.Replied(wire.ID(id), replyText(record, keys, err))
}

func (a adapter) Answered(id int) { a.log.Answered(wire.ID(id)) }

// replyText describes the reply to a store call. keys is nil unless the call is a Scan.
func replyText(record lock.Record, keys []string, err error) string {
	switch {
	case errors.Is(err, lock.ErrNotFound):
		return "not found"
	case errors.Is(err, lock.ErrConflict):
		return "conflict"
	case errors.Is(err, lock.ErrUnavailable):
		return "unavailable"
	case errors.Is(err, lock.ErrRefused):
		return "refused"
	case err != nil:
		return "connection reset"
	case keys != nil:
		return wire.ScanReply(keys)
	}
	return wire.StoreReply(string(record.Revision), record.Value)
}

// OutlineTo is like [To], but the text of a request is only its key, and replies have no text.
func OutlineTo(log *wire.Log) sim.RequestLog { return outline{adapter{log}} }

// outline implements sim.RequestLog.
type outline struct{ adapter }

func (o outline) Sent(client int, method, key string, _ lock.Revision, _ []byte) int {
	return int(o.log.Sent(wire.Request{Client: client, Op: method, Text: key}))
}

func (outline) Replied(int, lock.Record, []string, error) {}
