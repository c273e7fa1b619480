package wire

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/lockproof/lockproof/fault"
)

// zkConnect is a ConnectRequest up to the length of its password: a size, version 0, the last zxid, a
// timeout and a session.
const zkConnect = "\x00\x00\x00?\x00\x00\x00\x00????????????????????\x00\x00\x00"

const (
	zkLength      = 4  // precedes each message
	zkRequestHead = 8  // an xid and an operation
	zkReplyHead   = 16 // an xid, a zxid and an error
	zkAnyVersion  = -1
)

// zkOps has the names of ZooDefs.OpCode. The variants of an operation have one name.
var zkOps = map[int64]string{
	1: "create", 2: "delete", 3: "exists", 4: "getData", 5: "setData", 6: "getACL", 7: "setACL", 8: "getChildren",
	9: "sync", 11: "ping", 12: "getChildren", 13: "check", 14: "multi", 15: "create", 16: "reconfig",
	17: "checkWatches", 18: "removeWatches", 19: "create", 21: "create", 22: "multiRead", 100: "auth",
	101: "setWatches", 102: "sasl", 103: "getEphemerals", 104: "getAllChildrenNumber", 105: "setWatches",
	106: "addWatch", 107: "whoAmI", -11: "closeSession",
}

// The code of the one create whose record is longer, and that of a failed part of a multi.
const (
	zkCreateTTL = 21
	zkFailed    = -1
)

// zkErrors has the names of KeeperException.Code.
var zkErrors = map[int64]string{
	-2: "RuntimeInconsistency", -4: "ConnectionLoss", -6: "Unimplemented", -7: "OperationTimeout",
	-8: "BadArguments", -101: "NoNode", -102: "NoAuth", -103: "BadVersion", -108: "NoChildrenForEphemerals",
	-110: "NodeExists", -111: "NotEmpty", -112: "SessionExpired", -115: "AuthFailed", -118: "SessionMoved",
	-121: "NoWatcher",
}

// zkModes has the names of CreateMode.
var zkModes = map[int64]string{
	1: "ephemeral", 2: "sequential", 3: "ephemeral sequential", 4: "container", 5: "ttl", 6: "sequential ttl",
}

// zooKeeper decodes ZooKeeper's client protocol, whose records are defined in zookeeper.jute. After
// the handshake, a reply has the xid of its request. That of a notification matches none.
//
// No error is injected. With its default settings, a server in trouble closes the connection instead of answering.
type zooKeeper struct{ connecting, connected bool }

func (*zooKeeper) name() string { return "zookeeper" }

func newZooKeeper() decoder { return &zooKeeper{} }

// readJute returns the message at the beginning of b and its size, or incomplete or invalid.
func readJute(b reader, least int) (reader, int) {
	if len(b) < zkLength {
		return nil, incomplete
	}
	switch n := int(b.int(zkLength)); {
	case n < least || n > maxMessage:
		return nil, invalid
	case n > len(b):
		return nil, incomplete
	default:
		return b[:n], zkLength + n
	}
}

// buffer reads a buffer or a string of Jute.
func (b *reader) buffer() string { return string(b.bytes(int(b.int(4)))) }

func (d *zooKeeper) fromClient(c *Conn, b []byte) message {
	body, size := readJute(b, zkRequestHead)
	if size <= 0 {
		return message{size: size}
	}
	if !d.connecting {
		d.connecting = true
		return message{size: size, id: c.ask(background("connect"), nil)}
	}
	xid := body.int(4)
	code := body.int(4)
	switch op := zkOps[code]; op {
	case "":
		return message{size: invalid}
	case "ping", "auth", "sasl", "setWatches", "whoAmI":
		return message{size: size, id: c.ask(background(op), xid)}
	default:
		record := body
		r := Request{Op: op, Class: zkClasses.of(op), Text: zkRequest(code, &body)}
		if r.Class == fault.Reads && strings.HasSuffix(r.Text, " and watch") {
			r.Class = fault.Waits
		}
		describeNode(&r, record.buffer())
		return message{size: size, id: c.ask(r, xid)}
	}
}

// zkSequence matches the number that the server appends to the name of a sequential node.
var zkSequence = regexp.MustCompile(`\d{10}$`)

