package workflows_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// A runner runs single steps of .ci/action with only the basic commands, and mocks of others, in its PATH.
// Its directory is the home, the workspace and RUNNER_TEMP.
type runner struct {
	*testing.T
	dir string
}

func newRunner(t *testing.T) runner {
	t.Helper()
	r := runner{t, t.TempDir()}
	for _, name := range []string{".ci/action", ".ci/install-kind", "internal/servers/container/kind.go"} {
		r.write("source/"+name, readFile(t, checkout, name))
	}
	r.write("path/.keep", "")
	for name := range strings.FieldsSeq("bash cat dirname find grep mktemp sed sha256sum sort tee touch tr uname xargs") {
		path, err := exec.LookPath(name)
		if err == nil {
			err = os.Symlink(path, filepath.Join(r.dir, "path", name))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return r
}

func (r runner) write(name, text string) {
	r.Helper()
	path := filepath.Join(r.dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		r.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
		r.Fatal(err)
	}
}

// mock writes a program that adds its call to the step's outputs, and then runs the script.
func (r runner) mock(name, script string) {
	r.Helper()
	r.write(name, "#!/bin/sh\necho \"${0##*/} $*\" >>\"$GITHUB_OUTPUT\"\n"+script)
}

// step runs a step, and returns its outputs.
func (r runner) step(name string, env ...string) string {
	r.Helper()
	r.write("outputs", "")
	cmd := exec.CommandContext(r.Context(), r.dir+"/source/.ci/action", name)
	cmd.Dir = r.dir
	cmd.Env = []string{"PATH=" + r.dir + "/path", "HOME=" + r.dir, "RUNNER_TEMP=" + r.dir,
		"GITHUB_OUTPUT=" + r.dir + "/outputs", "GITHUB_STEP_SUMMARY=summary"}
	for _, step := range readAction(r.T).Runs.Steps {
		for variable := range step.Env {
			cmd.Env = append(cmd.Env, variable+"=")
		}
	}
	cmd.Env = append(cmd.Env, env...)
	out, err := cmd.CombinedOutput()
	r.Logf("%s: %v\n%s", name, err, out)
	return readFile(r.T, r.dir, "outputs")
}

func TestActionInstallsOnlyMissingTools(t *testing.T) {
	for _, c := range []struct{ backend, has, want string }{
		{"redis", "", "go=install"},
		{"redis", "go", ""},
		{"kubernetes-annotation", "go", "conda=install"},
		{"docstore-mongodb", "go", "conda=install"},
		{"etcd", "go mamba", ""},
		{"docstore-dynamodb", "go", "java=install"},
	} {
		r := newRunner(t)
		for name := range strings.FieldsSeq(c.has) {
			r.mock("path/"+name, "")
		}
		key, tools, _ := strings.Cut(r.step("plan", "INPUT_BACKEND="+c.backend), "\n")
		if !strings.HasPrefix(key, "key=") || strings.TrimSpace(tools) != c.want {
			t.Errorf("for %s with %q, the plan is %q and %q, want a key and %q", c.backend, c.has, key, tools, c.want)
		}
	}
}

func TestActionGetsTheServer(t *testing.T) {
	for backend, wants := range map[string][]string{
		"kind":     {"go install sigs.k8s.io/kind@v", "./cmd/lockproof-full", "locksim doctor --install kind"},
		"dynamodb": {"locksim doctor --install dynamodb\nJava /jdk25", "locksim probe"},
	} {
		r := newRunner(t)
		r.mock("path/go", "")
		r.mock("lockproof/locksim", `echo "Java $JAVA_HOME" >>"$GITHUB_OUTPUT"`)
		calls := r.step("probe", "INPUT_SUBJECT=reference", "INPUT_BACKEND="+backend, "JAVA_HOME=/jdk17", "SERVER_JAVA_HOME=/jdk25")
		for _, want := range wants {
			if !strings.Contains(calls, want) {
				t.Errorf("for %s, there is no %q in\n%s", backend, want, calls)
			}
		}
	}
}

func TestActionCachesWhatLocksimHasBuilt(t *testing.T) {
	r := newRunner(t)
	r.mock("path/go", `while [ "$1" != -o ]; do shift; done; cat "$0" >"$2"; command -p chmod +x "$2"`)
	r.mock("lockproof/locksim", "")
	installed := time.Now().Add(-time.Hour)
	if err := os.Chtimes(r.dir+"/lockproof/locksim", installed, installed); err != nil {
		t.Fatal(err)
	}
	if got := r.step("keep", "KEY=k"); got != "key=k\n" {
		t.Errorf("without lockproof-full, the outputs are %q", got)
	}
	r.mock(".cache/lockproof/lockproof-full-0123/lockproof-full", "")
	if got := r.step("keep", "KEY=k"); !strings.HasSuffix(got, "key=k-lockproof-full\n") {
		t.Errorf("with lockproof-full, the outputs are %q", got)
	}
}
