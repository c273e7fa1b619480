package wasi

import (
	"path"
	"strings"
)

// absolute resolves a path relative to an open directory.
func (p *Process) absolute(dir, at, size uint32) (string, errno) {
	d := p.descriptor(dir)
	if d == nil {
		return "", errBadFile
	}
	opened, onDisk := d.file.(*diskFile)
	if !onDisk || !opened.dir {
		return "", errNotDir
	}
	base, found := p.options.Disk.root.pathTo(opened.inode)
	if !found {
		return "", errNoFile // it was removed
	}
	return path.Join("/", base, p.text(at, size)), 0
}

// Flags of path_open, as WASI numbers them.
const (
	openCreate    = 1
	openDirectory = 2
	openExclusive = 4
	openTruncate  = 8
)

func (p *Process) pathOpen(a args) errno {
	name, e := p.absolute(a.u32(0), a.u32(2), a.u32(3))
	if e != 0 {
		return e
	}
	f, found, e := p.device(name)
	if !found {
		f, e = p.openOnDisk(name, a.u32(4))
	}
	if e != 0 {
		return e
	}
	p.put32(a.u32(8), p.open(f, uint16(a.u32(7))))
	return 0
}

func (p *Process) openOnDisk(name string, how uint32) (file, errno) {
	dir, base, n := p.options.Disk.lookup(name)
	switch {
	case n == nil && (dir == nil || how&openCreate == 0):
		return nil, errNoFile
	case n == nil:
		n = p.options.Disk.create(false)
		dir.link(base, n)
	case how&openCreate != 0 && how&openExclusive != 0:
		return nil, errExists
	case how&openDirectory != 0 && !n.dir:
		return nil, errNotDir
	case how&openTruncate != 0:
		if e := n.resize(0); e != 0 {
			return nil, e
		}
	}
	return &diskFile{inode: n}, 0
}

func (p *Process) pathCreateDirectory(a args) errno {
	name, e := p.absolute(a.u32(0), a.u32(1), a.u32(2))
	if e != 0 {
		return e
	}
	dir, base, n := p.options.Disk.lookup(name)
	switch {
	case n != nil:
		return errExists
	case dir == nil:
		return errNoFile
	}
	dir.link(base, p.options.Disk.create(true))
	return 0
}

func (p *Process) pathFileStatGet(a args) errno {
	name, e := p.absolute(a.u32(0), a.u32(2), a.u32(3))
	if e != 0 {
		return e
	}
	_, _, n := p.options.Disk.lookup(name)
	if n == nil {
		return errNoFile
	}
	p.putFileStat(a.u32(4), n, n.kind())
	return 0
}

func (p *Process) pathUnlinkFile(a args) errno { return p.remove(a, false) }

func (p *Process) pathRemoveDirectory(a args) errno { return p.remove(a, true) }

// remove removes a name, which must be that of an empty directory if isDir is set, and otherwise of a file.
func (p *Process) remove(a args, isDir bool) errno {
	name, e := p.absolute(a.u32(0), a.u32(1), a.u32(2))
	if e != 0 {
		return e
	}
	dir, base, n := p.options.Disk.lookup(name)
	switch {
	case n == nil:
		return errNoFile
	case dir == nil:
		return errInvalid
	case n.dir && !isDir:
		return errIsDir
	case !n.dir && isDir:
		return errNotDir
	case len(n.entries) > 0:
		return errNotEmpty
	}
	dir.unlink(base)
	return 0
}

func (p *Process) pathRename(a args) errno {
	from, e := p.absolute(a.u32(0), a.u32(1), a.u32(2))
	if e != 0 {
		return e
	}
	to, e := p.absolute(a.u32(3), a.u32(4), a.u32(5))
	if e != 0 {
		return e
	}
	return p.options.Disk.rename(from, to)
}

func (d *Disk) rename(from, to string) errno {
	dir, base, n := d.lookup(from)
	newDir, newBase, old := d.lookup(to)
	switch {
	case n == nil || newDir == nil:
		return errNoFile
	case dir == nil, strings.HasPrefix(to, from+"/"):
		return errInvalid
	case old == n:
		return 0
	case old != nil && old.dir != n.dir:
		return errNotDir
	case old != nil && len(old.entries) > 0:
		return errNotEmpty
	}
	newDir.link(newBase, n) // first, so that n keeps its space
	dir.unlink(base)
	return 0
}

func (p *Process) pathLink(a args) errno {
	from, e := p.absolute(a.u32(0), a.u32(2), a.u32(3))
	if e != 0 {
		return e
	}
	to, e := p.absolute(a.u32(4), a.u32(5), a.u32(6))
	if e != 0 {
		return e
	}
	_, _, n := p.options.Disk.lookup(from)
	dir, base, old := p.options.Disk.lookup(to)
	switch {
	case old != nil:
		return errExists
	case n == nil || dir == nil:
		return errNoFile
	case n.dir:
		return errNotAllowed
	}
	dir.link(base, n)
	return 0
}
