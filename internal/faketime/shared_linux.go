package faketime

import (
	"os"
	"sync/atomic"
	"syscall"
	"unsafe"
)

// sharedInt is an int64 in a mapped file.
type sharedInt struct{ mapped []byte }

func mapInt(path string) (sharedInt, error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return sharedInt{}, err
	}
	defer f.Close()
	mapped, err := syscall.Mmap(int(f.Fd()), 0, sharedSize, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
	return sharedInt{mapped}, os.NewSyscallError("mmap", err)
}

func (s *sharedInt) store(n int64) { (*atomic.Int64)(unsafe.Pointer(&s.mapped[0])).Store(n) }

func (s *sharedInt) close() error {
	mapped := s.mapped
	s.mapped = nil
	if mapped == nil {
		return nil
	}
	return syscall.Munmap(mapped)
}
