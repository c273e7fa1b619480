package wasi

import "encoding/binary"

// reader reads the binary format. After a failure every result is zero.
type reader struct {
	b      []byte
	failed bool
}

func (r *reader) take(n uint64) []byte {
	if r.failed || n > uint64(len(r.b)) {
		r.failed = true
		return nil
	}
	b := r.b[:n]
	r.b = r.b[n:]
	return b
}

func (r *reader) byte() byte {
	if b := r.take(1); b != nil {
		return b[0]
	}
	return 0
}

func (r *reader) uint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.failed = true
		return 0
	}
	r.b = r.b[n:]
	return v
}

func (r *reader) signed() (v int64) {
	for shift := 0; ; shift += 7 {
		b := r.byte()
		v |= int64(b&0x7f) << shift
		if b&0x80 == 0 {
			if b&0x40 != 0 && shift < 57 {
				v |= -1 << (shift + 7)
			}
			return v
		}
	}
}

func (r *reader) uints(n int) {
	for ; n > 0 && !r.failed; n-- {
		r.uint()
	}
}

func (r *reader) limits() {
	if r.byte()&1 != 0 {
		r.uint()
	}
	r.uint()
}

// The opcodes that are rewritten or matched.
const (
	opBlock       = 0x02
	opLoop        = 0x03
	opIf          = 0x04
	opEnd         = 0x0b
	opBranch      = 0x0c
	opBranchIf    = 0x0d
	opBranchTable = 0x0e
	opLocalGet    = 0x20
	opLocalSet    = 0x21
	opConst       = 0x41 // of 32 bits
	opIsZero      = 0x45 // of 32 bits

	noResult = 0x40 // the type of a block
)

// immediates skips the immediate operands of op. It returns false if op is not in WebAssembly 2.0.
func (r *reader) immediates(op byte) bool {
	switch {
	case op == opBlock, op == opLoop, op == opIf:
		r.signed()
	case op <= 0x01, op == 0x05, op == 0x0b, op == 0x0f, op == 0x1a, op == 0x1b, 0x45 <= op && op <= 0xc4, op == 0xd1:
	case op == 0x0c, op == 0x0d, op == 0x10, 0x20 <= op && op <= 0x26, op == 0xd2, op == 0x3f, op == 0x40:
		r.uint() // a label, function, variable, table or memory
	case op == opBranchTable:
		r.uints(int(r.uint()) + 1)
	case op == 0x11: // call_indirect
		r.uints(2)
	case op == 0x1c: // select with types
		r.take(r.uint())
	case 0x28 <= op && op <= 0x3e: // loads and stores
		r.uints(2)
	case op == 0x41, op == 0x42, op == 0xd0: // constants of integers, null
		r.signed()
	case op == 0x43:
		r.take(4)
	case op == 0x44:
		r.take(8)
	case op == 0xfc:
		return r.bulk(r.uint())
	case op == 0xfd:
		return r.vector(r.uint())
	default:
		return false
	}
	return true
}

// bulk skips the immediates of a bulk memory or table instruction.
func (r *reader) bulk(op uint64) bool {
	switch {
	case op <= 7: // conversions
	case op == 9, op == 11, op == 13, 15 <= op && op <= 17:
		r.uint()
	case op == 8, op == 10, op == 12, op == 14:
		r.uints(2)
	default:
		return false
	}
	return true
}

// vector skips the immediates of a SIMD instruction.
func (r *reader) vector(op uint64) bool {
	switch {
	case op <= 11, op == 92, op == 93: // loads and stores
		r.uints(2)
	case op == 12, op == 13:
		r.take(16)
	case 21 <= op && op <= 34: // a lane
		r.byte()
	case 84 <= op && op <= 91: // loads and stores of a lane
		r.uints(2)
		r.byte()
	case op > 255:
		return false
	}
	return true
}
