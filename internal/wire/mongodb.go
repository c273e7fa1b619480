package wire

import (
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
)

// The framing of mongodb.com/docs/manual/reference/mongodb-wire-protocol.
const (
	mongoHeader = 16 // a size, an id, the id of the request, and an opcode

	mongoReply = 1 // OP_REPLY and OP_QUERY remain only for the handshake
	mongoQuery = 2004
	mongoMsg   = 2013

	mongoChecksumPresent = 1 << 0
	mongoMoreToCome      = 1 << 1
	mongoChecksum        = 4 // its size
	mongoBodySection     = 0
)

var (
	mongoSetup = []string{
		"hello", "ismaster", "ping", "buildinfo", "saslstart", "saslcontinue", "authenticate", "endsessions",
	}
	// mongoShown are the commands whose arguments are shown. Those of others may be passwords.
	mongoShown = []string{"find", "insert", "update", "delete", "findandmodify", "aggregate", "count", "bulkwrite"}
	// mongoNoise are arguments that say nothing about a lock, besides those that begin with "$".
	mongoNoise = []string{"lsid", "txnNumber", "autocommit", "ordered", "limit", "singleBatch", "apiVersion", "new"}
)

// mongoDB decodes MongoDB's protocol. Each command is a request, and its reply names it. Compression
// makes a connection opaque.
type mongoDB struct{}

func (mongoDB) name() string { return "mongodb" }

func newMongoDB() decoder { return mongoDB{} }

type mongoMessage struct {
	id, responseTo, opcode, flags uint64
	fields                        bsonFields // of all sections of an OP_MSG
}

// readMongo returns the message at the beginning of b and its size, or incomplete or invalid.
func readMongo(b reader) (m mongoMessage, size int) {
	if len(b) < mongoHeader {
		return m, incomplete
	}
	size = int(b.little(4))
	m = mongoMessage{id: b.little(4), responseTo: b.little(4), opcode: b.little(4)}
	switch {
	case size < mongoHeader || size > maxMessage:
		return m, invalid
	case m.opcode != mongoMsg && m.opcode != mongoQuery && m.opcode != mongoReply:
		return m, invalid
	case len(b) < size-mongoHeader:
		return m, incomplete
	case m.opcode != mongoMsg:
		return m, size
	}
	b = b[:size-mongoHeader]
	m.flags = b.little(4)
	if m.flags&mongoChecksumPresent != 0 {
		b = b.bytes(len(b) - mongoChecksum)
	}
	for len(b) > 0 {
		if b.little(1) == mongoBodySection {
			m.fields = append(readBSON(&b, 0), m.fields...)
			continue
		}
		section := b.sized()
		sequence := bsonField{kind: bsonArray, name: section.string()}
		for len(section) > 0 && len(sequence.fields) < maxItems {
			sequence.fields = append(sequence.fields, bsonField{kind: bsonDocument, fields: readBSON(&section, 0)})
		}
		m.fields = append(m.fields, sequence)
	}
	if len(m.fields) == 0 {
		return m, invalid
	}
	return m, size
}

func (mongoDB) fromClient(c *Conn, b []byte) message {
	m, size := readMongo(b)
	if size <= 0 {
		return message{size: size}
	}
	r := background("hello")
	if m.opcode == mongoMsg {
		r = mongoCommand(m.fields)
		r.Class = mongoClasses.of(r.Op)
		if stages := m.fields.get("pipeline").fields; len(stages) > 0 && stages[0].fields.get("$changeStream").name != "" {
			r.Class = fault.Waits
		}
	}
	if m.flags&mongoMoreToCome != 0 { // an unacknowledged write
		return message{size: size, id: c.tell(r)}
	}
	id := c.ask(r, m.id)
	if m.opcode != mongoMsg || m.fields.get("autocommit").text != "" { // part of a transaction
		c.commit(id)
	}
	return message{size: size, id: id}
}

