package wasi

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// meter instruments a program with a fuel counter that every loop iteration decrements, and that
// traps below zero. Compiled code cannot be preempted, not even by the garbage collector, so an
// endless loop would hang this process. The counter is a global, exported as fuelName, that the
// host refills (see budget):
//
//	loop                       loop
//	  ...              -->       fuel = fuel - 1; if fuel < 0 { unreachable }
//	end                          ...
//	                           end
//
// The overhead is below measurement noise. Every Go function that makes a call has a loop, so this
// covers recursion too.
func meter(wasm []byte) ([]byte, error) {
	sections, err := split(wasm)
	if err != nil {
		return nil, err
	}
	if err := joinData(sections); err != nil {
		return nil, err
	}
	global, err := addFuel(&sections)
	if err != nil {
		return nil, err
	}
	check := fuelCheck(global)
	out := slices.Grow(slices.Clone(wasm[:8]), len(wasm)+len(wasm)/8)
	for _, s := range sections {
		if s.id == sectionCode {
			if s.body, err = meterCode(s.body, check); err != nil {
				return nil, err
			}
		}
		out = append(out, s.id)
		out = binary.AppendUvarint(out, uint64(len(s.body)))
		out = append(out, s.body...)
	}
	return out, nil
}

const fuelName = "lockproof.fuel"

// The sections of a module that matter here, as the binary format numbers them.
const (
	sectionCustom = 0
	sectionImport = 2
	sectionGlobal = 6
	sectionExport = 7
	sectionCode   = 10
)

type section struct {
	id   byte
	body []byte
}

var errMalformed = errors.New("the WebAssembly file is truncated or malformed")

// split returns the sections, without debugging information, whose addresses would be wrong.
func split(wasm []byte) ([]section, error) {
	var all []section
	for r := (reader{b: wasm[8:]}); len(r.b) > 0; {
		id := r.byte()
		body := r.take(r.uint())
		if r.failed {
			return nil, errMalformed
		}
		name := reader{b: body}
		if id == sectionCustom && strings.HasPrefix(string(name.take(name.uint())), ".debug") {
			continue
		}
		all = append(all, section{id, body})
	}
	return all, nil
}

// addFuel declares and exports the counter, and returns its number.
func addFuel(all *[]section) (uint64, error) {
	imported, err := importedGlobals(*all)
	if err != nil {
		return 0, err
	}
	// A mutable i64, initially 0.
	declared, err := addToSection(all, sectionGlobal, []byte{0x7e, 1, 0x42, 0, 0x0b})
	if err != nil {
		return 0, err
	}
	number := imported + declared
	export := append(binary.AppendUvarint(nil, uint64(len(fuelName))), fuelName...)
	_, err = addToSection(all, sectionExport, binary.AppendUvarint(append(export, 3), number))
	return number, err
}

// addToSection appends an element to a section that is a list, and returns how many there were.
func addToSection(all *[]section, id byte, element []byte) (uint64, error) {
	at := slices.IndexFunc(*all, func(s section) bool { return s.id == id })
	if at < 0 {
		at = slices.IndexFunc(*all, func(s section) bool { return s.id > id })
		if at < 0 {
			at = len(*all)
		}
		*all = slices.Insert(*all, at, section{id, append([]byte{1}, element...)})
		return 0, nil
	}
	r := reader{b: (*all)[at].body}
	n := r.uint()
	if r.failed {
		return 0, errMalformed
	}
	(*all)[at].body = slices.Concat(binary.AppendUvarint(nil, n+1), r.b, element)
	return n, nil
}

func importedGlobals(all []section) (n uint64, err error) {
	at := slices.IndexFunc(all, func(s section) bool { return s.id == sectionImport })
	if at < 0 {
		return 0, nil
	}
	r := reader{b: all[at].body}
	for range r.uint() {
		r.take(r.uint())
		r.take(r.uint())
		switch r.byte() {
		case 0: // a function
			r.uint()
		case 1: // a table
			r.byte()
			r.limits()
		case 2: // a memory
			r.limits()
		case 3:
			r.take(2)
			n++
		default:
			r.failed = true
		}
		if r.failed {
			return 0, errMalformed
		}
	}
	return n, nil
}

// fuelCheck returns the code that decrements and tests the counter.
func fuelCheck(global uint64) []byte {
	get := binary.AppendUvarint([]byte{0x23}, global)
	set := binary.AppendUvarint([]byte{0x24}, global)
	lower := slices.Concat(get, []byte{0x42, 1, 0x7d}, set)
	endBelowZero := slices.Concat(get, []byte{0x42, 0, 0x53, 0x04, 0x40, 0x00, 0x0b})
	return append(lower, endBelowZero...)
}

func meterCode(body, check []byte) ([]byte, error) {
	r := reader{b: body}
	n := r.uint()
	out := slices.Grow(binary.AppendUvarint(nil, n), len(body)+len(body)/8)
	var function []byte
	for range n {
		code := r.take(r.uint())
		if r.failed {
			return nil, errMalformed
		}
		var err error
		if function, err = meterFunction(function[:0], code, check); err != nil {
			return nil, err
		}
		out = binary.AppendUvarint(out, uint64(len(function)))
		out = append(out, function...)
	}
	return out, nil
}

// meterFunction appends a function to out, with check at the beginning of each loop, and with shorter jumps.
func meterFunction(out, code, check []byte) ([]byte, error) {
	r := reader{b: code}
	r.uints(2 * int(r.uint())) // local declarations: count and type
	out = append(out, code[:len(code)-len(r.b)]...)
	var j jumps
	for len(r.b) > 0 && !r.failed {
		code = r.b
		var replaced int
		out, replaced = j.next(out, code)
		if replaced > 0 {
			r.take(uint64(replaced))
			continue
		}
		op := r.byte()
		if !r.immediates(op) {
			return nil, fmt.Errorf("the program uses the instruction %#x, which is not supported", op)
		}
		out = append(out, code[:len(code)-len(r.b)]...)
		if op == opLoop {
			out = append(out, check...)
		}
	}
	if r.failed {
		return nil, errMalformed
	}
	return out, nil
}
