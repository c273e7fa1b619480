package wasi

import "encoding/binary"

// WebAssembly has no goto, so the Go compiler turns each function into a loop around a branch
// table, and each jump into an iteration of that loop. That compiles to a slow indirect jump. A
// forward jump can instead branch straight out of the enclosing blocks, with the same effect:
//
//	loop
//	  block block block
//	    local.get 0, br_table [a b c]
//	  end  a: ...  i32.const 2, local.set 0, br to the loop     -->  ..., br to c
//	  end  b: ...
//	  end  c: ...
//	end

// jumps tracks the block structure of one function in order to rewrite its forward jumps.
type jumps struct {
	depth   uint64   // of blocks that are open
	loop    uint64   // depth inside of the loop around the table
	open    uint64   // depth inside of the innermost block around the table that has not ended
	targets []uint64 // for each table entry, the depth inside the block whose end it branches to
	// lastLoop is the depth inside a loop that so far contains only block openings, or 0.
	lastLoop uint64
}

// next is called with the code starting at each instruction. If it can replace the first n bytes
// with faster code, it appends that to out. Otherwise n is 0.
func (j *jumps) next(out, code []byte) (_ []byte, n int) {
	loop := j.lastLoop
	j.lastLoop = 0
	plain := len(code) > 1 && code[1] == noResult
	switch code[0] {
	case opLoop:
		j.depth++
		if plain {
			j.lastLoop = j.depth
		}
	case opBlock:
		j.depth++
		if plain {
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

// table records the branch table at the start of code, if any. Every call takes its first entry, so
// a fast path for that is emitted first.
func (j *jumps) table(out, code []byte, loop uint64) (_ []byte, n int) {
	r := reader{b: code[1:]}
	if r.uint() != 0 || r.byte() != opBranchTable {
		return out, 0
	}
	j.loop, j.open, j.targets = loop, j.depth, nil
	for left := r.uint(); left > 0 && !r.failed; left-- {
		j.targets = append(j.targets, j.depth-r.uint())
	}
	r.uint()
	if r.failed || !j.ahead(0) {
		return out, 0
	}
	n = len(code) - len(r.b)
	out = binary.AppendUvarint(append(out, opLocalGet, 0, opIsZero, opBranchIf), j.depth-j.targets[0])
	return append(out, code[:n]...), n
}

// jump rewrites the forward jump at the start of code, if any.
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
	return binary.AppendUvarint(append(out, code[:label]...), j.depth-j.targets[entry]), len(code) - len(r.b)
}

// ahead reports whether a table entry branches to the end of a block that is still open inside the
// loop.
func (j *jumps) ahead(entry uint64) bool {
	return entry < uint64(len(j.targets)) && j.loop < j.targets[entry] && j.targets[entry] <= j.open
}
