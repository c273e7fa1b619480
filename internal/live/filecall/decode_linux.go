//go:build linux && (amd64 || arm64)

package filecall

import (
	"cmp"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/lockproof/lockproof/internal/live/trace"
)

// maxData is how many bytes of a read or a write are kept. It is far more than a report shows, so that a secret is
// whole when it is masked.
const maxData = 4 << 10

// A decoder turns the registers and the memory of a stopped thread into a Call, and later into its Result.
type decoder struct {
	thread   *trace.Thread
	dir      string
	call     Call
	relevant bool   // the call concerns dir
	base     int32  // the descriptor to which the next path is relative
	output   uint64 // the address to which the call reads, or 0
}

// decode decodes the call before which t is stopped. It returns nil unless that concerns dir.
func decode(t *trace.Thread, dir string) *decoder {
	s := signatures()[t.Call.Number]
	d := &decoder{thread: t, dir: dir, base: unix.AT_FDCWD, call: Call{Op: s.op}}
	for i, p := range s.parameters {
		d.argument(p, t.Call.Args[i], t.Call.Args[i+1])
	}
	if !d.relevant {
		return nil
	}
	return d
}

func (d *decoder) argument(p parameter, value, next uint64) {
	switch p {
	case descriptor:
		d.addFile(d.thread.File(int32(value)))
	case base:
		d.base = int32(value)
	case entry, target:
		d.addPath(d.thread.Text(value), p == target)
	case linkText:
		d.call.Data = d.thread.Text(value)
	default:
		if d.relevant { // the paths come first
			d.detail(p, value, next)
		}
	}
}

func (d *decoder) detail(p parameter, value, next uint64) {
	switch p {
	case input:
		d.call.Data = string(d.thread.Read(value, min(next, maxData)))
	case inputVector:
		d.detail(input, d.thread.Word(value), d.thread.Word(value+8))
	case output:
		d.output = value
	case openHow:
		d.detail(openFlags, d.thread.Word(value), 0)
	case openFlags:
		d.renameIf(value&unix.O_CREAT != 0, "create")
		d.addIf(value&unix.O_EXCL != 0, "O_EXCL")
		d.addIf(value&unix.O_TRUNC != 0, "O_TRUNC")
	case unlinkFlags:
		d.renameIf(value&unix.AT_REMOVEDIR != 0, "rmdir")
	case flockFlags:
		d.renameIf(value&unix.LOCK_UN != 0, "unlock")
		d.addIf(value&unix.LOCK_SH != 0, "LOCK_SH")
		d.addIf(value&unix.LOCK_EX != 0, "LOCK_EX")
		d.addIf(value&unix.LOCK_NB != 0, "LOCK_NB")
	case fcntlCommand:
		command, kind := lockCommands[int32(value)], int16(d.thread.Word(next)) // l_type begins struct flock
		d.relevant = command != ""
		d.addIf(d.relevant, command)
		d.renameIf(kind == unix.F_UNLCK, "unlock")
		d.addIf(kind == unix.F_RDLCK, "F_RDLCK")
		d.addIf(kind == unix.F_WRLCK, "F_WRLCK")
	}
}

// lockCommands are the commands of fcntl(2) that concern other processes.
var lockCommands = map[int32]string{
	unix.F_GETLK: "F_GETLK", unix.F_SETLK: "F_SETLK", unix.F_SETLKW: "F_SETLKW",
	unix.F_OFD_GETLK: "F_OFD_GETLK", unix.F_OFD_SETLK: "F_OFD_SETLK", unix.F_OFD_SETLKW: "F_OFD_SETLKW",
}

func (d *decoder) renameIf(set bool, op string) {
	if set {
		d.call.Op = op
	}
}

func (d *decoder) addIf(set bool, flag string) {
	if set {
		d.call.Args = append(d.call.Args, flag)
	}
}

// addPath adds a path as the program gave it. An empty one stands for the base itself.
func (d *decoder) addPath(path string, follow bool) {
	if path == "" && d.call.Op == "stat" {
		return // like fstat, it is left out: runtimes add several to each open
	}
	if !filepath.IsAbs(path) {
		path = d.thread.File(d.base) + "/" + path // cleaning would be wrong for ".." after a symbolic link
	}
	path = resolveParent(path)
	if _, inside := d.relative(path); follow && !inside {
		path, _ = filepath.EvalSymlinks(path) // empty if there is no such file
	}
	d.addFile(path)
}

// addFile adds a path that is resolved.
func (d *decoder) addFile(path string) {
	if name, inside := d.relative(path); inside {
		path, d.relevant = name, true
	}
	d.call.Args = append(d.call.Args, path)
}

func (d *decoder) relative(path string) (name string, inside bool) {
	name, err := filepath.Rel(d.dir, path)
	return name, err == nil && filepath.IsLocal(name)
}

// resolveParent resolves the symbolic links in the directories of an absolute path, as far as those exist.
func resolveParent(path string) string {
	parent, name := filepath.Split(strings.TrimRight(path, "/"))
	if parent == "" {
		return path
	}
	resolved, err := filepath.EvalSymlinks(parent)
	if err != nil {
		resolved = resolveParent(parent)
	}
	return filepath.Join(resolved, name)
}

// decodeResult decodes the result n of the call, after which the thread is stopped.
func (d *decoder) decodeResult(n int64) Result {
	switch {
	case n < 0: // the kernel's own codes, for a wait that a signal has interrupted, have no names
		return Result{Errno: cmp.Or(unix.ErrnoName(unix.Errno(-n)), "EINTR")}
	case d.output != 0:
		return Result{Data: d.thread.Read(d.output, min(uint64(n), maxData))}
	}
	return Result{}
}
