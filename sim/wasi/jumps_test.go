package wasi

import (
	"bytes"
	"slices"
	"testing"
)

func TestJumpsRewritesOnlyForward(t *testing.T) {
	block, end := []byte{opBlock, noResult}, []byte{opEnd}
	jump := func(entry, label byte) []byte { return []byte{opConst, entry, opLocalSet, 0, opBranch, label} }
	// function has three jump targets, with code at the first, where label 2 is the loop.
	function := func(first, code []byte) []byte {
		return slices.Concat([]byte{0, opLoop, noResult}, block, block, block,
			first, []byte{opLocalGet, 0, opBranchTable, 3, 0, 1, 2, 2}, end, code, end, end, end, end)
	}
	within := func(code []byte) []byte { return slices.Concat(block, code, end) }
	for name, c := range map[string]struct{ code, want []byte }{
		"to the next place":     {jump(1, 2), jump(1, 0)},
		"to the one after it":   {jump(2, 2), jump(2, 1)},
		"out of a block":        {within(jump(2, 3)), within(jump(2, 2))},
		"back":                  {jump(0, 2), jump(0, 2)},
		"back, out of a block":  {within(jump(0, 3)), within(jump(0, 3))},
		"beyond the table":      {jump(3, 2), jump(3, 2)},
		"not through the table": {jump(1, 1), jump(1, 1)},
	} {
		got, err := meterFunction(nil, function(nil, c.code), nil)
		if want := function([]byte{opLocalGet, 0, opIsZero, opBranchIf, 0}, c.want); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s: % x, %v; want % x", name, got, err, want)
		}
	}
	busy := function([]byte{0x10, 0}, jump(1, 2)) // a call in each iteration, which a direct jump would skip
	if got, err := meterFunction(nil, busy, nil); err != nil || !bytes.Equal(got, busy) {
		t.Errorf("a loop that does more than jump: % x, %v", got, err)
	}
}
