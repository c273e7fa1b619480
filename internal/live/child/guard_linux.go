package child

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"syscall"
)

// guardScript keeps a variable group_MARK for each family, with the ID of the root's process group. Each line of its
// input sets or unsets such a variable. The input ends when this process dies, and the script then kills the families.
const guardScript = `
while read -r line; do eval "$line"; done
marks=
for word in $(set); do
	case $word in group_[0-9]*=*)
		name=${word%%=*}
		eval "kill -9 -\$$name"
		marks="$marks|${name#group_}"
	esac
done
[ "$marks" ] && cd /proc || exit
marks="(${marks#|})"
kill -9 $(grep -lsaE "` + MarkVariable + `=$marks|^Max file locks +$marks " [0-9]*/environ [0-9]*/limits | cut -d/ -f1)
`

// guard is shared by all families, so that starting a process does not cost the start of a shell too.
var guard = guardShell{families: map[*Family]bool{}}

// A guardShell kills families if this process dies. It runs guardScript for as long as it has any family.
type guardShell struct {
	mu       sync.Mutex
	families map[*Family]bool
	shell    *exec.Cmd // nil unless the shell has been started
	input    io.Writer // of the shell
}

// add guards f, unless no shell can be started.
func (g *guardShell) add(f *Family) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.families[f] = true
	if g.shell == nil || g.announce(f) != nil {
		g.restart()
	}
}

// remove undoes add.
func (g *guardShell) remove(f *Family) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.families, f)
	if len(g.families) == 0 {
		g.stop()
	} else if g.shell != nil {
		fmt.Fprintf(g.input, "unset group_%d\n", f.mark) // if somebody has killed the shell, add replaces it
	}
}

// announce tells the shell about f.
func (g *guardShell) announce(f *Family) error {
	_, err := fmt.Fprintf(g.input, "group_%d=%d\n", f.mark, f.root)
	return err
}

// restart starts a new shell, and tells it about all families.
func (g *guardShell) restart() {
	g.stop()
	shell := exec.Command("/bin/sh", "-c", guardScript)
	shell.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	shell.Env = []string{} // the script would see any other variable too
	if path := os.Getenv("PATH"); path != "" {
		shell.Env = []string{"PATH=" + path}
	}
	input, err := shell.StdinPipe()
	if err != nil || shell.Start() != nil {
		return
	}
	g.shell = shell
	g.input = input
	for f := range g.families {
		_ = g.announce(f) // if the shell has failed, add replaces it
	}
}

// stop ends the shell, which then kills nothing.
func (g *guardShell) stop() {
	if g.shell != nil {
		_ = g.shell.Process.Kill()
		_ = g.shell.Wait()
		g.shell = nil
	}
}
