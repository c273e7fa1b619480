package wasi

import (
	"sync"

	"github.com/tetratelabs/wazero/experimental"
)

// memories are those of processes that have ended, for the next ones. The operating system takes longer to
// provide new memory than it takes to clear it.
type memories struct {
	mu   sync.Mutex
	free [][]byte // zeros
}

// memoryStep is by how much a memory grows at least, so that it is seldom copied.
const memoryStep = 16 << 20

// mostKept is the size of the largest memory that is used again.
const mostKept = 4 * memoryStep

// Allocate implements experimental.MemoryAllocator.
func (m *memories) Allocate(_, most uint64) experimental.LinearMemory {
	m.mu.Lock()
	defer m.mu.Unlock()
	l := &linear{from: m, most: most}
	if n := len(m.free); n > 0 {
		l.b, m.free = m.free[n-1], m.free[:n-1]
	}
	return l
}

// linear is the memory of a process.
type linear struct {
	from *memories
	most uint64
	b    []byte // up to its capacity, zeros follow
}

// Reallocate implements experimental.LinearMemory.
func (l *linear) Reallocate(size uint64) []byte {
	if size > uint64(cap(l.b)) {
		grown := make([]byte, size, min(l.most, (size+size/4)/memoryStep*memoryStep+memoryStep))
		copy(grown, l.b)
		l.b = grown
	}
	l.b = l.b[:size]
	return l.b
}

// Free implements experimental.LinearMemory.
func (l *linear) Free() {
	if cap(l.b) > mostKept {
		return
	}
	clear(l.b)
	l.from.mu.Lock()
	defer l.from.mu.Unlock()
	l.from.free = append(l.from.free, l.b[:0])
	l.b = nil
}
