package local

// This file has as much of BSON (https://bsonspec.org/spec.html) as it takes to start MongoDB, so that
// a program that starts other servers need not compile MongoDB's driver.

import (
	"bytes"
	"encoding/binary"
	"math"
)

// The types of value that a server uses in its replies about itself.
const (
	bsonTypeDouble    = 0x01
	bsonTypeString    = 0x02
	bsonTypeDocument  = 0x03
	bsonTypeArray     = 0x04
	bsonTypeBinary    = 0x05
	bsonTypeObjectID  = 0x07
	bsonTypeBool      = 0x08
	bsonTypeTime      = 0x09
	bsonTypeNull      = 0x0a
	bsonTypeInt32     = 0x10
	bsonTypeTimestamp = 0x11
	bsonTypeInt64     = 0x12
)

// A bsonValue is an encoded value with its type. The zero value is that of a missing field.
type bsonValue struct {
	kind byte
	data []byte
}

type bsonField struct {
	name  string
	value bsonValue
}

func bsonInt(n uint32) bsonValue {
	return bsonValue{bsonTypeInt32, binary.LittleEndian.AppendUint32(nil, n)}
}

func bsonString(s string) bsonValue {
	return bsonValue{bsonTypeString, append(bsonInt(uint32(len(s)+1)).data, s+"\x00"...)}
}

func bsonDocument(fields ...bsonField) bsonValue {
	data := make([]byte, 4)
	for _, f := range fields {
		data = append(data, f.value.kind)
		data = append(data, f.name+"\x00"...)
		data = append(data, f.value.data...)
	}
	data = append(data, 0)
	binary.LittleEndian.PutUint32(data, uint32(len(data)))
	return bsonValue{bsonTypeDocument, data}
}

// bsonArray returns an array of one item.
func bsonArray(item bsonValue) bsonValue {
	return bsonValue{bsonTypeArray, bsonDocument(bsonField{"0", item}).data}
}

// get returns a field of a document. It reads no further than the first field that it cannot decode.
func (v bsonValue) get(name string) bsonValue {
	if v.kind != bsonTypeDocument || len(v.data) < 4 {
		return bsonValue{}
	}
	for rest := v.data[4:]; len(rest) > 0; {
		kind := rest[0]
		key, data, _ := bytes.Cut(rest[1:], []byte{0})
		size := bsonSize(kind, data)
		if size < 0 || size > int64(len(data)) {
			break
		}
		if string(key) == name {
			return bsonValue{kind, data[:size]}
		}
		rest = data[size:]
	}
	return bsonValue{}
}

// bsonSize returns the size of the value with which data begins, or -1 if that is unknown.
func bsonSize(kind byte, data []byte) int64 {
	switch kind {
	case bsonTypeNull:
		return 0
	case bsonTypeBool:
		return 1
	case bsonTypeInt32:
		return 4
	case bsonTypeDouble, bsonTypeTime, bsonTypeTimestamp, bsonTypeInt64:
		return 8
	case bsonTypeObjectID:
		return 12
	}
	if len(data) < 4 {
		return -1
	}
	switch length := int64(binary.LittleEndian.Uint32(data)); kind {
	case bsonTypeDocument, bsonTypeArray:
		return length
	case bsonTypeString:
		return 4 + length
	case bsonTypeBinary:
		return 5 + length
	}
	return -1
}

// text returns the value of a string, and "" for any other type.
func (v bsonValue) text() string {
	if v.kind != bsonTypeString {
		return ""
	}
	return string(bytes.TrimSuffix(v.data[4:], []byte{0}))
}

// number returns the value of a number, 1 for true, and 0 for anything else.
func (v bsonValue) number() float64 {
	switch v.kind {
	case bsonTypeBool:
		return float64(v.data[0])
	case bsonTypeInt32:
		return float64(int32(binary.LittleEndian.Uint32(v.data)))
	case bsonTypeInt64:
		return float64(int64(binary.LittleEndian.Uint64(v.data)))
	case bsonTypeDouble:
		return math.Float64frombits(binary.LittleEndian.Uint64(v.data))
	}
	return 0
}
