package history

import "math"

// fastEvent decodes a line in the form in which Write writes it: known keys, no spaces, no
// escapes, each key once. For anything else it returns false, and encoding/json is used. It
// makes reading a long history ten times faster.
func (d *decoder) fastEvent(line []byte) (Event, bool) {
	var e Event
	s := scanner{b: line}
	if !s.skip('{') {
		return e, false
	}
	var seen uint32
	for {
		key, ok := s.text()
		if !ok || !s.skip(':') {
			return e, false
		}
		bit, ok := d.field(&e, &s, key)
		if !ok || bit == 0 || seen&bit != 0 {
			return e, false
		}
		seen |= bit
		if s.skip(',') {
			continue
		}
		const needed = 1<<5 - 1
		return e, s.skip('}') && s.at == len(line) && seen&needed == needed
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
		text, _ := s.text()
		e.Op, ok = opNamed(string(text))
		return 1 << 3, ok
	case "phase":
		text, _ := s.text()
		e.Phase, ok = phaseNamed(string(text))
		return 1 << 4, ok
	case "lock":
		text, ok := s.text()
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
	return e.flag(key), s.word("true")
}

// flag sets the field of e that is called key and is only ever written as true. It
// returns the key's bit, or 0 if there is none.
func (e *Event) flag(key []byte) uint32 {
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
	b  []byte
	at int
}

func (s *scanner) skip(c byte) bool {
	if s.at < len(s.b) && s.b[s.at] == c {
		s.at++
		return true
	}
	return false
}

func (s *scanner) word(w string) bool {
	if len(s.b)-s.at >= len(w) && string(s.b[s.at:s.at+len(w)]) == w {
		s.at += len(w)
		return true
	}
	return false
}

// text reads a string of printable ASCII without escapes.
func (s *scanner) text() ([]byte, bool) {
	if !s.skip('"') {
		return nil, false
	}
	for i := s.at; i < len(s.b); i++ {
		switch c := s.b[i]; {
		case c == '"':
			text := s.b[s.at:i]
			s.at = i + 1
			return text, true
		case c == '\\' || c < ' ' || c >= 0x7f:
			return nil, false
		}
	}
	return nil, false
}

// number reads a JSON integer of at most 18 digits.
func (s *scanner) number() (int64, bool) {
	negative := s.skip('-')
	start := s.at
	var n int64
	for s.at < len(s.b) && s.b[s.at] >= '0' && s.b[s.at] <= '9' {
		n = n*10 + int64(s.b[s.at]-'0')
		s.at++
		if s.at-start > 18 {
			return 0, false
		}
	}
	digits := s.at - start
	if digits == 0 || digits > 1 && s.b[start] == '0' || negative && n == 0 {
		return 0, false
	}
	if negative {
		n = -n
	}
	return n, true
}
