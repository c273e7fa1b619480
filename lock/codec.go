package lock

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"
)

// formatVersion is the "v" of every record. It changes only if an older client could do
// harm by ignoring what is new, so a client refuses every other version.
const formatVersion = 2

// wireLease is the lease record as it is stored.
type wireLease struct {
	V               int               `json:"v"`
	Token           uint64            `json:"token"`
	Mode            Mode              `json:"mode,omitempty"`
	Holders         []json.RawMessage `json:"holders,omitempty"`
	Served          uint64            `json:"served,omitempty"`
	Successor       string            `json:"successor,omitempty"`
	SuccessorMillis uint32            `json:"successor_ms,omitempty"`
	Data            []byte            `json:"data,omitempty"`
	Attributes      map[string]string `json:"attributes,omitempty"`
}

type wireEntry struct {
	ID            string `json:"id"`
	Owner         string `json:"owner"`
	TTLMillis     int64  `json:"ttl_ms"`
	Seq           uint64 `json:"beat"`
	RenewedMillis int64  `json:"renewed_ms,omitempty"`
	ExpiresMillis int64  `json:"expires_ms,omitempty"`
}

// wireQueue is the queue record as it is stored. The inbox has the same form, with one ticket.
type wireQueue struct {
	V       int               `json:"v"`
	Tickets []json.RawMessage `json:"tickets"`
	Inbox   Revision          `json:"inbox,omitempty"`
}

type wireTicket struct {
	wireEntry
	Number       uint64 `json:"number"`
	Mode         Mode   `json:"mode"`
	NoticeMillis uint32 `json:"notice_ms"`
	TakeMillis   uint32 `json:"take_ms"`
}

// unknownFields are the fields of a JSON object that this version does not know. Every write
// preserves them.
type unknownFields map[string]json.RawMessage

// marshal returns the struct known and the unknown fields as one JSON object.
func marshal(known any, unknown unknownFields) []byte {
	value, _ := json.Marshal(known) // neither can fail
	if len(unknown) == 0 {
		return value
	}
	rest, _ := json.Marshal(unknown)
	return append(append(value[:len(value)-1], ','), rest[1:]...)
}

// unmarshal decodes a JSON object into the struct known, and returns the fields that it lacks.
func unmarshal[T any](value []byte, known *T) (unknown unknownFields, _ error) {
	strict := json.NewDecoder(bytes.NewReader(value))
	strict.DisallowUnknownFields()
	if strict.Decode(known) == nil && len(bytes.TrimSpace(value[strict.InputOffset():])) == 0 {
		return nil, nil
	}
	if err := cmp.Or(json.Unmarshal(value, known), json.Unmarshal(value, &unknown)); err != nil {
		return nil, err
	}
	for _, field := range reflect.VisibleFields(reflect.TypeFor[T]()) {
		if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); name != "" {
			delete(unknown, name)
		}
	}
	return unknown, nil
}

func millis(d time.Duration) uint32 {
	return uint32(min(d+time.Millisecond-1, time.Hour).Milliseconds())
}

func fromMillis[T int64 | uint32](n T) time.Duration { return time.Duration(n) * time.Millisecond }

// encode returns the record as one line of JSON.
func (s state) encode() []byte {
	w := wireLease{
		V: formatVersion, Token: s.token, Served: s.served, Data: s.data, Attributes: s.attributes,
		Successor: s.successor.owner, SuccessorMillis: millis(s.successor.turn),
	}
	for _, e := range s.holders {
		w.Mode, w.Holders = e.mode, append(w.Holders, marshal(e.wire(), e.unknown))
	}
	return marshal(&w, s.unknown)
}

