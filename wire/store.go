package wire

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/lockproof/lockproof/internal/redact"
)

// StoreCall returns the request for a client's call of a store method, such as "Get". old is the
// revision that the call names and value the value that it writes, if any.
func StoreCall(client int, method, key, old string, value []byte) Request {
	text := method + " " + key
	switch {
	case method == "Wait" && old != "":
		text += " after revision " + old
	case old != "":
		text += " if revision " + old
	case method == "CompareAndSwap":
		text += " if absent"
	}
	return Request{Client: client, Op: method, Text: text + recordText(value)}
}

// StoreReply describes the reply to a successful store call. revision and value are empty if the
// method does not return them.
func StoreReply(revision string, value []byte) string {
	if revision == "" {
		return "done"
	}
	return "revision " + revision + recordText(value)
}

// recordID matches a random id in a record. Its first eight digits are enough to print.
var recordID = regexp.MustCompile(`\b[0-9a-f]{32}\b`)

// maxRecordText is the number of characters of a record that are logged. That is enough for a holder
// and a few waiters.
const maxRecordText = 600

// recordText returns ": " and the start of a record on one line, or "" if it is empty.
func recordText(value []byte) string {
	if len(value) == 0 {
		return ""
	}
	secrets := redact.FromProcess()
	text := secrets.Abbreviate(string(value), recordID, func(id string) string { return id[:8] + "..." })
	if strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' }) {
		text = fmt.Sprintf("%+q", text)
	}
	if len(text) > maxRecordText {
		text = secrets.Slice(text, 0, maxRecordText) + "..."
	}
	return ": " + text
}
