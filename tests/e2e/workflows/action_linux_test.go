package workflows_test

import (
	"cmp"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/lockproof/lockproof/internal/slow"
)

// action is the part of action.yml that can run without GitHub.
type action struct {
	Inputs map[string]struct{ Default string }
	Runs   struct {
		Steps []struct {
			Run string
			Env map[string]string
		}
	}
}

func readAction(t *testing.T) (a action) {
	t.Helper()
	if err := yaml.Unmarshal([]byte(readFile(t, checkout, "action.yml")), &a); err != nil {
		t.Fatal(err)
	}
	return a
}

func readFile(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

var inputExpression = regexp.MustCompile(`^\$\{\{ inputs\.([\w-]+) \}\}$`)

// run runs the shell steps in a new workspace until one fails, and returns the exit code of the
// last. The workspace then has the files "summary" and "outputs". temp is RUNNER_TEMP.
func (a action) run(t *testing.T, temp string, with map[string]string) (workspace string, code int) {
	t.Helper()
	root, err := filepath.Abs(checkout)
	if err != nil {
		t.Fatal(err)
	}
	inputs := map[string]string{}
	for name, input := range a.Inputs {
		inputs[name] = input.Default
	}
	maps.Copy(inputs, with)
	workspace = t.TempDir()
	for _, step := range a.Runs.Steps {
		if step.Run == "" {
			continue
		}
		cmd := exec.CommandContext(t.Context(), "bash", "-eo", "pipefail", "-c", step.Run)
		cmd.Dir = workspace
		cmd.Env = append(cmd.Environ(), "GITHUB_ACTION_PATH="+root, "RUNNER_TEMP="+temp, "PATH="+temp+":"+os.Getenv("PATH"),
			"GITHUB_OUTPUT=outputs", "GITHUB_PATH=path", "GITHUB_STEP_SUMMARY=summary")
		for name, value := range step.Env {
			cmd.Env = append(cmd.Env, name+"="+inputs[inputExpression.ReplaceAllString(value, "$1")])
		}
		out, err := cmd.CombinedOutput()
		t.Logf("%s: %v\n%s", step.Run, err, out)
		if err != nil {
			return workspace, cmd.ProcessState.ExitCode()
		}
	}
	return workspace, 0
}

// An expression in a script would let an input inject commands.
func TestActionHasNoExpressionInScripts(t *testing.T) {
	for _, step := range readAction(t).Runs.Steps {
		if strings.Contains(step.Run, "${{") {
			t.Errorf("pass the value in env: %s", step.Run)
		}
	}
}

func TestActionVerdict(t *testing.T) {
	slow.Test(t)
	a, temp := readAction(t), t.TempDir()
	// The test must not install packages.
	for _, name := range []string{"sudo", "apt-get"} {
		if err := os.WriteFile(filepath.Join(temp, name), []byte("#!/bin/sh\nexit 1\n"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	const accept = "locksim probe --subject natslock --baseline 'known bugs' --update-baseline"
	for _, c := range []struct {
		name    string
		with    map[string]string
		code    int
		summary string
	}{
		{"correct lock", map[string]string{"subject": "reference", "args": "--only release/\n--ttl 2s"}, 0, `: ok\n\n    OK +reference`},
		{"buggy lock", map[string]string{"subject": "natslock"}, 1, `: violation\n(?s:.*)two holders`},
		{"baseline", map[string]string{"subject": "natslock", "build": accept, "baseline": "known bugs"}, 0, `: ok\n(?s:.*)no new violation`},
		{"application", map[string]string{
			"backend": "none", "command": `sh -c 'while echo a tick; do sleep 0.1; done'`, "work": "a tick",
		}, 1, `: violation\n(?s:.*)VIOLATION +sh`},
		{"no regression", map[string]string{"subject": "reference", "against": "reference"}, 0, `lockbench peers: ok\n(?s:.*)not more than 10% worse`},
		{"regression", map[string]string{"subject": "reference/fair", "against": "reference"}, 1, `lockbench peers: failed\n(?s:.*)reference/fair is more`},
		{"against a baseline", map[string]string{"subject": "reference", "against": "reference", "baseline": "known"}, 3, `does not go with`},
		{"open quote", map[string]string{"command": "sh -c 'true"}, 3, `: could not run\n(?s:.*)quote`},
		{"help", map[string]string{"subject": "natslock", "args": "-h"}, 3, `: could not run`},
		{"accept all", map[string]string{"subject": "natslock", "baseline": "known", "args": "--update-baseline"}, 3, `would accept every finding`},
		{"no subject", map[string]string{}, 3, `: could not run\n.*\n.*required`},
		{"failed build", map[string]string{"subject": "reference", "build": "false; true"}, 3, `: could not run`},
		{"shell syntax", map[string]string{"subject": "$(echo reference)"}, 3, `: could not run\n(?s:.*)\$\(echo reference\)`},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.with["backend"] = cmp.Or(c.with["backend"], "sim")
			workspace, code := a.run(t, temp, c.with)
			summary := readFile(t, workspace, "summary")
			if code != c.code || !regexp.MustCompile(c.summary).MatchString(summary) {
				t.Fatalf("exit code %d, want %d and a summary that matches %q:\n%s", code, c.code, c.summary, summary)
			}
			if code != 3 {
				_, folder, _ := strings.Cut(readFile(t, workspace, "outputs"), "folder=")
				folder, _, _ = strings.Cut(folder, "\n")
				readFile(t, workspace, folder, "report.html")
			}
		})
	}
}
