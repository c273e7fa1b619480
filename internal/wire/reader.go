package wire

import "bytes"

// reader reads the fields of a message. Past its end they are zero.
type reader []byte

func (b *reader) bytes(n int) []byte {
	n = max(0, min(n, len(*b)))
	field := (*b)[:n]
	*b = (*b)[n:]
	return field
}

// int reads a signed, big-endian integer of n bytes.
func (b *reader) int(n int) int64 {
	var v int64
	for i, digit := range b.bytes(n) {
		v = v<<8 | int64(digit)
		if i == 0 {
			v = int64(int8(digit))
		}
	}
	return v
}

// little reads an unsigned, little-endian integer of n bytes.
func (b *reader) little(n int) uint64 {
	var v uint64
	for i, digit := range b.bytes(n) {
		v |= uint64(digit) << (8 * i)
	}
	return v
}

// string reads a string that ends with a zero byte.
func (b *reader) string() string {
	field, rest, _ := bytes.Cut(*b, []byte{0})
	*b = rest
	return string(field)
}
