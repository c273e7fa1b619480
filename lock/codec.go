package lock

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"sort"
	"strconv"
	"strings"
	"time"
)

// encode returns the record as one line of JSON, readable by an operator. It does
// not use encoding/json because encoding dominates the cost of a renewal.
func (s *state) encode() []byte {
	b := make([]byte, 0, 160+100*len(s.queue)+len(s.data)*4/3)
	b = append(b, `{"v":`...)
	b = strconv.AppendInt(b, formatVersion, 10)
	b = append(b, `,"token":`...)
	b = strconv.AppendUint(b, s.token, 10)
	if len(s.holders) > 0 {
		b = append(b, `,"mode":"`...)
		b = append(b, s.mode...)
		b = append(b, `","holders":[`...)
		for i, h := range s.holders {
			b = append(appendHolder(b, i, h), '}')
		}
		b = append(b, ']')
	}
	if len(s.queue) > 0 {
		b = append(b, `,"queue":[`...)
		for i, w := range s.queue {
			b = append(appendHolder(b, i, w.holder), `,"ticket":`...)
			b = strconv.AppendUint(b, w.ticket, 10)
			if w.mode == Shared {
				b = append(b, `,"mode":"shared"`...)
			}
			b = append(b, '}')
		}
		b = append(b, ']')
	}
	if len(s.data) > 0 {
		b = append(b, `,"data":"`...)
		b = base64.StdEncoding.AppendEncode(b, s.data)
		b = append(b, '"')
	}
	if len(s.attributes) > 0 {
		b = append(b, `,"attributes":{`...)
		b = appendAttributes(b, s.attributes)
		b = append(b, '}')
	}
	return append(b, '}')
}

// appendHolder appends element i of an array, without the closing brace.
func appendHolder(b []byte, i int, h holder) []byte {
	if i > 0 {
		b = append(b, ',')
	}
	b = append(b, `{"id":`...)
	b = appendString(b, h.id)
	b = append(b, `,"owner":`...)
	b = appendString(b, h.owner)
	b = append(b, `,"ttl_ms":`...)
	b = strconv.AppendInt(b, h.ttl.Milliseconds(), 10)
	b = append(b, `,"beat":`...)
	b = strconv.AppendUint(b, h.seq, 10)
	if h.session != "" {
		b = append(b, `,"session":`...)
		b = appendString(b, h.session)
	}
	return b
}

func appendAttributes(b []byte, attributes map[string]string) []byte {
	keys := make([]string, 0, len(attributes))
	for k := range attributes {
		keys = append(keys, k)
	}
	sort.Strings(keys)
	for i, k := range keys {
		if i > 0 {
			b = append(b, ',')
		}
		b = appendString(b, k)
		b = append(b, ':')
		b = appendString(b, attributes[k])
	}
	return b
}

// appendString appends s as a JSON string. Plain ASCII, the usual case for ids and
// owners, is copied; everything else is left to encoding/json.
func appendString(b []byte, s string) []byte {
	for i := 0; i < len(s); i++ {
		if c := s[i]; c < 0x20 || c >= 0x7f || c == '"' || c == '\\' {
			quoted, _ := json.Marshal(s) // a string always marshals
			return append(b, quoted...)
		}
	}
	b = append(b, '"')
	b = append(b, s...)
	return append(b, '"')
}

// wireRecord is the record as encoding/json reads it.
type wireRecord struct {
	V          int               `json:"v"`
	Token      uint64            `json:"token"`
	Mode       Mode              `json:"mode"`
	Holders    []wireHolder      `json:"holders"`
	Queue      []wireWaiter      `json:"queue"`
	Data       []byte            `json:"data"`
	Attributes map[string]string `json:"attributes"`
}

type wireHolder struct {
	ID    string `json:"id"`
	Owner string `json:"owner"`
	TTLms int64  `json:"ttl_ms"`
	Seq   uint64 `json:"beat"`

	Session string `json:"session"`
}

type wireWaiter struct {
	wireHolder
	Ticket uint64 `json:"ticket"`
	Mode   Mode   `json:"mode"`
}

// decodeState decodes a record. It refuses anything it does not fully understand: a
// client that guesses could take over from a live holder.
func decodeState(value []byte) (*state, error) {
	if s, ok := decodeFast(bytes.TrimRight(value, " ")); ok { // see withHeadroom
		return s, nil
	}
	return decodeSlow(value)
}

func decodeSlow(value []byte) (*state, error) {
	var version struct {
		V *int `json:"v"`
	}
	if err := json.Unmarshal(value, &version); err != nil {
		return nil, fmt.Errorf("not JSON: %w", err)
	}
	if version.V == nil {
		return nil, errors.New(`it has no "v"`)
	}
	if *version.V != formatVersion {
		return nil, fmt.Errorf("it has format version %d", *version.V)
	}
	var w wireRecord
	dec := json.NewDecoder(bytes.NewReader(value))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&w); err != nil {
		return nil, err
	}
	return w.state()
}