// describeNode sets the ephemeral node that a request creates, or what it deletes. path is its first argument.
func describeNode(r *Request, path string) {
	switch sequential := strings.HasSuffix(r.Text, " ephemeral sequential"); {
	case r.Op == "create" && (sequential || strings.HasSuffix(r.Text, " ephemeral")):
		r.Takes = Hold{Name: path, Owner: thisConnection, Counted: sequential}
	case r.Op == "delete":
		r.Releases = Hold{Name: zkSequence.ReplaceAllString(path, "")}
		r.Deletes = &Deletion{Keys: []string{tidy(path, maxPart)}}
	case r.Op == "closeSession":
		r.Releases = Hold{Owner: thisConnection}
	}
}

// zkRequest reads the record of an operation. It leaves out access control lists, which may have digests.
func zkRequest(code int64, b *reader) string {
	op := zkOps[code]
	switch op {
	case "closeSession", "reconfig":
		return op
	case "multi", "multiRead":
		var parts []string
		for code, ok := zkNext(b); ok && !strings.HasPrefix(zkOps[code], "multi"); code, ok = zkNext(b) {
			parts = append(parts, zkRequest(code, b))
		}
		return op + " " + strings.Join(parts, "; ")
	}
	text := op + " " + tidy(b.buffer(), maxPart)
	switch op {
	case "create":
		data := zkData(b)
		for n := b.int(4); n > 0 && len(*b) > 0; n-- {
			b.int(4)   // permissions
			b.buffer() // scheme
			b.buffer() // id
		}
		mode := zkModes[b.int(4)]
		if code == zkCreateTTL {
			mode += fmt.Sprintf(" %dms", b.int(8))
		}
		return words(text, data, mode)
	case "setData":
		text = words(text, zkData(b))
		fallthrough
	case "delete", "check":
		if version := b.int(4); version != zkAnyVersion {
			text += fmt.Sprint(" if version ", version)
		}
	case "exists", "getData", "getChildren":
		if b.int(1) != 0 {
			text += " and watch"
		}
	}
	return text
}

// zkNext reads a MultiHeader, and reports whether a record follows.
func zkNext(b *reader) (code int64, ok bool) {
	code = b.int(4)
	done := b.int(1) != 0
	b.int(4) // an error, which the record repeats
	return code, !done && len(*b) > 0
}

// zkData reads the data of a node, which is mostly empty.
func zkData(b *reader) string {
	if data := b.buffer(); data != "" {
		return value(data, maxValue)
	}
	return ""
}

func (d *zooKeeper) fromServer(c *Conn, b []byte) message {
	body, size := readJute(b, zkReplyHead)
	if size <= 0 || len(c.pending) == 0 {
		return message{size: size}
	}
	if !d.connected {
		d.connected = true
		body.int(4) // the version
		if timeout := body.int(4); timeout > 0 {
			return message{size: size, id: c.answer(0, fmt.Sprintf("session of %dms", timeout))}
		}
		return message{size: size, id: c.answer(0, "error SessionExpired")}
	}
	xid := body.int(4)
	i := slices.IndexFunc(c.pending, func(p call) bool { return p.detail == xid })
	if i < 0 {
		return message{size: size}
	}
	body.int(8) // the zxid
	if code := body.int(4); code != 0 {
		return message{size: size, id: c.answer(i, zkError(code))}
	}
	return message{size: size, id: c.answer(i, zkReply(c.pending[i].op, &body))}
}

func zkError(code int64) string {
	return "error " + cmp.Or(zkErrors[code], strconv.FormatInt(code, 10))
}

// zkReply reads the result of an operation that succeeded. A multi always does, even if its parts fail.
func zkReply(op string, b *reader) string {
	switch op {
	case "create":
		path := b.buffer()
		return tidy(path[strings.LastIndexByte(path, '/')+1:], maxPart)
	case "getData":
		return words(zkData(b), zkStat(b))
	case "exists", "setData":
		return zkStat(b)
	case "getChildren":
		var children []string
		for range min(b.int(4), maxItems) {
			children = append(children, tidy(b.buffer(), maxValue))
		}
		return "[" + strings.Join(children, " ") + "]"
	case "multi":
		// If the first part has an error record, all do. It is 0 in those before the part that failed.
		for code, ok := zkNext(b); ok && code == zkFailed; code, ok = zkNext(b) {
			if failure := b.int(4); failure != 0 {
				return zkError(failure)
			}
		}
	}
	return "OK"
}

// zkStat reads the version in a Stat.
func zkStat(b *reader) string {
	b.bytes(4 * 8) // czxid, mzxid, ctime, mtime
	return fmt.Sprint("version ", b.int(4))
}
