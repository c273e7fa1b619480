// Package wiretest builds logs of requests for tests, from lines of text. See [Converse].
package wiretest

import (
	"encoding/binary"
	"fmt"
	"strings"
	"time"

	"github.com/lockproof/lockproof/internal/wire"
)

// Converse returns the log of some requests. The nth line is at time n, and has the form
// "CLIENT REQUEST -> REPLY". A request in lower case is for Redis, and has _ for the spaces of a script.
// Any other is for PostgreSQL.
func Converse(lines ...string) *wire.Log {
	var now time.Duration
	log := wire.NewLog(func() time.Duration { return now }, nil)
	conns, status := map[int]*wire.Conn{}, "I"
	for i, line := range lines {
		now = time.Duration(i + 1)
		client := int(line[0] - '0')
		request, reply, _ := strings.Cut(line[2:], " -> ")
		up, down := respExchange(request, reply)
		isSQL := request[0] < 'a'
		if conns[client] == nil {
			conns[client] = log.NewConn(client, 0)
			if isSQL {
				conns[client].FromClient([]byte("\x00\x00\x00\x09\x00\x03\x00\x00\x00"))
				conns[client].FromServer(pgMessage('Z', "I"))
			}
		}
		if isSQL {
			if next := map[string]string{"BEGIN": "T", "COMMIT": "I", "ROLLBACK": "I"}[request]; next != "" {
				status = next
			}
			up, down = pgMessage('Q', request+"\x00"), append(pgResult(reply), pgMessage('Z', status)...)
		}
		log.Delivered(conns[client].FromClient(up)[0].ID)
		conns[client].FromServer(down)
	}
	return log
}

func respExchange(request, reply string) (up, down []byte) {
	up = fmt.Appendf(nil, "*%d\r\n", len(strings.Fields(request)))
	for word := range strings.FieldsSeq(request) {
		up = fmt.Appendf(up, "$%d\r\n%s\r\n", len(word), strings.ReplaceAll(word, "_", " "))
	}
	return up, []byte(strings.ReplaceAll(reply, " ", "\r\n") + "\r\n")
}

// pgResult encodes "error CODE", a value of one letter, or a command tag.
func pgResult(reply string) []byte {
	if code, ok := strings.CutPrefix(reply, "error "); ok {
		return pgMessage('E', "SERROR\x00C"+code+"\x00Mno\x00\x00")
	}
	if len(reply) == 1 {
		return append(pgMessage('D', "\x00\x01\x00\x00\x00\x01"+reply), pgMessage('C', "SELECT 1\x00")...)
	}
	return pgMessage('C', reply+"\x00")
}

func pgMessage(kind byte, body string) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{kind}, uint32(4+len(body))), body...)
}
