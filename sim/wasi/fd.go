package wasi

import (
	"encoding/binary"
	"io"
)

func (p *Process) fdRead(a args) errno {
	d := p.descriptor(a.u32(0))
	if d == nil {
		return errBadFile
	}
	read := func(b []byte) (int, errno) { return p.transfer(d, b, d.file.read) }
	if f, ok := d.file.(diskFile); ok {
		if f.dir {
			return errIsDir
		}
		read = func(b []byte) (int, errno) {
			n := f.readAt(b, d.offset)
			d.offset += n
			return n, 0
		}
	}
	n, e := p.vectors(a.u32(1), a.u32(2), read)
	p.put32(a.u32(3), n)
	return e
}

func (p *Process) fdWrite(a args) errno {
	d := p.descriptor(a.u32(0))
	if d == nil {
		return errBadFile
	}
	write := func(b []byte) (int, errno) { return p.transfer(d, b, d.file.write) }
	f, ok := d.file.(diskFile)
	if !ok {
		p.catchUp()
	} else {
		if f.dir {
			return errIsDir
		}
		write = func(b []byte) (int, errno) {
			if d.flags&flagAppend != 0 {
				d.offset = len(f.data)
			}
			if e := f.writeAt(b, d.offset); e != 0 {
				return 0, e
			}
			d.offset += len(b)
			return len(b), 0
		}
	}
	n, e := p.vectors(a.u32(1), a.u32(2), write)
	p.put32(a.u32(3), n)
	return e
}

// onDisk returns the regular file behind a descriptor.
func (p *Process) onDisk(n uint32) (*descriptor, diskFile, errno) {
	d := p.descriptor(n)
	if d == nil {
		return nil, diskFile{}, errBadFile
	}
	f, ok := d.file.(diskFile)
	switch {
	case !ok:
		return nil, f, errSeekPipe
	case f.dir:
		return nil, f, errIsDir
	}
	return d, f, 0
}

func (p *Process) fdPread(a args) errno {
	_, f, e := p.onDisk(a.u32(0))
	if e != 0 {
		return e
	}
	at := int(a[3])
	n, e := p.vectors(a.u32(1), a.u32(2), func(b []byte) (int, errno) {
		n := f.readAt(b, at)
		at += n
		return n, 0
	})
	p.put32(a.u32(4), n)
	return e
}

func (p *Process) fdPwrite(a args) errno {
	_, f, e := p.onDisk(a.u32(0))
	if e != 0 {
		return e
	}
	at := int(a[3])
	n, e := p.vectors(a.u32(1), a.u32(2), func(b []byte) (int, errno) {
		if e := f.writeAt(b, at); e != 0 {
			return 0, e
		}
		at += len(b)
		return len(b), 0
	})
	p.put32(a.u32(4), n)
	return e
}

func (p *Process) fdSeek(a args) errno {
	d, f, e := p.onDisk(a.u32(0))
	if e != 0 {
		return e
	}
	to := int(int64(a[1]))
	switch int(a.u32(2)) {
	case io.SeekStart:
	case io.SeekCurrent:
		to += d.offset
	case io.SeekEnd:
		to += len(f.data)
	default:
		return errInvalid
	}
	if to < 0 {
		return errInvalid
	}
	d.offset = to
	p.put64(a.u32(3), uint64(to))
	return 0
}

func (p *Process) fdTell(a args) errno {
	d, _, e := p.onDisk(a.u32(0))
	if e == 0 {
		p.put64(a.u32(1), uint64(d.offset))
	}
	return e
}

func (p *Process) fdClose(a args) errno {
	d := p.descriptor(a.u32(0))
	if d == nil {
		return errBadFile
	}
	d.file.close()
	p.files[a.u32(0)] = nil
	return 0
}

func (p *Process) fdSync(a args) errno {
	d := p.descriptor(a.u32(0))
	if d == nil {
		return errBadFile
	}
	f, ok := d.file.(diskFile)
	if !ok {
		return errInvalid
	}
	f.sync()
	return 0
}

func (p *Process) fdStatGet(a args) errno {
	d := p.descriptor(a.u32(0))
	if d == nil {
		return errBadFile
	}
	b := p.bytes(a.u32(1), 24)
	clear(b)
	b[0] = d.file.kind()
	binary.LittleEndian.PutUint16(b[2:], d.flags)
	for i := range b[8:] {
		b[8+i] = 0xff // every right
	}
	return 0
}

func (p *Process) fdStatSetFlags(a args) errno {
	d := p.descriptor(a.u32(0))
	if d == nil {
		return errBadFile
	}
	d.flags = uint16(a.u32(1))
	return 0
}

func (p *Process) fileStatGet(a args) errno {
	d := p.descriptor(a.u32(0))
	if d == nil {
		return errBadFile
	}
	n := &inode{}
	if f, ok := d.file.(diskFile); ok {
		n = f.inode
	}
	p.putFileStat(a.u32(1), n, d.file.kind())
	return 0
}

func (p *Process) putFileStat(at uint32, n *inode, kind byte) {
	b := p.bytes(at, 64)
	clear(b)
	binary.LittleEndian.PutUint64(b, 1) // device
	binary.LittleEndian.PutUint64(b[8:], n.number)
	b[16] = kind
	binary.LittleEndian.PutUint64(b[24:], 1) // links
	binary.LittleEndian.PutUint64(b[32:], uint64(len(n.data)))
	for _, time := range []int{40, 48, 56} {
		binary.LittleEndian.PutUint64(b[time:], unix(n.changed))
	}
}

func (p *Process) fileStatSetSize(a args) errno {
	_, f, e := p.onDisk(a.u32(0))
	if e != 0 {
		return e
	}
	if int64(a[1]) < 0 || a[1] > diskSize {
		return errInvalid
	}
	return f.resize(int(a[1]))
}

// fdReadDir writes entries starting at the cookie. The last may be truncated, in which case the
// program retries with a larger buffer.
func (p *Process) fdReadDir(a args) errno {
	d := p.descriptor(a.u32(0))
	if d == nil {
		return errBadFile
	}
	f, ok := d.file.(diskFile)
	if !ok || !f.dir {
		return errNotDir
	}
	if a[3] == 0 { // rewind: take a snapshot of the names
		d.names = d.names[:0]
		for _, e := range f.entries {
			d.names = append(d.names, e.name)
		}
	}
	b := p.bytes(a.u32(1), a.u32(2))
	used := 0
	for i := int(a[3]); i < len(d.names) && used < len(b); i++ {
		at, found := f.find(d.names[i])
		if !found {
			continue
		}
		n := f.entries[at].node
		var head [24]byte
		binary.LittleEndian.PutUint64(head[:], uint64(i)+1)
		binary.LittleEndian.PutUint64(head[8:], n.number)
		binary.LittleEndian.PutUint32(head[16:], uint32(len(d.names[i])))
		head[20] = diskFile{n}.kind()
		used += copy(b[used:], head[:])
		used += copy(b[used:], d.names[i])
	}
	p.put32(a.u32(4), uint32(used))
	return 0
}

// rootFile is the descriptor of the directory that every path is relative to.
const rootFile = 3

func (p *Process) prestatGet(a args) errno {
	if a.u32(0) != rootFile {
		return errBadFile
	}
	p.put32(a.u32(1), 0) // a directory
	p.put32(a.u32(1)+4, 1)
	return 0
}

func (p *Process) prestatDirName(a args) errno {
	if a.u32(0) != rootFile {
		return errBadFile
	}
	copy(p.bytes(a.u32(1), a.u32(2)), "/")
	return 0
}
