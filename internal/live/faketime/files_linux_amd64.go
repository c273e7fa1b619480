package faketime

// This file deals with files, whose times and locks belong to the host and not to a Skipper.

import (
	"fmt"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/lockproof/lockproof/internal/live/trace"
)

func (s *Skipper) fileRules() []trace.Rule {
	// look returns the rule for a call whose argument number arg points to where it stores its result.
	look := func(call uint64, arg int, decode func(*trace.Thread, uint64) fileStatus) trace.Rule {
		return trace.Rule{Call: call, Enter: func(t *trace.Thread) {
			if s.members[t.Process].role == program {
				t.AfterCall(func(result int64) {
					if result == 0 {
						s.noteLook(t, decode(t, t.Call.Args[arg]))
					}
				})
			}
		}}
	}
	return []trace.Rule{
		look(unix.SYS_STAT, 1, decodeStat),
		look(unix.SYS_LSTAT, 1, decodeStat),
		look(unix.SYS_FSTAT, 1, decodeStat),
		look(unix.SYS_NEWFSTATAT, 2, decodeStat),
		look(unix.SYS_STATX, 4, decodeStatx),
		{Call: unix.SYS_FLOCK, When: []trace.Condition{trace.Bits(1, unix.LOCK_NB|unix.LOCK_UN, 0)}, Enter: s.awaitLock},
		{Call: unix.SYS_FCNTL, When: []trace.Condition{trace.Equal(1, unix.F_SETLKW)}, Enter: s.awaitLock},
		{Call: unix.SYS_FCNTL, When: []trace.Condition{trace.Equal(1, unix.F_OFD_SETLKW)}, Enter: s.awaitLock},
	}
}

// awaitLock keeps time from being skipped while t waits for the lock of a file. Its holder may be a process on another
// clock, such as that of another probe.
func (s *Skipper) awaitLock(t *trace.Thread) {
	s.threads[t].locking = true
	t.AfterCall(func(int64) { s.threads[t].locking = false })
}

// A fileStatus is what stat(2) tells about a file.
type fileStatus struct {
	id      fileID
	regular bool
	// changed is the time of the file's last change, since 1970.
	changed time.Duration
}

type fileID struct{ device, inode uint64 }

func decodeStat(t *trace.Thread, address uint64) fileStatus {
	var st unix.Stat_t
	copy(bytesOf(&st), t.Read(address, uint64(len(bytesOf(&st)))))
	return fileStatus{fileID{st.Dev, st.Ino}, st.Mode&unix.S_IFMT == unix.S_IFREG, time.Duration(st.Ctim.Nano())}
}

func decodeStatx(t *trace.Thread, address uint64) fileStatus {
	var st unix.Statx_t
	copy(bytesOf(&st), t.Read(address, uint64(len(bytesOf(&st)))))
	changed := time.Duration(st.Ctime.Sec)*time.Second + time.Duration(st.Ctime.Nsec)
	return fileStatus{fileID{unix.Mkdev(st.Dev_major, st.Dev_minor), st.Ino}, st.Mode&unix.S_IFMT == unix.S_IFREG, changed}
}

// identify returns the ID of a file of the host, or the zero value if there is no such file.
func identify(path string) fileID {
	var st unix.Stat_t
	_ = unix.Stat(path, &st)
	return fileID{st.Dev, st.Ino}
}

// noteLook fails a program that seems to take the time from a file, such as a heartbeat file or /proc/uptime.
//
// The kernel stamps files by the host's clock, and too coarsely for a stamp to be converted. Whether a program uses a
// stamp cannot be seen either, and runtimes ask for the status of every file that they open. So the sign is that a
// process comes back, after a jump, to a file that has changed since the Skipper started.
func (s *Skipper) noteLook(t *trace.Thread, f fileStatus) {
	if !f.regular {
		return
	}
	if f.changed < s.began && f.id != s.uptime {
		return
	}
	name := fileName(t)
	// The kernel's own files seem to have changed whenever it has generated them anew.
	if f.id != s.uptime && (strings.HasPrefix(name, "/proc/") || strings.HasPrefix(name, "/sys/")) {
		return
	}
	looked := s.members[t.Process].looked
	first, again := looked[f.id]
	if !again {
		looked[f.id] = s.Skipped()
	} else if s.Skipped()-first >= longDelay {
		s.fail(t.Process, fmt.Sprintf("may take the time from %s, which has the host's", name))
	}
}

// fileName names the file in the call of t, which is one of the variants of stat(2).
func fileName(t *trace.Thread) string {
	switch t.Call.Number {
	case unix.SYS_STAT, unix.SYS_LSTAT:
		return t.Text(t.Call.Args[0])
	case unix.SYS_NEWFSTATAT, unix.SYS_STATX:
		if path := t.Text(t.Call.Args[1]); path != "" {
			return path
		}
	}
	return t.File(int32(t.Call.Args[0]))
}