// mongoCommand describes a command. Its first field has its name and its collection.
func mongoCommand(fields bsonFields) Request {
	op := fields[0].name
	switch name := strings.ToLower(op); {
	case slices.Contains(mongoSetup, name):
		return background(op)
	case !slices.Contains(mongoShown, name):
		return Request{Op: op, Text: op}
	}
	arguments := slices.DeleteFunc(slices.Clone(fields[1:]), func(f bsonField) bool {
		return strings.HasPrefix(f.name, "$") || slices.Contains(mongoNoise, f.name) || f.text == "false"
	})
	r := Request{Op: op, Text: words(op, fields[0].text, tidy(arguments.String(), maxLine)), refusal: mongoRefusal}
	if op == "count" {
		r.refusal = nil
	}
	filter := fields.get("query")
	if deletes := fields.get("deletes").fields; len(deletes) == 1 {
		filter = deletes[0].fields.get("q")
	}
	// In a transaction, a deletion may yet be undone.
	if (op == "delete" || fields.get("remove").text == "true") && fields.get("autocommit").text == "" {
		r.Deletes = &Deletion{From: fields[0].text, Keys: filter.values()}
	}
	return r
}

// mongoRefusal matches the reply to a write whose filter matched no document.
var mongoRefusal = regexp.MustCompile(`^\{?n: 0\b`)

// values returns the texts in f, at any depth.
func (f bsonField) values() (all []string) {
	if f.text != "" {
		return []string{f.text}
	}
	for _, field := range f.fields {
		all = append(all, field.values()...)
	}
	return all
}

func (mongoDB) fromServer(c *Conn, b []byte) message {
	m, size := readMongo(b)
	i := slices.IndexFunc(c.pending, func(p call) bool { return p.detail == m.responseTo })
	if size <= 0 || i < 0 {
		return message{size: size}
	}
	return message{size: size, id: c.answer(i, tidy(mongoResult(c.pending[i].op, m.fields), maxLine))}
}

func mongoResult(op string, reply bsonFields) string {
	const duplicateKey = "11000"
	failure := reply
	if writes := reply.get("writeErrors").fields; len(writes) > 0 {
		failure = writes[0].fields
	} else if concern := reply.get("writeConcernError").fields; concern != nil {
		failure = concern
	}
	switch code := failure.get("code").text; {
	case code == duplicateKey: // an error of a write has no codeName
		return "error DuplicateKey"
	case code != "":
		return "error " + cmp.Or(failure.get("codeName").text, code)
	case !slices.Contains(mongoShown, strings.ToLower(op)):
		return "OK"
	}
	if batch := reply.get("cursor").fields.get("firstBatch"); batch.kind == bsonArray {
		return batch.String()
	}
	result := slices.DeleteFunc(reply, func(f bsonField) bool {
		return !slices.Contains([]string{"n", "nModified", "upserted", "lastErrorObject", "value"}, f.name)
	})
	return cmp.Or(strings.Replace(result.String(), "lastErrorObject: ", "", 1), "OK")
}

func (mongoDB) conflicts(op string, _ any) bool {
	return slices.Contains([]string{"insert", "update", "delete", "findandmodify"}, strings.ToLower(op))
}

// reject answers with an error that the specification of retryable reads lists, and after which a
// driver keeps its connection.
func (mongoDB) reject(c *Conn, i int, conflict bool) (reply []byte, text string) {
	text, fields := "error ExceededTimeLimit", "\x10code\x00\x06\x01\x00\x00"+
		"\x02codeName\x00\x12\x00\x00\x00ExceededTimeLimit\x00"+"\x02errmsg\x00\x0a\x00\x00\x00timed out\x00"
	id, ok := c.pending[i].detail.(uint64)
	if conflict {
		text, fields = "error WriteConflict", "\x10code\x00\x70\x00\x00\x00"+
			"\x02codeName\x00\x0e\x00\x00\x00WriteConflict\x00"+"\x02errmsg\x00\x0f\x00\x00\x00write conflict\x00"
	}
	if !ok || i > 0 {
		return nil, ""
	}
	fields = "\x10ok\x00\x00\x00\x00\x00" + fields + "\x00"
	body := binary.LittleEndian.AppendUint32([]byte{0, 0, 0, 0, mongoBodySection}, uint32(4+len(fields)))
	body = append(body, fields...)
	header := []uint32{uint32(mongoHeader + len(body)), 0, uint32(id), mongoMsg}
	reply, _ = binary.Append(nil, binary.LittleEndian, header)
	return append(reply, body...), text
}

