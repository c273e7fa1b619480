package lock

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// encode returns the record as one line of JSON. It does not use encoding/json, which
// would dominate the cost of a renewal.
func (s state) encode() []byte {
	b := make([]byte, 0, 64+112*len(s.entries)+len(s.data)*4/3)
	b = append(b, `{"v":`...)
	b = strconv.AppendInt(b, formatVersion, 10)
	b = append(b, `,"token":`...)
	b = strconv.AppendUint(b, s.token, 10)
	if s.held > 0 {
		b = append(b, `,"mode":"`...)
		b = append(b, s.entries[0].mode...)
		b = appendEntries(append(b, `","holders":`...), s.holders(), false)
	}
	if s.held < len(s.entries) {
		b = appendEntries(append(b, `,"queue":`...), s.queue(), true)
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

// appendEntries appends a JSON array, which must not be empty. Only waiters have a mode.
func appendEntries(b []byte, entries []entry, waiters bool) []byte {
	separator := byte('[')
	for i := range entries {
		e := &entries[i]
		b = appendString(append(append(b, separator), `{"id":`...), e.id)
		b = appendString(append(b, `,"owner":`...), e.owner)
		b = strconv.AppendInt(append(b, `,"ttl_ms":`...), e.ttl.Milliseconds(), 10)
		b = strconv.AppendUint(append(b, `,"beat":`...), e.seq, 10)
		if e.expiresMillis != 0 {
			b = strconv.AppendInt(append(b, `,"expires_ms":`...), e.expiresMillis, 10)
		}
		if waiters && e.mode == Shared {
			b = append(b, `,"mode":"shared"`...)
		}
		b, separator = append(b, '}'), ','
	}
	return append(b, ']')
}

func appendAttributes(b []byte, attributes map[string]string) []byte {
	for i, k := range slices.Sorted(maps.Keys(attributes)) {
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
	ID            string `json:"id"`
	Owner         string `json:"owner"`
	TTLMillis     int64  `json:"ttl_ms"`
	Seq           uint64 `json:"beat"`
	ExpiresMillis int64  `json:"expires_ms"`
}

type wireWaiter struct {
	wireHolder
	Mode Mode `json:"mode"`
}

// maxExpiresMillis is the end of the year 9999.
const maxExpiresMillis = 253402300799999

// decodeState decodes a record. It refuses anything it does not fully understand: a
// client that guesses could take over from a live holder.
func decodeState(value []byte) (state, error) {
	if s, ok := decodeFast(bytes.TrimRight(value, " ")); ok { // see encodeWithHeadroom
		return s, nil
	}
	return decodeSlow(value)
}

func decodeSlow(value []byte) (state, error) {
	var version struct {
		V *int `json:"v"`
	}
	switch err := json.Unmarshal(value, &version); {
	case err != nil:
		return state{}, fmt.Errorf("not JSON: %w", err)
	case version.V == nil:
		return state{}, errors.New(`it has no "v"`)
	case *version.V != formatVersion:
		return state{}, fmt.Errorf("it has format version %d", *version.V)
	}
	var w wireRecord
	dec := json.NewDecoder(bytes.NewReader(value))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&w); err != nil {
		return state{}, err
	}
	if len(w.Holders) == 0 && w.Mode != "" {
		return state{}, fmt.Errorf("mode %q without holders", w.Mode)
	}
	s := state{token: w.Token, held: len(w.Holders), content: content{attributes: w.Attributes}}
	if len(w.Data) > 0 {
		s.data = w.Data
	}
	var err error
	add := func(h wireHolder, mode Mode) {
		e, invalid := h.entry(mode)
		s.entries, err = append(s.entries, e), cmp.Or(err, invalid)
	}
	for _, h := range w.Holders {
		add(h, w.Mode)
	}
	for _, waiter := range w.Queue {
		add(waiter.wireHolder, cmp.Or(waiter.Mode, Exclusive))
	}
	return s, cmp.Or(err, s.validate())
}

func (w *wireHolder) entry(mode Mode) (entry, error) {
	switch {
	case w.TTLMillis <= 0 || w.TTLMillis > maxTTL.Milliseconds():
		return entry{}, fmt.Errorf("ttl_ms %d is not between 1 and %d", w.TTLMillis, maxTTL.Milliseconds())
	case w.ExpiresMillis < 0 || w.ExpiresMillis > maxExpiresMillis:
		return entry{}, fmt.Errorf("expires_ms %d is out of range", w.ExpiresMillis)
	}
	ttl := time.Duration(w.TTLMillis) * time.Millisecond
	return entry{id: w.ID, owner: w.Owner, mode: mode, ttl: ttl, seq: w.Seq, expiresMillis: w.ExpiresMillis}, nil
}

// decodeFast decodes exactly what encode writes for a lock without attributes, about ten
// times faster than encoding/json. For anything else it returns false, and decodeSlow
// decides. A fuzz test compares the two.
func decodeFast(value []byte) (s state, ok bool) {
	r := reader{text: string(value)} // one copy; the strings of the entries are parts of it
	r.literal(`{"v":1,"token":`)
	s.token = r.uint()
	if n := strings.Count(r.text, "{") - 1; n > 0 {
		s.entries = make([]entry, 0, n)
	}
	if r.optional(`,"mode":"exclusive","holders":[`) {
		s.entries = r.entries(s.entries, Exclusive, false)
	} else if r.optional(`,"mode":"shared","holders":[`) {
		s.entries = r.entries(s.entries, Shared, false)
	}
	if s.held = len(s.entries); r.optional(`,"queue":[`) {
		s.entries = r.entries(s.entries, Exclusive, true)
	}
	if r.optional(`,"data":"`) {
		s.data = r.base64()
	}
	r.literal(`}`)
	return s, !r.failed && r.at == len(r.text) && s.validate() == nil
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

// entries consumes an array after its opening bracket, and appends it to all.
func (r *reader) entries(all []entry, mode Mode, waiters bool) []entry {
	for more := true; more; more = r.optional(`,`) {
		var w wireHolder
		r.literal(`{"id":"`)
		w.ID = r.string()
		r.literal(`,"owner":"`)
		w.Owner = r.string()
		r.literal(`,"ttl_ms":`)
		w.TTLMillis = int64(r.uint())
		r.literal(`,"beat":`)
		w.Seq = r.uint()
		if r.optional(`,"expires_ms":`) {
			w.ExpiresMillis = int64(r.uint())
		}
		e, err := w.entry(mode)
		if waiters && r.optional(`,"mode":"shared"`) {
			e.mode = Shared
		}
		r.literal(`}`)
		all, r.failed = append(all, e), r.failed || err != nil
	}
	r.literal(`]`)
	return all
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
