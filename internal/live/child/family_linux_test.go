package child

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"testing"
)

// detaches is a script that waits for a line. It then starts a child that has a session of its own, no environment and
// no parent, and prints the ID of that child.
const detaches = `read -r _; (env -i setsid sh -c 'echo $$; exec sleep 600' &); exec sleep 600`

// startFamily starts a script that waits for a line, and then prints the ID of a descendant. The script inherits
// the given files.
func startFamily(t *testing.T, script string, files ...*os.File) (f *Family, descendant int) {
	t.Helper()
	f = NewFamily()
	cmd := exec.Command("sh", "-c", script)
	cmd.Env = append(os.Environ(), f.Variable())
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.ExtraFiles = files
	input, inputErr := cmd.StdinPipe()
	output, outputErr := cmd.StdoutPipe()
	if err := errors.Join(inputErr, outputErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	f.Adopt(cmd.Process.Pid)
	t.Cleanup(func() {
		_ = syscall.Kill(-f.root, syscall.SIGKILL)
		f.Kill()
		_ = cmd.Wait()
	})
	fmt.Fprintln(input)
	if _, err := fmt.Fscanln(bufio.NewReader(output), &descendant); err != nil {
		t.Fatal(err)
	}
	return f, descendant
}

func TestTree(t *testing.T) {
	f, grandchild := startFamily(t, `read -r _; sh -c 'sleep 600 & echo $!; wait'; exit`)
	for name, tree := range map[string][]int{"Tree": Tree(f.root), "without lists": walk([]int{f.root}, scanChildren())} {
		if len(tree) != 3 || tree[0] != f.root || tree[2] != grandchild {
			t.Errorf("%s: got %v, want %d, its child and %d", name, tree, f.root, grandchild)
		}
	}
}

func TestOwnTree(t *testing.T) {
	_, grandchild := startFamily(t, `read -r _; sh -c 'sleep 600 & echo $!; wait'; exit`)
	if tree := OwnTree(); tree[0] != os.Getpid() || !slices.Contains(tree, grandchild) {
		t.Errorf("got %v, want this process first, and %d", tree, grandchild)
	}
}

func TestMembers(t *testing.T) {
	for name, script := range map[string]string{
		"only the limit":    detaches,
		"only the variable": `read -r _; (prlimit --locks=unlimited setsid sh -c 'echo $$; read -r _ <&3' &) 3<&0; exec sleep 600`,
		"only the group":    `read -r _; (prlimit --locks=unlimited env -i sh -c 'echo $$; exec sleep 600' &); exec sleep 600`,
	} {
		t.Run(name, func(t *testing.T) {
			f, orphan := startFamily(t, script)
			other, otherOrphan := startFamily(t, script)
			members := f.Members()
			if !slices.Contains(members, orphan) || slices.Contains(members, other.root) || slices.Contains(members, otherOrphan) {
				t.Errorf("got %v, want %d, and neither %d nor %d", members, orphan, other.root, otherOrphan)
			}
		})
	}
}

func TestOlderProcessesAreSkipped(t *testing.T) {
	f, _ := startFamily(t, detaches)
	candidates := f.candidates()
	if f.forks == 0 || newestID() < f.root || hostForks()-f.forks > maxYoung {
		t.Skip("the host does not tell its newest ID, or its IDs may have started over")
	}
	if slices.Min(candidates) != f.root {
		t.Errorf("the candidates of %d are %v", f.root, candidates)
	}
}

func TestMembersAfterIDsStartOver(t *testing.T) {
	started, orphan := startFamily(t, detaches)
	for name, f := range map[string]Family{
		"the newest ID is below the root": {mark: started.mark, root: 1 << 30, forks: started.forks},
		"the IDs have come full circle":   {mark: started.mark, root: orphan + 1, forks: started.forks - maxYoung},
	} {
		if marked := f.Marked(); !slices.Contains(marked, orphan) {
			t.Errorf("%s: got %v, want %d", name, marked, orphan)
		}
	}
}

// The end of the shell's input stands for the death of this process.
func TestOneShellGuardsAllFamilies(t *testing.T) {
	ended, held, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer ended.Close()
	startFamily(t, detaches, held)
	_ = guard.shell.Process.Kill() // the next family must replace the shell
	_, _ = guard.shell.Process.Wait()
	startFamily(t, detaches, held)
	spared, sparedOrphan := startFamily(t, detaches)
	guard.remove(spared)
	startFamily(t, detaches, held)

	if err := errors.Join(held.Close(), guard.input.(io.Closer).Close()); err != nil {
		t.Fatal(err)
	}
	_, _ = guard.shell.Process.Wait()
	_, _ = io.ReadAll(ended) // returns once all processes of the three families have ended
	if Memory([]int{spared.root}) == 0 || Memory([]int{sparedOrphan}) == 0 {
		t.Error("the shell has killed a family that was removed")
	}
}
