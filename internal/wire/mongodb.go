package wire

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"regexp"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/fault"
)

// The framing of mongodb.com/docs/manual/reference/mongodb-wire-protocol.
const (
	mongoHeader = 16 // a size, an id, the id of the request, and an opcode

	mongoReply = 1 // OP_REPLY and OP_QUERY remain only for the handshake
	mongoQuery = 2004
	mongoMsg   = 2013

	mongoCompressed = 2012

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

// mongoDB decodes MongoDB's protocol. Each command is a request, and its reply names it.
type mongoDB struct{}

// mongoCall is the detail of a call.
type mongoCall struct {
	id   uint64 // of the message
	name string // of the command, in lower case
	// session and number identify the command's transaction, if it is in one. starts is set for its first command.
	session, number string
	starts          bool
	// context has the elements that any other command in that transaction needs too.
	context []byte
	// retryable reports that the command is a retryable write, which has a number outside of a transaction.
	retryable bool
}

func newMongoCall(m mongoMessage, op string) *mongoCall {
	call := &mongoCall{id: m.id, name: strings.ToLower(op), number: m.fields.get("txnNumber").text}
	if m.fields.get("autocommit").text == "" {
		call.retryable = call.number != ""
		return call
	}
	for _, name := range []string{"lsid", "txnNumber", "autocommit", "apiVersion", "apiStrict", "apiDeprecationErrors"} {
		call.context = append(call.context, m.fields.get(name).encoded...)
	}
	call.session, call.starts = string(m.fields.get("lsid").encoded), m.fields.get("startTransaction").text != ""
	return call
}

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
	if m.opcode == mongoCompressed {
		c.giveUp(opaque{}, compressed)
	}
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
	id := c.ask(r, newMongoCall(m, r.Op))
	if m.opcode != mongoMsg {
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
	i := slices.IndexFunc(c.pending, func(p call) bool { return p.detail.(*mongoCall).id == m.responseTo })
	if size <= 0 || i < 0 {
		return message{size: size}
	}
	command := c.pending[i].detail.(*mongoCall)
	if command.context != nil {
		c.log.sessions.follow(c, c.pending[i].id, command, m.fields)
	}
	if command.name == "hello" || command.name == "ismaster" {
		// A client compresses only with a method that it finds in this field, and it ignores fields that it does not know.
		if at := bytes.Index(b[:size], []byte("\x04compression\x00")); at >= 0 {
			b[at+1] = 'C'
		}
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

// conflicts is true only in a transaction. Outside of one, the server itself repeats a write that has met another.
func (mongoDB) conflicts(_ string, detail any) bool {
	command, ok := detail.(*mongoCall)
	return ok && command.context != nil && slices.Contains(mongoWrites, command.name)
}

// reject answers with an error that the specifications of retryable reads and writes list, and after which a driver
// keeps its connection. Drivers decide by an error's labels whether to repeat a write or a transaction.
// Within a transaction only a conflict is possible, and it aborts that transaction.
func (mongoDB) reject(c *Conn, i int, conflict bool) (reply []byte, text string) {
	command := c.pending[i].detail.(*mongoCall)
	code, name, description, label := int32(262), "ExceededTimeLimit", "operation exceeded time limit", ""
	switch {
	case i > 0 || command.context != nil && !conflict:
		return nil, ""
	case conflict:
		code, name, label = 112, "WriteConflict", "TransientTransactionError"
		description = "Write conflict during plan execution and yielding is disabled."
		abort := *command
		abort.name = "aborttransaction"
		c.substitute = substitute{
			mongoBytes(command.id, 0, bsonNumber("abortTransaction", 1), command.context, bsonText("$db", "admin")), &abort,
		}
	case command.retryable:
		label = "RetryableWriteError"
	}
	fields := slices.Concat(bsonNumber("ok", 0), bsonText("errmsg", description), bsonNumber("code", code), bsonText("codeName", name))
	if label != "" {
		fields = append(fields, bsonElement(bsonArray, "errorLabels", bsonObject(bsonText("0", label)))...)
	}
	return mongoBytes(0, command.id, fields), "error " + name
}

// mongoBytes returns an OP_MSG whose body has the elements.
func mongoBytes(id, responseTo uint64, elements ...[]byte) []byte {
	body := slices.Concat([]byte{0, 0, 0, 0, mongoBodySection}, bsonObject(elements...)) // there are no flags
	header, _ := binary.Append(nil, binary.LittleEndian, []uint32{uint32(mongoHeader + len(body)), uint32(id), uint32(responseTo), mongoMsg})
	return append(header, body...)
}
