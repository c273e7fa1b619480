package wire

// This file reads and writes the documents of MongoDB. Its own package for that is part of its SDK.

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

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
	encoded    []byte // the whole element, as a part of its message
}

type bsonFields []bsonField

// sized reads bytes that follow their size, which counts itself.
func (b *reader) sized() reader { return b.bytes(int(b.little(4)) - 4) }

// readBSON reads a document, up to its first element of an unknown type.
func readBSON(from *reader, depth int) (fields bsonFields) {
	b := from.sized()
	for depth < maxDepth && len(fields) < maxItems {
		start := b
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
		f.encoded = start[:len(start)-len(b)]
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

func bsonElement(kind byte, name string, value []byte) []byte {
	return slices.Concat([]byte{kind}, []byte(name+"\x00"), value)
}

func bsonNumber(name string, n int32) []byte {
	return bsonElement(bsonInt32, name, binary.LittleEndian.AppendUint32(nil, uint32(n)))
}

func bsonText(name, text string) []byte {
	return bsonElement(bsonString, name, append(binary.LittleEndian.AppendUint32(nil, uint32(len(text)+1)), text+"\x00"...))
}

// bsonObject returns a document or an array with the elements.
func bsonObject(elements ...[]byte) []byte {
	body := append(slices.Concat(elements...), 0)
	return append(binary.LittleEndian.AppendUint32(nil, uint32(4+len(body))), body...)
}
