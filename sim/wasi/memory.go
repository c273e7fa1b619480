package wasi

import (
	"sync"

	"github.com/tetratelabs/wazero/experimental"
)

// memoryPool recycles the linear memories of exited processes. Clearing memory is faster than
// getting it from the operating system.
type memoryPool struct {
	mu   sync.Mutex
	free [][]byte // zeros
}

// memoryStep is the minimum growth of a memory, so that it is rarely copied.
const memoryStep = 16 << 20

// maxPooled is the size of the largest memory that is recycled.
const maxPooled = 4 * memoryStep

// Allocate implements experimental.MemoryAllocator.
func (m *memoryPool) Allocate(_, limit uint64) experimental.LinearMemory {
	m.mu.Lock()
	defer m.mu.Unlock()
	l := &linear{pool: m, limit: limit}
	if n := len(m.free); n > 0 {
		l.b, m.free = m.free[n-1], m.free[:n-1]
	}
	return l
}

// linear is the memory of a process.
type linear struct {
	pool  *memoryPool
	limit uint64
	b     []byte // zero beyond its length
}

// Reallocate implements experimental.LinearMemory.
func (l *linear) Reallocate(size uint64) []byte {
	if size > uint64(cap(l.b)) {
		grown := make([]byte, size, min(l.limit, (size+size/4)/memoryStep*memoryStep+memoryStep))
		copy(grown, l.b)
		l.b = grown
	}
	l.b = l.b[:size]
	return l.b
}

// Free implements experimental.LinearMemory.
func (l *linear) Free() {
	if cap(l.b) > maxPooled {
		return
	}
	clear(l.b)
	l.pool.mu.Lock()
	defer l.pool.mu.Unlock()
	l.pool.free = append(l.pool.free, l.b[:0])
	l.b = nil
}