func (w *wireRecord) state() (*state, error) {
	s := &state{token: w.Token, mode: w.Mode, attributes: w.Attributes}
	if len(w.Data) > 0 {
		s.data = w.Data
	}
	for _, wire := range w.Holders {
		h, err := wire.holder("holders")
		if err != nil {
			return nil, err
		}
		s.holders = append(s.holders, h)
	}
	for _, wire := range w.Queue {
		h, err := wire.holder("queue")
		if err != nil {
			return nil, err
		}
		if wire.Mode == "" {
			wire.Mode = Exclusive
		}
		s.queue = append(s.queue, waiter{h, wire.Mode, wire.Ticket})
	}
	return s, s.validate()
}

func (w *wireHolder) holder(field string) (holder, error) {
	if w.TTLms <= 0 || w.TTLms > maxTTL.Milliseconds() {
		return holder{}, fmt.Errorf("%s: ttl_ms %d is not between 1 and %d", field, w.TTLms, maxTTL.Milliseconds())
	}
	return holder{w.ID, w.Owner, time.Duration(w.TTLms) * time.Millisecond, w.Seq, w.Session}, nil
}

// decodeFast decodes exactly what encode writes for a lock without attributes, the common
// case, about ten times faster than encoding/json. For anything else it returns false, and
// decodeSlow decides. A fuzz test compares the two.
func decodeFast(value []byte) (*state, bool) {
	r := reader{text: string(value)} // one copy; the holders' strings are substrings of it
	var s *state
	r.literal(`{"v":1,"token":`)
	token := r.uint()
	if r.optional(`,"mode":"`) {
		held := &struct { // one allocation, as there is almost always one holder
			state
			first [1]holder
		}{}
		s = &held.state
		s.holders, s.mode = held.first[:0], Exclusive
		if r.optional(`shared`) {
			s.mode = Shared
		} else {
			r.literal(`exclusive`)
		}
		r.literal(`","holders":[`)
		for more := true; more; more = r.optional(`,`) {
			s.holders = append(s.holders, holder{})
			r.holder(&s.holders[len(s.holders)-1])
			r.literal(`}`)
		}
		r.literal(`]`)
	} else {
		s = &state{}
	}
	s.token = token
	if r.optional(`,"queue":[`) {
		r.queue(s)
	}
	if r.optional(`,"data":"`) {
		s.data = r.base64()
	}
	r.literal(`}`)
	if r.failed || r.at != len(r.text) || s.validate() != nil {
		return nil, false
	}
	return s, true
}

// reader consumes a record from the left. A failure is sticky.
type reader struct {
	text   string
	at     int // an offset is cheaper to update than a string, which has a pointer
	failed bool
}

func (r *reader) literal(want string) {
	if !r.optional(want) {
		r.failed = true
	}
}

// optional consumes want if it comes next.
func (r *reader) optional(want string) bool {
	if r.failed || !strings.HasPrefix(r.text[r.at:], want) {
		return false
	}
	r.at += len(want)
	return true
}

// queue consumes the queue up to its closing bracket.
func (r *reader) queue(s *state) {
	s.queue = make([]waiter, 0, strings.Count(r.text[r.at:], "{")) // an upper bound
	for more := true; more; more = r.optional(`,`) {
		s.queue = append(s.queue, waiter{mode: Exclusive})
		w := &s.queue[len(s.queue)-1]
		r.holder(&w.holder)
		r.literal(`,"ticket":`)
		w.ticket = r.uint()
		if r.optional(`,"mode":"shared"`) {
			w.mode = Shared
		}
		r.literal(`}`)
	}
	r.literal(`]`)
}

// holder consumes a holder up to its closing brace.
func (r *reader) holder(h *holder) {
	r.literal(`{"id":"`)
	h.id = r.string()
	r.literal(`,"owner":"`)
	h.owner = r.string()
	r.literal(`,"ttl_ms":`)
	ms := r.uint()
	r.literal(`,"beat":`)
	h.seq = r.uint()
	if r.optional(`,"session":"`) {
		if h.session = r.string(); h.session == "" {
			r.failed = true
		}
	}
	if ms == 0 || ms > uint64(maxTTL.Milliseconds()) {
		r.failed = true
	}
	h.ttl = time.Duration(ms) * time.Millisecond
}

// uint consumes a decimal number without leading zeros.
func (r *reader) uint() uint64 {
	rest, n, v := r.text[r.at:], 0, uint64(0)
	for n < len(rest) && '0' <= rest[n] && rest[n] <= '9' {
		v = v*10 + uint64(rest[n]-'0')
		n++
	}
	if n == 0 || n > 1 && rest[0] == '0' {
		r.failed = true
	}
	if n > 19 { // v may have overflowed
		var err error
		v, err = strconv.ParseUint(rest[:n], 10, 64)
		r.failed = r.failed || err != nil
	}
	r.at += n
	return v
}

// base64 consumes data that is not empty, after its opening quote.
func (r *reader) base64() []byte {
	data, err := base64.StdEncoding.DecodeString(r.string())
	r.failed = r.failed || err != nil || len(data) == 0
	return data
}

// string consumes a string of plain ASCII after its opening quote.
func (r *reader) string() string {
	rest := r.text[r.at:]
	for i := range len(rest) {
		switch c := rest[i]; {
		case c == '"':
			r.at += i + 1
			return rest[:i]
		case c < 0x20 || c >= 0x7f || c == '\\':
			r.failed = true
			return ""
		}
	}
	r.failed = true
	return ""
}
