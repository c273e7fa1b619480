package live

import (
	"bytes"
	"strconv"
	"strings"
)

// natsWire parses the NATS protocol in both directions: lines, some of which are followed
// by the bytes of a message (docs.nats.io, "Client Protocol").
//
//	PUB  subject [reply] size            MSG  subject sid [reply] size
//	HPUB subject [reply] headers size    HMSG subject sid [reply] headers size
type natsWire struct{}

// head implements grammar.
func (natsWire) head(b []byte) int { return bytes.IndexByte(b, '\n') + 1 }

// read implements grammar.
func (natsWire) read(line []byte) (section, bool) {
	words := strings.Fields(string(line))
	if len(words) == 0 {
		return section{}, false
	}
	s := section{last: true}
	fixed := 0 // number of words without the optional reply subject
	switch strings.ToUpper(words[0]) {
	case "PUB":
		fixed = 3
	case "HPUB", "MSG":
		fixed = 4
	case "HMSG":
		fixed = 5
	case "INFO", "CONNECT", "SUB", "UNSUB", "PING", "PONG", "+OK", "-ERR":
		return s, true
	default:
		return s, false
	}
	if len(words) != fixed && len(words) != fixed+1 {
		return s, false
	}
	size, err := strconv.ParseUint(words[len(words)-1], 10, 31)
	if err != nil {
		return s, false
	}
	s.follows = int64(size) + int64(len("\r\n"))
	published := strings.HasSuffix(strings.ToUpper(words[0]), "PUB")
	switch {
	case !published:
		s.message.id = words[1]
	case len(words) > fixed:
		s.message = message{isRequest: true, id: words[2]}
	}
	return s, true
}
