package wire

// This file finds fields in the protobuf messages of etcd and Kubernetes. Their generated types would link both SDKs.

import (
	"iter"

	"google.golang.org/protobuf/encoding/protowire"
)

// protoValues yields the encoded values of a field, up to the first part of m that is cut off or invalid.
func protoValues(m []byte, field protowire.Number, kind protowire.Type) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for {
			number, found, size := protowire.ConsumeField(m)
			if size < 0 {
				return
			}
			_, _, tag := protowire.ConsumeTag(m)
			if number == field && found == kind && !yield(m[tag:size]) {
				return
			}
			m = m[size:]
		}
	}
}

// protoFields returns the first strings or messages in a repeated field.
func protoFields(m []byte, field protowire.Number) (all [][]byte) {
	for encoded := range protoValues(m, field, protowire.BytesType) {
		v, _ := protowire.ConsumeBytes(encoded)
		if all = append(all, v); len(all) == maxItems {
			break
		}
	}
	return all
}

// protoField returns the string or message at a path of field numbers, or nil.
func protoField(m []byte, path ...protowire.Number) []byte {
	for _, field := range path {
		all := protoFields(m, field)
		if all == nil {
			return nil
		}
		m = all[0]
	}
	return m
}

// protoNumber returns the integer in a field, or 0.
func protoNumber(m []byte, field protowire.Number) uint64 {
	for encoded := range protoValues(m, field, protowire.VarintType) {
		n, _ := protowire.ConsumeVarint(encoded)
		return n
	}
	return 0
}
