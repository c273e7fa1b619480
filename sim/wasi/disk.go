package wasi

import (
	"path"
	"slices"
	"strings"
	"time"
)

// diskSize is the capacity of a Disk.
const diskSize = 1 << 30

// Disk is an in-memory file system that outlives the processes that use it. Like a real one, it
// survives a process crash, but after a power loss it has only what was synced: a file's data if
// the file was, and a new name if its directory was.
type Disk struct {
	root  *inode
	last  uint64 // last inode number
	used  int
	dirty []*inode // changed since they were last synced
	now   func() time.Duration
}

type inode struct {
	disk    *Disk
	number  uint64
	dir     bool
	links   int // names
	data    []byte
	entries []entry // sorted by name
	changed time.Duration

	// The state that survives a power loss.
	synced        []byte
	syncedEntries []entry
	clean         int  // length of the prefix of data that equals synced
	dirty         bool // it is in disk.dirty
	dirtySince    time.Duration
}

type entry struct {
	name string
	node *inode
}

// NewDisk returns an empty disk. now provides file times.
func NewDisk(now func() time.Duration) *Disk {
	d := &Disk{now: now}
	d.root = d.create(true)
	return d
}

func (d *Disk) create(dir bool) *inode {
	d.last++
	return &inode{disk: d, number: d.last, dir: dir, changed: d.now()}
}

// LosePower discards everything that was not synced.
func (d *Disk) LosePower() {
	d.used = 0
	d.root.restore()
	d.dirty = nil
}

func (n *inode) restore() {
	n.data, n.clean, n.dirty = slices.Clone(n.synced), len(n.synced), false
	n.disk.used += len(n.data)
	n.entries = slices.Clone(n.syncedEntries)
	for _, e := range n.entries {
		e.node.restore()
		e.node.links = 1
	}
}

// How long the operating system buffers changes that are not synced.
const (
	syncNamesAfter = 5 * time.Second
	syncDataAfter  = 30 * time.Second
)

// WriteBack syncs old changes, like the operating system's periodic writeback.
func (d *Disk) WriteBack() {
	now := d.now()
	for _, n := range slices.Clone(d.dirty) {
		after := syncDataAfter
		if n.dir {
			after = syncNamesAfter
		}
		if now-n.dirtySince >= after {
			n.sync()
		}
	}
}

// touch marks n dirty: its data from offset from, or its entries.
func (n *inode) touch(from int) {
	n.changed = n.disk.now()
	n.clean = min(n.clean, from)
	if !n.dirty {
		n.dirty, n.dirtySince = true, n.changed
		n.disk.dirty = append(n.disk.dirty, n)
	}
}

func (n *inode) sync() {
	if !n.dirty {
		return
	}
	n.synced = append(n.synced[:n.clean], n.data[n.clean:]...)
	n.clean = len(n.synced)
	n.syncedEntries = slices.Clone(n.entries)
	n.dirty = false
	n.disk.dirty = slices.DeleteFunc(n.disk.dirty, func(other *inode) bool { return other == n })
}

func (n *inode) find(name string) (int, bool) {
	return slices.BinarySearchFunc(n.entries, name, func(e entry, name string) int { return strings.Compare(e.name, name) })
}

func (n *inode) link(name string, to *inode) {
	i, found := n.find(name)
	to.links++
	if found {
		n.entries[i].node.unref()
		n.entries[i].node = to
	} else {
		n.entries = slices.Insert(n.entries, i, entry{name, to})
	}
	n.touch(0)
}

func (n *inode) unlink(name string) {
	if i, found := n.find(name); found {
		n.entries[i].node.unref()
		n.entries = slices.Delete(n.entries, i, i+1)
		n.touch(0)
	}
}

// unref drops a link to n, and frees its space with the last one.
func (n *inode) unref() {
	n.links--
	if n.links == 0 {
		n.disk.used -= len(n.data)
	}
}

// lookup resolves an absolute path to its directory, base name and file. found is nil if the file
// does not exist, and dir is nil if the directory does not.
func (d *Disk) lookup(file string) (dir *inode, name string, found *inode) {
	file = path.Clean("/" + file)
	if file == "/" {
		return nil, "", d.root
	}
	dir = d.root
	for rest := file[1:]; ; {
		name, next, more := strings.Cut(rest, "/")
		i, ok := dir.find(name)
		switch {
		case !more && ok:
			return dir, name, dir.entries[i].node
		case !more:
			return dir, name, nil
		case !ok || !dir.entries[i].node.dir:
			return nil, "", nil
		}
		dir, rest = dir.entries[i].node, next
	}
}

// pathTo returns the path from n to a directory below it.
func (n *inode) pathTo(dir *inode) (_ string, found bool) {
	if n == dir {
		return "", true
	}
	for _, e := range n.entries {
		if rest, found := e.node.pathTo(dir); found {
			return path.Join(e.name, rest), true
		}
	}
	return "", false
}

func (n *inode) resize(size int) errno {
	grown := size - len(n.data)
	if n.disk.used+grown > diskSize {
		return errNoSpace
	}
	n.disk.used += grown
	n.touch(min(size, len(n.data)))
	if grown <= 0 {
		n.data = n.data[:size]
		return 0
	}
	n.data = append(n.data, make([]byte, grown)...)
	return 0
}

func (n *inode) writeAt(b []byte, at int) errno {
	if end := at + len(b); end > len(n.data) {
		if e := n.resize(end); e != 0 {
			return e
		}
	}
	n.touch(at)
	copy(n.data[at:], b)
	return 0
}
