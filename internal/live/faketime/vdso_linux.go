//go:build linux && (amd64 || arm64)

package faketime

// This file patches the vDSO of a process.
//
// The vDSO is a complete ELF file, padded to whole pages. The patch goes at the end of the last page, where nothing is
// used at run time. It has three parts:
//
//	the offsets     one for each clock, which the tracer rewrites whenever they change
//	the original    the address of the kernel's clock_gettime
//	the code        stubCode, which has a replacement for each function in stubEntries
//
// The kernel's code stays as it is. A program finds the replacements because it looks its functions up by name when it
// starts, and the patch has changed their symbols by then. The first write gives the process its own copy of a page,
// so no other process is affected.

import (
	"bytes"
	"debug/elf"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"
	"unsafe"
)

// offsets has what is added to each clock, by the clock's ID. Greater and negative IDs are clocks of CPU time.
type offsets [16]time.Duration

// The positions in the patch. stubCode depends on them.
const (
	originalAt = int(unsafe.Sizeof(offsets{}))
	codeAt     = originalAt + 8
)

// A vdso is the patched vDSO of one process.
type vdso struct {
	process int
	memory  *os.File
	// start and end are the addresses of its pages, and patch is that of the patch.
	start, end, patch uint64
}

// openVDSO returns the vDSO of a process. It does not write the patch, which a process has if its parent had it.
func openVDSO(process int) (*vdso, error) {
	start, end, err := findVDSO(process)
	if err != nil {
		return nil, err
	}
	memory, err := openMemory(process)
	const alignment = 16
	patch := (end - uint64(codeAt+len(stubCode))) &^ (alignment - 1)
	return &vdso{process: process, memory: memory, start: start, end: end, patch: patch}, err
}

// patchVDSO patches the vDSO of a process that has just loaded a program.
func patchVDSO(process int) (*vdso, error) {
	v, err := openVDSO(process)
	if err != nil {
		return nil, err
	}
	if err := v.install(); err != nil {
		return nil, errors.Join(err, v.memory.Close())
	}
	return v, nil
}

// inherit is like openVDSO for a child of v's process, but quicker.
func (v *vdso) inherit(child int) (*vdso, error) {
	memory, err := openMemory(child)
	return &vdso{process: child, memory: memory, start: v.start, end: v.end, patch: v.patch}, err
}

// openMemory opens the file through which a tracer can write even the read-only pages of a process.
func openMemory(process int) (*os.File, error) {
	return os.OpenFile(fmt.Sprintf("/proc/%d/mem", process), os.O_RDWR, 0)
}

// findVDSO returns the addresses at which the vDSO of a process begins and ends.
func findVDSO(process int) (start, end uint64, err error) {
	maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", process))
	if err != nil {
		return 0, 0, err
	}
	if len(maps) == 0 {
		return 0, 0, io.EOF // the process has been killed
	}
	for line := range strings.Lines(string(maps)) {
		if strings.HasSuffix(line, " [vdso]\n") {
			_, err := fmt.Sscanf(line, "%x-%x", &start, &end)
			return start, end, err
		}
	}
	return 0, 0, errors.New("it has no vDSO")
}

// install writes the patch, with offsets of 0.
func (v *vdso) install() error {
	image := make([]byte, v.end-v.start)
	if _, err := v.memory.ReadAt(image, int64(v.start)); err != nil {
		return err
	}
	at := int(v.patch - v.start)
	original, err := redirectSymbols(image, at)
	if err != nil {
		return err
	}
	clear(image[at:])
	binary.LittleEndian.PutUint64(image[at+originalAt:], v.start+original)
	copy(image[at+codeAt:], stubCode)
	_, err = v.memory.WriteAt(image, int64(v.start))
	return err
}

// redirectSymbols changes the symbols in the image of a vDSO, for a patch at the given position. It returns the position
// of the kernel's clock_gettime.
func redirectSymbols(image []byte, patch int) (original uint64, err error) {
	f, err := elf.NewFile(bytes.NewReader(image))
	if err != nil {
		return 0, err
	}
	if f.Class != elf.ELFCLASS64 {
		return 0, errors.New("it is a 32-bit program")
	}
	for _, segment := range f.Progs {
		if segment.Off+segment.Filesz > uint64(patch) {
			return 0, errors.New("its vDSO has no room for a patch")
		}
	}
	symbols, err := f.DynamicSymbols()
	if err != nil {
		return 0, err
	}
	// The table begins with a null symbol, which DynamicSymbols leaves out.
	table := image[f.SectionByType(elf.SHT_DYNSYM).Offset+elf.Sym64Size:]
	for i, symbol := range symbols {
		name := strings.TrimPrefix(strings.TrimPrefix(symbol.Name, "__vdso_"), "__kernel_")
		if entry, replaced := stubEntries[name]; replaced {
			value := table[i*elf.Sym64Size+int(unsafe.Offsetof(elf.Sym64{}.Value)):]
			binary.LittleEndian.PutUint64(value, uint64(patch+codeAt+entry))
		}
		if name == "clock_gettime" {
			original = symbol.Value
		}
	}
	if original == 0 {
		return 0, errors.New("its vDSO lacks clock_gettime")
	}
	return original, nil
}

// write changes the offsets in the patch.
func (v *vdso) write(o offsets) error {
	_, err := v.memory.WriteAt(bytesOf(&o), int64(v.patch))
	return err
}

// contains reports whether an address is in v, which may be nil.
func (v *vdso) contains(address uint64) bool {
	return v != nil && v.start <= address && address < v.end
}

// bytesOf returns the memory of *p.
func bytesOf[T any](p *T) []byte { return unsafe.Slice((*byte)(unsafe.Pointer(p)), unsafe.Sizeof(*p)) }
