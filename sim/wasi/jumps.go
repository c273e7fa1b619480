package wasi

import "encoding/binary"

// WebAssembly has no goto. So the Go compiler makes each function a loop around a table of all places in it, and
// each jump a turn of that loop. In machine code that is an indirect jump, which is slow. But a
// jump forward can leave the blocks up to its place directly, which is the same to the program:
//
//	loop
//	  block block block
//	    local.get 0, br_table [a b c]
//	  end  a: ...  i32.const 2, local.set 0, br to the loop     -->  ..., br to c
//	  end  b: ...
//	  end  c: ...
//	end

// jumps follows the instructions of one function, and knows where its jumps lead.
type jumps struct {
	depth  uint64   // of blocks that are open
	loop   uint64   // depth inside of the loop around the table
	open   uint64   // depth inside of the innermost block around the table that has not ended
	places []uint64 // for each entry of the table, the depth inside of the block at whose end it leads
	// lastLoop is the depth inside of a loop of which nothing but the beginnings of blocks has been seen, or 0.
	lastLoop uint64
}

// next is called with the code from each instruction on. If a faster one does the same as the first n bytes, it is
// appended to out. Otherwise n is 0.
func (j *jumps) next(out, code []byte) (_ []byte, n int) {
	loop := j.lastLoop
	j.lastLoop = 0
	plain := len(code) > 1 && code[1] == noResult
	switch code[0] {
	case opLoop:
		if j.depth++; plain {
			j.lastLoop = j.depth
		}
	case opBlock:
		if j.depth++; plain {
			j.lastLoop = loop
		}
	case opIf:
		j.depth++
	case opEnd:
		j.depth--
		j.open = min(j.open, j.depth)
	case opLocalGet:
		if loop > 0 {
			return j.table(out, code, loop)
		}
	case opConst:
		return j.jump(out, code)
	}
	return out, 0
}

// table notes the table at the beginning of code, if there is one. Every call takes its first entry, so that is
// tried first.
func (j *jumps) table(out, code []byte, loop uint64) (_ []byte, n int) {
	r := reader{b: code[1:]}
	if r.uint() != 0 || r.byte() != opBranchTable {
		return out, 0
	}
	j.loop, j.open, j.places = loop, j.depth, nil
	for left := r.uint(); left > 0 && !r.failed; left-- {
		j.places = append(j.places, j.depth-r.uint())
	}
	if r.uint(); r.failed || !j.ahead(0) {
		return out, 0
	}
	n = len(code) - len(r.b)
	out = binary.AppendUvarint(append(out, opLocalGet, 0, opIsZero, opBranchIf), j.depth-j.places[0])
	return append(out, code[:n]...), n
}

// jump shortens the jump forward at the beginning of code, if there is one.
func (j *jumps) jump(out, code []byte) (_ []byte, n int) {
	r := reader{b: code[1:]}
	entry := uint64(r.signed())
	if r.byte() != opLocalSet || r.uint() != 0 || r.byte() != opBranch {
		return out, 0
	}
	label := len(code) - len(r.b)
	if j.depth-r.uint() != j.loop || r.failed || !j.ahead(entry) {
		return out, 0
	}
	return binary.AppendUvarint(append(out, code[:label]...), j.depth-j.places[entry]), len(code) - len(r.b)
}

// ahead reports whether an entry of the table leads to the end of a block in the loop that has not ended yet.
func (j *jumps) ahead(entry uint64) bool {
	return entry < uint64(len(j.places)) && j.loop < j.places[entry] && j.places[entry] <= j.open
}
