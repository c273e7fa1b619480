package lock

import (
	"encoding/base64"
	"strconv"
	"strings"
	"time"
)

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
