package wasi

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// fill returns the memory that the segments initialize.
func fill(all []segment) []byte {
	memory := make([]byte, 4096)
	for _, s := range all {
		copy(memory[s.at:], s.data)
	}
	return memory
}

func dataOf(all []segment) []byte {
	b := binary.AppendUvarint(nil, uint64(len(all)))
	for _, s := range all {
		b = append(appendSigned(append(b, 0, opConst), s.at), opEnd)
		b = append(binary.AppendUvarint(b, uint64(len(s.data))), s.data...)
	}
	return b
}

// parse reads what dataOf has written.
func parse(t *rapid.T, b []byte) (all []segment) {
	r := reader{b: b}
	for range r.uint() {
		r.take(2)
		at := r.signed()
		r.take(1)
		all = append(all, segment{at, r.take(r.uint())})
	}
	if r.failed || len(r.b) > 0 {
		t.Fatalf("the section cannot be read: %x", b)
	}
	return all
}

// Merging does not change the initial memory, even if segments overlap.
func TestJoinDataPreservesMemory(t *testing.T) {
	limit := 0
	rapid.Check(t, func(t *rapid.T) {
		var all []segment
		at := int64(0)
		for range rapid.IntRange(0, 20).Draw(t, "segments") {
			at = max(0, at+rapid.Int64Range(-100, 300).Draw(t, "gap"))
			data := rapid.SliceOfN(rapid.ByteRange(1, 255), 0, 50).Draw(t, "data")
			if at+int64(len(data)) > 4096 {
				break
			}
			all = append(all, segment{at, data})
			at += int64(len(data))
		}
		module := []section{{sectionData, dataOf(all)}}
		if err := joinData(module); err != nil {
			t.Fatal(err)
		}
		joined := parse(t, module[0].body)
		if !bytes.Equal(fill(joined), fill(all)) {
			t.Errorf("%v became %v", all, joined)
		}
		limit = max(limit, len(all)-len(joined))
	})
	if limit < 5 {
		t.Errorf("at most %d segments were joined to others", limit)
	}
}

func TestSignedRoundTrip(t *testing.T) {
	for _, v := range []int64{0, 1, 63, 64, -1, -64, -65, 1 << 31, -1 << 31, 1<<63 - 1, -1 << 63} {
		r := reader{b: appendSigned(nil, v)}
		if got := r.signed(); got != v || r.failed || len(r.b) > 0 {
			t.Errorf("%d became %d, %x is left", v, got, r.b)
		}
	}
}

// Recycled memory is zeroed.
func TestMemoryPoolZeroes(t *testing.T) {
	var m memoryPool
	first := m.Allocate(0, 1<<30)
	b := first.Reallocate(100)
	b[99] = 1
	if b = first.Reallocate(memoryStep * 2); b[99] != 1 {
		t.Error("it is lost when it grows")
	}
	b[len(b)-1] = 1
	first.Free()
	second := m.Allocate(0, 1<<30)
	again := second.Reallocate(memoryStep * 2)
	if &again[0] != &b[0] {
		t.Error("it is not used again")
	}
	if slices.ContainsFunc(again, func(b byte) bool { return b != 0 }) {
		t.Error("it is not empty")
	}
}
