package faketime

import (
	"bytes"
	"debug/buildinfo"
	"os"
	"path/filepath"
	"strconv"

	"github.com/lockproof/lockproof/internal/child"
)

// Reaches returns nil if the running process pid and all its descendants read this clock. It takes all
// of them because it cannot tell a wrapper from the program that it wraps. It finds a descendant whose
// parent has exited only if that is among "others". The error names the remedy, and wraps
// errors.ErrUnsupported.
func (c *Clock) Reaches(pid int, others ...int) error {
	for _, id := range child.Tree(append([]int{pid}, others...)...) {
		dir := "/proc/" + strconv.Itoa(id)
		mapped, err := os.ReadFile(filepath.Join(dir, "maps"))
		switch {
		case os.IsPermission(err):
			return Unsupportedf("the program cannot be inspected (%v); report wall_ns in its description", err)
		case len(mapped) == 0 && id == pid:
			return Unsupportedf("the program exited before it could be inspected; keep it running until its input ends")
		case len(mapped) == 0: // a child that has exited
			continue
		}
		if err := c.reachesProcess(dir, mapped); err != nil {
			return err
		}
	}
	return nil
}

// reachesProcess checks one process, given its directory in /proc and its memory map.
func (c *Clock) reachesProcess(dir string, mapped []byte) error {
	if bytes.Contains(mapped, []byte(c.file(binaryFile))) {
		return nil
	}
	exe := filepath.Join(dir, "exe")
	path, _ := os.Readlink(exe) // only for the message
	name := filepath.Base(path)
	if _, err := buildinfo.ReadFile(exe); err == nil {
		// With cgo it does load libfaketime, but never calls it.
		return Unsupportedf("%s is a Go program, which ignores libfaketime; build it with locksim init --build DIR, and start it directly", name)
	}
	if _, err := installed(); err != nil {
		return err
	}
	if !bytes.Contains(mapped, []byte(c.file(libraryFile))) {
		return Unsupportedf("%s does not load libfaketime; link it dynamically, and pass LD_PRELOAD on to it", name)
	}
	if env, _ := os.ReadFile(filepath.Join(dir, "environ")); !bytes.Contains(env, []byte(c.file(textFile))) {
		return Unsupportedf("%s lacks the settings of libfaketime; pass the whole environment on to it", name)
	}
	return nil
}
