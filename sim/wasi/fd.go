package wasi

import (
	"encoding/binary"
	"io"
)

// onDescriptor returns a system call whose first argument is an open descriptor.
func onDescriptor(call func(*Process, *descriptor, args) errno) func(*Process, args) errno {
	return func(p *Process, a args) errno {
		d := p.descriptor(a.u32(0))
		if d == nil {
			return errBadFile
		}
		return call(p, d, a)
	}
}

// onRegular returns a system call whose first argument is the descriptor of a regular file.
func onRegular(call func(*Process, *diskFile, args) errno) func(*Process, args) errno {
	return onDescriptor(func(p *Process, d *descriptor, a args) errno {
		f, ok := d.file.(*diskFile)
		switch {
		case !ok:
			return errSeekPipe
		case f.dir:
			return errIsDir
		}
		return call(p, f, a)
	})
}

func (p *Process) fdRead(d *descriptor, a args) errno {
	n, e := p.vectors(a.u32(1), a.u32(2), p.blocking(d, d.file.read))
	p.put32(a.u32(3), n)
	return e
}

func (p *Process) fdWrite(d *descriptor, a args) errno {
	switch f, onDisk := d.file.(*diskFile); {
	case !onDisk:
		p.catchUp()
	case d.flags&flagAppend != 0:
		f.offset = len(f.data)
	}
	n, e := p.vectors(a.u32(1), a.u32(2), p.blocking(d, d.file.write))
	p.put32(a.u32(3), n)
	return e
}

func (p *Process) fdPread(f *diskFile, a args) errno {
	at := &diskFile{inode: f.inode, offset: int(a[3])}
	n, e := p.vectors(a.u32(1), a.u32(2), at.read)
	p.put32(a.u32(4), n)
	return e
}

func (p *Process) fdPwrite(f *diskFile, a args) errno {
	at := &diskFile{inode: f.inode, offset: int(a[3])}
	n, e := p.vectors(a.u32(1), a.u32(2), at.write)
	p.put32(a.u32(4), n)
	return e
}

func (p *Process) fdSeek(f *diskFile, a args) errno {
	to := int(int64(a[1]))
	switch int(a.u32(2)) {
	case io.SeekStart:
	case io.SeekCurrent:
		to += f.offset
	case io.SeekEnd:
		to += len(f.data)
	default:
		return errInvalid
	}
	if to < 0 {
		return errInvalid
	}
	f.offset = to
	p.put64(a.u32(3), uint64(to))
	return 0
}

func (p *Process) fdTell(f *diskFile, a args) errno {
	p.put64(a.u32(1), uint64(f.offset))
	return 0
}

func (p *Process) fdClose(d *descriptor, a args) errno {
	d.file.close()
	p.files[a.u32(0)] = nil
	return 0
}

func (p *Process) fdSync(d *descriptor, _ args) errno {
	f, ok := d.file.(*diskFile)
	if !ok {
		return errInvalid
	}
	f.sync()
	return 0
}

func (p *Process) fdStatGet(d *descriptor, a args) errno {
	b := p.bytes(a.u32(1), 24)
	clear(b)
	b[0] = d.file.kind()
	binary.LittleEndian.PutUint16(b[2:], d.flags)
	for i := range b[8:] {
		b[8+i] = 0xff // every right
	}
	return 0
}

func (p *Process) fdStatSetFlags(d *descriptor, a args) errno {
	d.flags = uint16(a.u32(1))
	return 0
}

func (p *Process) fileStatGet(d *descriptor, a args) errno {
	n := &inode{}
	if f, ok := d.file.(*diskFile); ok {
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
		binary.LittleEndian.PutUint64(b[time:], uint64(max(0, n.changed)))
	}
}

func (p *Process) fileStatSetSize(f *diskFile, a args) errno {
	if int64(a[1]) < 0 || a[1] > diskSize {
		return errInvalid
	}
	return f.resize(int(a[1]))
}

// fdReadDir writes entries starting at the cookie. The last may be truncated, in which case the
// program retries with a larger buffer.
func (p *Process) fdReadDir(d *descriptor, a args) errno {
	f, ok := d.file.(*diskFile)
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
		head[20] = n.kind()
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
