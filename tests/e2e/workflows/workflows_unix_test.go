//go:build unix

// Package workflows_test runs the commands of action.yml and examples/github-actions against buggy locks.
package workflows_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/lockproof/lockproof/internal/slow"
)

const checkout = "../../.."

// workflowCommands returns the run steps of a workflow in examples/github-actions.
func workflowCommands(t *testing.T, name string) []string {
	t.Helper()
	var workflow struct {
		Jobs map[string]struct{ Steps []struct{ Run string } }
	}
	text, err := os.ReadFile(filepath.Join(checkout, "examples", "github-actions", name))
	if err == nil {
		err = yaml.Unmarshal(text, &workflow)
	}
	if err != nil {
		t.Fatal(err)
	}
	var commands []string
	for _, job := range workflow.Jobs {
		for _, step := range job.Steps {
			if step.Run != "" {
				commands = append(commands, strings.TrimSpace(step.Run))
			}
		}
	}
	return commands
}

// userRepo is the directory of a repository as the workflows expect it.
type userRepo string

// newUserRepo returns a repository with an example as ./mylock, and a root package without tests.
func newUserRepo(t *testing.T, example string) userRepo {
	t.Helper()
	root, err := filepath.Abs(checkout)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := os.Symlink(root, dir+"/lockproof"); err != nil {
		t.Fatal(err)
	}
	// With the real path of the checkout, the build cache applies.
	userRepo(dir).run(t, "cp -R lockproof/examples/"+example+` mylock
		mv mylock/go.mod mylock/go.sum .
		go mod edit -replace "github.com/lockproof/lockproof=$(readlink lockproof)"
		echo package user >doc.go`, 0)
	return userRepo(dir)
}

// run runs a shell command, which must exit with the given code, and returns its output.
func (r userRepo) run(t *testing.T, command string, want int) string {
	t.Helper()
	bin := filepath.Join(string(r), "gobin")
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", command)
	cmd.Dir = string(r)
	cmd.Env = append(cmd.Environ(), "GOWORK=", "GOBIN="+bin, "PATH="+bin+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != want {
		t.Fatalf("%s: %v, want exit code %d\n%s", command, err, want, out)
	}
	return string(out)
}

// violation matches the first line of a violation. The locks have races, and may also stay locked.
var violation = regexp.MustCompile(`(?:(?:mutual-exclusion|progress):|: probe) (.+)`)

// replay runs the command that pattern finds in out. It must show a violation that out reports.
func (r userRepo) replay(t *testing.T, out, pattern string) {
	t.Helper()
	command := regexp.MustCompile(pattern).FindString(out)
	if command == "" {
		t.Fatalf("no match for %s in\n%s", pattern, out)
	}
	again := r.run(t, command, 1)
	if found := violation.FindStringSubmatch(again); len(found) < 2 || !strings.Contains(strings.Join(strings.Fields(out), " "), found[1]) {
		t.Errorf("%s shows\n%s\nwant a violation of\n%s", command, again, out)
	}
}

func TestWorkflowLock(t *testing.T) {
	slow.Test(t)
	repo := newUserRepo(t, "ownlock")
	// A number of seeds overrides the time budget, so that the machine's speed does not matter.
	job := strings.Join(workflowCommands(t, "lock.yml"), "\n") + " -locktest.seeds=60"
	repo.run(t, job, 0)
	out := repo.run(t, `export GOFLAGS="$GOFLAGS -tags=bug"; `+job, 1)
	repo.replay(t, out, `go test .*`)
	repo.run(t, "grep -rq 'locktest.seed=' _artifacts", 0)
}

func TestWorkflowNightly(t *testing.T) {
	slow.Test(t)
	root, err := filepath.Abs(checkout)
	if err != nil {
		t.Fatal(err)
	}
	// In place of the action and the user's library, this installs locksim and selects a lock
	// that fails with nearly every seed.
	repo := userRepo(t.TempDir())
	repo.run(t, "go -C '"+root+"' install ./cmd/locksim", 0)
	t.Setenv("SUBJECT", "doclock-reused")
	t.Setenv("BACKEND", "sim")
	commands := workflowCommands(t, "nightly.yml")
	// The last budget counts. However short, it has one seed for each group of faults.
	out := repo.run(t, commands[len(commands)-1]+" --budget 1ns", 1)
	repo.replay(t, out, `locksim run .*--seed \d+.*`)
	repo.replay(t, out, `locksim replay .*`)
	repo.run(t, "ls run/report.html", 0)
}
