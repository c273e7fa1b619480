package wire

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/redact"
)

// StoreCall returns the request for a client's call of a store method, such as "Get". old is the
// revision that the call names and value the value that it writes, if any.
func StoreCall(client int, method, key, old string, value []byte) Request {
	text := method + " " + keyText(key)
	switch {
	case method == "Wait" && old != "":
		text += " after revision " + old
	case old != "":
		text += " if revision " + old
	case method == "CompareAndSwap":
		text += " if absent"
	}
	r := Request{Client: client, Op: method, Class: storeClasses.of(method), Text: text + recordText(value)}
	if r.Class == fault.Writes {
		r.refusal = storeRefusal
	}
	if method == "Delete" || method == "Remove" {
		r.Deletes = &Deletion{Keys: []string{keyText(key)}}
	}
	return r
}

// storeRefusal matches the replies of a store to a write that has had no effect.
var storeRefusal = regexp.MustCompile(`^(conflict|not found|refused)$`)

// StoreReply describes the reply to a successful store call. revision and value are empty if the
// method does not return them.
func StoreReply(revision string, value []byte) string {
	if revision == "" {
		return "done"
	}
	return "revision " + revision + recordText(value)
}

// ScanReply describes the reply to a successful Scan by the keys that it found, without their directory.
func ScanReply(keys []string) string {
	if len(keys) == 0 {
		return "no keys"
	}
	names := make([]string, len(keys))
	for i, key := range slices.Sorted(slices.Values(keys)) {
		names[i] = keyText(key[strings.LastIndexByte(key, '/')+1:])
	}
	return "keys" + recordText([]byte(strings.Join(names, " ")))
}

// recordID matches a random id in a record. Its first eight digits are enough to print.
var recordID = regexp.MustCompile(`\b[0-9a-f]{32}\b`)

// ticketNumber matches the zeros that pad the number of a ticket, and what surrounds them.
var ticketNumber = regexp.MustCompile(`(^|/)0{8,}(\d+-)`)

// keyText shortens the ids in a key like those in a record, and removes the padding of a ticket's number.
func keyText(key string) string {
	return redact.FromProcess().Abbreviate(ticketNumber.ReplaceAllString(key, "$1$2"), recordID, shortID)
}

func shortID(id string) string { return id[:8] + "..." }

// maxRecordText is the number of characters of a record that are logged. That is enough for a holder
// and a few readers.
const maxRecordText = 600

// recordText returns ": " and the start of a record on one line, or "" if it is empty.
func recordText(value []byte) string {
	if len(value) == 0 {
		return ""
	}
	secrets := redact.FromProcess()
	text := secrets.Abbreviate(string(value), recordID, shortID)
	if strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' }) {
		text = fmt.Sprintf("%+q", text)
	}
	if len(text) > maxRecordText {
		text = secrets.Slice(text, 0, maxRecordText) + "..."
	}
	return ": " + text
}

// FileCall returns the request for a client's system call on a file. args are its paths and flags, and data is
// what it writes, if anything.
func FileCall(client int, op string, args []string, data string) Request {
	text := op + " " + tidy(strings.Join(args, " "), maxPart)
	if data != "" {
		text += " " + value(data, maxValue)
	}
	r := Request{Client: client, Op: op, Text: line(text), File: true, Infallible: op == "close" || op == "unlock"}
	r.Class = fileClass(op, args)
	if op == "flock" || op == "fcntl" {
		r.Takes.Name = args[0]
	}
	return r
}

// FileReply describes the result of a system call. errno is the name of its error, if any, and data is nil unless it reads.
func FileReply(errno string, data []byte) string {
	switch {
	case errno != "":
		return "error " + errno
	case data != nil:
		return line(value(string(data), maxValue))
	}
	return "OK"
}