// decodeState decodes a lease record. It refuses one whose known fields make no sense: a client
// that guesses could take over from a live holder.
func decodeState(value []byte) (state, error) {
	var w wireLease
	unknown, err := unmarshal(value, &w)
	switch {
	case w.V != 0 && w.V != formatVersion: // whatever its other fields are
		return state{}, fmt.Errorf("it has format version %d", w.V)
	case err != nil:
		return state{}, err
	case w.V == 0:
		return state{}, errors.New(`it has no "v"`)
	case len(w.Holders) == 0 && w.Mode != "":
		return state{}, fmt.Errorf("mode %q without holders", w.Mode)
	}
	s := state{
		token: w.Token, served: w.Served, successor: successor{w.Successor, fromMillis(w.SuccessorMillis)},
		content: content{attributes: w.Attributes}, unknown: unknown,
	}
	if len(w.Data) > 0 {
		s.data = w.Data
	}
	for _, raw := range w.Holders {
		var h wireEntry
		unknown, err := unmarshal(raw, &h)
		if err := cmp.Or(err, h.validate(w.Mode)); err != nil {
			return state{}, err
		}
		s.holders = append(s.holders, h.entry(w.Mode, unknown))
	}
	return s, s.validate()
}

// encode returns the record as one line of JSON.
func (q queue) encode() []byte {
	w := wireQueue{V: formatVersion, Inbox: q.inbox}
	for _, t := range q.tickets {
		if t.stored == nil {
			t.stored = marshal(wireTicket{t.wire(), t.number, t.mode, millis(t.notice), millis(t.take)}, t.unknown)
		}
		w.Tickets = append(w.Tickets, t.stored)
	}
	return marshal(&w, q.unknown)
}

// decodeQueue decodes a queue record or an inbox. Those are only advice, so it skips whatever is
// damaged. It fails only for another version, which must not be overwritten. Those of the known
// tickets that have not changed need no decoding.
func decodeQueue(value []byte, known ...ticket) (queue, error) {
	var w wireQueue
	unknown, _ := unmarshal(value, &w)
	if w.V != 0 && w.V != formatVersion {
		return queue{}, fmt.Errorf("it has format version %d: %w", w.V, ErrRefused)
	}
	q := queue{inbox: w.Inbox, unknown: unknown}
	for _, raw := range w.Tickets {
		var t wireTicket
		if i := slices.IndexFunc(known, func(k ticket) bool { return bytes.Equal(k.stored, raw) }); i >= 0 {
			q.tickets = append(q.tickets, known[i])
		} else if unknown, err := unmarshal(raw, &t); err == nil && t.validate(t.Mode) == nil && t.Number <= math.MaxInt64 {
			t.TTLMillis = min(t.TTLMillis, maxWaiterTTL.Milliseconds())
			q.tickets = append(q.tickets, ticket{
				entry: t.entry(t.Mode, unknown), number: t.Number,
				notice: fromMillis(t.NoticeMillis), take: fromMillis(t.TakeMillis), stored: raw,
			})
		}
	}
	return q, nil
}

func (e *entry) wire() wireEntry {
	return wireEntry{e.id, e.owner, e.ttl.Milliseconds(), e.seq, e.renewedMillis, e.expiresMillis}
}

func (w *wireEntry) entry(mode Mode, unknown unknownFields) entry {
	return entry{
		id: w.ID, owner: w.Owner, mode: mode, ttl: fromMillis(w.TTLMillis), seq: w.Seq,
		renewedMillis: w.RenewedMillis, expiresMillis: w.ExpiresMillis, unknown: unknown,
	}
}

// maxExpiresMillis is the end of the year 9999.
const maxExpiresMillis = 253402300799999

func (w *wireEntry) validate(mode Mode) error {
	switch {
	case w.ID == "":
		return errors.New("an entry without an id")
	case mode != Exclusive && mode != Shared:
		return fmt.Errorf("mode %q is neither %q nor %q", mode, Exclusive, Shared)
	case w.TTLMillis <= 0 || w.TTLMillis > maxTTL.Milliseconds():
		return fmt.Errorf("ttl_ms %d is not between 1 and %d", w.TTLMillis, maxTTL.Milliseconds())
	case w.ExpiresMillis < 0 || w.ExpiresMillis > maxExpiresMillis:
		return fmt.Errorf("expires_ms %d is out of range", w.ExpiresMillis)
	}
	return nil
}
