package wasi

import (
	"encoding/binary"
	"slices"
)

const (
	sectionData      = 11
	sectionDataCount = 12
)

// segment is a data segment: the initial contents of a range of memory.
type segment struct {
	at   int64
	data []byte
}

func (s segment) end() int64 { return s.at + int64(len(s.data)) }

// maxGap is the longest run of zeros across which two segments are merged.
const maxGap = 256

// joinData merges adjacent data segments. The Go linker omits even short runs of zeros, and with
// 100,000 segments instantiating a program takes longer than running it.
func joinData(all []section) error {
	at := slices.IndexFunc(all, func(s section) bool { return s.id == sectionData })
	if at < 0 || slices.ContainsFunc(all, func(s section) bool { return s.id == sectionDataCount }) {
		return nil // there is none, or the code refers to segments by number
	}
	r := reader{b: all[at].body}
	var joined []segment
	for range r.uint() {
		kind, op := r.uint(), r.byte()
		next := segment{at: int64(uint32(r.signed()))}
		end := r.byte()
		next.data = r.take(r.uint())
		if r.failed {
			return errMalformed
		}
		if kind != 0 || op != opConst || end != opEnd {
			return nil // not a constant address, as in a library
		}
		joined = join(joined, next)
	}
	body := binary.AppendUvarint(nil, uint64(len(joined)))
	for _, s := range joined {
		body = append(body, 0, opConst)
		body = appendSigned(body, int64(int32(s.at)))
		body = append(body, opEnd)
		body = binary.AppendUvarint(body, uint64(len(s.data)))
		body = append(body, s.data...)
	}
	all[at].body = body
	return nil
}

// join appends next, merging it into the last segment if only a short gap that no segment covers
// separates them.
func join(all []segment, next segment) []segment {
	if n := len(all) - 1; n >= 0 {
		last := &all[n]
		gap := next.at - last.end()
		filled := func(s segment) bool { return s.at < next.at && last.end() < s.end() }
		if 0 <= gap && gap <= maxGap && !slices.ContainsFunc(all[:n], filled) {
			last.data = append(append(last.data, make([]byte, gap)...), next.data...)
			return all
		}
	}
	return append(all, segment{next.at, slices.Clone(next.data)})
}

// appendSigned appends v in signed LEB128.
func appendSigned(b []byte, v int64) []byte {
	for v < -64 || v > 63 {
		b = append(b, byte(v&0x7f)|0x80)
		v >>= 7
	}
	return append(b, byte(v&0x7f))
}
