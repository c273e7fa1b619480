package history

import "math"

// fastEvent decodes a line in the exact form that Write produces: known keys, each once, with no
// spaces or escapes. For anything else it returns false, and the caller falls back to
// encoding/json, which is several times slower.
func (d *decoder) fastEvent(line []byte) (Event, bool) {
	var e Event
	s := scanner{b: line}
	if !s.consume('{') {
		return e, false
	}
	var seen uint32
	for {
		key, ok := s.str()
		if !ok || !s.consume(':') {
			return e, false
		}
		bit, ok := d.field(&e, &s, key)
		if !ok || bit == 0 || seen&bit != 0 {
			return e, false
		}
		seen |= bit
		if s.consume(',') {
			continue
		}
		const needed = 1<<5 - 1
		return e, s.consume('}') && s.pos == len(line) && seen&needed == needed
	}
}

// field reads the value of key into e and returns the key's bit.
func (d *decoder) field(e *Event, s *scanner, key []byte) (uint32, bool) {
	var n int64
	var ok bool
	switch string(key) {
	case "at":
		e.At, ok = s.number()
		return 1 << 0, ok
	case "client":
		n, ok = s.number()
		e.Client = int(n)
		return 1 << 1, ok
	case "process":
		n, ok = s.number()
		e.Process = int(n)
		return 1 << 2, ok
	case "op":
		text, _ := s.str()
		e.Op, ok = parseOp(string(text))
		return 1 << 3, ok
	case "phase":
		text, _ := s.str()
		e.Phase, ok = parsePhase(string(text))
		return 1 << 4, ok
	case "lock":
		text, ok := s.str()
		if known, found := d.names[string(text)]; found {
			e.Lock = known
		} else if ok {
			e.Lock = d.intern(string(text))
		}
		return 1 << 5, ok
	case "grant":
		e.Grant, ok = s.number()
		return 1 << 6, ok
	case "holder":
		n, ok = s.number()
		e.Holder = int(n)
		return 1 << 7, ok
	case "token":
		n, ok = s.number()
		e.Token = uint64(n)
		return 1 << 8, ok && n >= 0
	case "value":
		e.Value, ok = s.number()
		return 1 << 9, ok
	case "requests":
		n, ok = s.number()
		e.Requests = int32(n)
		return 1 << 11, ok && n >= math.MinInt32 && n <= math.MaxInt32
	}
	return e.setFlag(key), s.literal("true")
}

// setFlag sets the boolean field named key, which Write only emits as true. It returns the key's
// bit, or 0 for an unknown key.
func (e *Event) setFlag(key []byte) uint32 {
	var field *bool
	var bit uint32
	switch string(key) {
	case "fenced":
		field, bit = &e.Fenced, 1<<10
	case "try":
		field, bit = &e.Try, 1<<12
	case "renews":
		field, bit = &e.Renews, 1<<13
	case "held":
		field, bit = &e.Held, 1<<14
	case "refused":
		field, bit = &e.Refused, 1<<15
	case "unsure":
		field, bit = &e.Unsure, 1<<16
	case "limit":
		field, bit = &e.Limit, 1<<17
	default:
		return 0
	}
	*field = true
	return bit
}

// scanner reads one line.
type scanner struct {
	b   []byte
	pos int
}

func (s *scanner) consume(c byte) bool {
	if s.pos < len(s.b) && s.b[s.pos] == c {
		s.pos++
		return true
	}
	return false
}

func (s *scanner) literal(w string) bool {
	if len(s.b)-s.pos >= len(w) && string(s.b[s.pos:s.pos+len(w)]) == w {
		s.pos += len(w)
		return true
	}
	return false
}

// str reads a string of printable ASCII without escapes.
func (s *scanner) str() ([]byte, bool) {
	if !s.consume('"') {
		return nil, false
	}
	for i := s.pos; i < len(s.b); i++ {
		switch c := s.b[i]; {
		case c == '"':
			text := s.b[s.pos:i]
			s.pos = i + 1
			return text, true
		case c == '\\' || c < ' ' || c >= 0x7f:
			return nil, false
		}
	}
	return nil, false
}

// number reads a JSON integer of at most 18 digits.
func (s *scanner) number() (int64, bool) {
	negative := s.consume('-')
	start := s.pos
	var n int64
	for s.pos < len(s.b) && s.b[s.pos] >= '0' && s.b[s.pos] <= '9' {
		n = n*10 + int64(s.b[s.pos]-'0')
		s.pos++
		if s.pos-start > 18 {
			return 0, false
		}
	}
	digits := s.pos - start
	if digits == 0 || digits > 1 && s.b[start] == '0' || negative && n == 0 {
		return 0, false
	}
	if negative {
		n = -n
	}
	return n, true
}
