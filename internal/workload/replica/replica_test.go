//go:build linux

package replica_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/apptest"
	"github.com/lockproof/lockproof/internal/workload/replica"
)

func TestDetachedProcessesEnd(t *testing.T) {
	t.Parallel()
	pids := filepath.Join(t.TempDir(), "pids")
	script := `sleep 0.2; (env -i setsid sleep 600 & echo $! >>` + pids + `); sleep 0.2; TOKEN=hunter3;` +
		`echo "$TOKEN {name} {unknown} ${port}."; false`
	_, err := apptest.Run(t, "none", subjects.Application{Command: []string{"sh", "-c", script}, Work: "tick"})
	if err == nil || !strings.Contains(err.Error(), "xxxxx replica-0 {unknown} .") {
		t.Errorf("got %v", err)
	}
	text, _ := os.ReadFile(pids)
	for pid := range strings.FieldsSeq(string(text)) {
		if command, _ := os.ReadFile("/proc/" + pid + "/cmdline"); len(command) > 0 {
			t.Errorf("process %s has outlived the run", pid)
		}
	}
	if len(text) == 0 {
		t.Error("no process has detached")
	}
}

func TestWithoutSecrets(t *testing.T) {
	a := replica.WithoutSecrets(&subjects.Application{
		Command: []string{"app", "--secret-key", "-hunter1", "--password", "hunter2 hunter3", "-H", "Authorization: Bearer hunter4", "--use-token", "--kept",
			"postgres://{user}:{password}@{address}", "--token={name}", "redis://:hunter5@{address}"},
		Setup: `setup --api-key "hunter6 hunter7"; MYSQL_PWD=hunter8; ls`,
	})
	got := strings.Join(a.Command, " ") + a.Setup
	if strings.Contains(got, "hunter") || !strings.Contains(got, "--kept postgres://{user}:{password}@{address} --token={name}") {
		t.Errorf("got %s", got)
	}
}