// The types of BSON (bsonspec.org/spec.html) that are not deprecated, except for code.
const (
	bsonDouble    = 0x01
	bsonString    = 0x02
	bsonDocument  = 0x03
	bsonArray     = 0x04
	bsonBinary    = 0x05
	bsonObjectID  = 0x07
	bsonBool      = 0x08
	bsonTime      = 0x09
	bsonNull      = 0x0a
	bsonRegexp    = 0x0b
	bsonInt32     = 0x10
	bsonTimestamp = 0x11
	bsonInt64     = 0x12
	bsonDecimal   = 0x13
)

// bsonField is an element of a document. It has fields if it is a document or an array, and otherwise text.
type bsonField struct {
	kind       uint64
	name, text string
	fields     bsonFields
}

type bsonFields []bsonField

// sized reads bytes that follow their size, which counts itself.
func (b *reader) sized() reader { return b.bytes(int(b.little(4)) - 4) }

// readBSON reads a document, up to its first element of an unknown type.
func readBSON(from *reader, depth int) (fields bsonFields) {
	b := from.sized()
	for depth < maxDepth && len(fields) < maxItems {
		f := bsonField{kind: b.little(1), name: b.string()}
		switch f.kind {
		case bsonDocument, bsonArray:
			f.fields = readBSON(&b, depth+1)
		case bsonDouble:
			f.text = strconv.FormatFloat(math.Float64frombits(b.little(8)), 'f', -1, 64)
		case bsonString:
			f.text = value(strings.TrimSuffix(string(b.bytes(int(b.little(4)))), "\x00"), maxValue)
		case bsonBinary:
			n := int(b.little(4))
			b.little(1) // the subtype
			f.text = value(string(b.bytes(n)), maxValue)
		case bsonObjectID:
			f.text = hex.EncodeToString(b.bytes(12))
		case bsonBool:
			f.text = strconv.FormatBool(b.little(1) != 0)
		case bsonTime:
			f.text = time.UnixMilli(int64(b.little(8))).UTC().Format(time.RFC3339Nano)
		case bsonNull:
			f.text = "null"
		case bsonRegexp:
			f.text = "/" + b.string() + "/" + b.string()
		case bsonInt32:
			f.text = fmt.Sprint(int32(b.little(4)))
		case bsonInt64, bsonTimestamp:
			f.text = fmt.Sprint(int64(b.little(8)))
		case bsonDecimal:
			f.text = value(string(b.bytes(16)), maxValue)
		default: // or the end
			return fields
		}
		fields = append(fields, f)
	}
	return fields
}

// get returns the field with a name, or a zero one.
func (fields bsonFields) get(name string) bsonField {
	if i := slices.IndexFunc(fields, func(f bsonField) bool { return f.name == name }); i >= 0 {
		return fields[i]
	}
	return bsonField{}
}

func (fields bsonFields) String() string {
	var parts []string
	for _, f := range fields {
		parts = append(parts, f.name+": "+f.String())
	}
	return strings.Join(parts, ", ")
}

// String returns the field's value, much as the MongoDB shell prints it.
func (f bsonField) String() string {
	switch f.kind {
	case bsonDocument:
		return "{" + f.fields.String() + "}"
	case bsonArray:
		var items []string
		for _, item := range f.fields {
			items = append(items, item.String())
		}
		return "[" + strings.Join(items, ", ") + "]"
	}
	return f.text
}
