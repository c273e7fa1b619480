//go:build sdk

package container

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/servers/local"
)

func TestKindMissing(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	if _, err := startKindCluster(t.Context()); !local.IsMissing(err) || !strings.Contains(err.Error(), "no kind in PATH") {
		t.Errorf("want a MissingError that names the command, got %v", err)
	}
	t.Setenv("LOCKPROOF_DOCKER", "off")
	onlyInPath(t, "kind", "exit 1")
	if _, err := startKindCluster(t.Context()); !local.IsMissing(err) || !strings.Contains(err.Error(), "LOCKPROOF_DOCKER") {
		t.Errorf("want a MissingError that names the variable, got %v", err)
	}
}

// kind would pull the image by itself. The engine is named where only testcontainers looks.
func TestKindNeedsImage(t *testing.T) {
	withoutImages := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasSuffix(r.URL.Path, "/_ping") && !strings.HasSuffix(r.URL.Path, "/info") {
			w.WriteHeader(http.StatusNotFound)
		}
		fmt.Fprint(w, "{}")
	}))
	defer withoutImages.Close()
	home := t.TempDir()
	properties := "tc.host=tcp://" + withoutImages.Listener.Addr().String()
	if err := os.WriteFile(filepath.Join(home, ".testcontainers.properties"), []byte(properties), 0o600); err != nil {
		t.Fatal(err)
	}
	if !inOwnProcess(t, "HOME="+home, "DOCKER_HOST=") {
		return
	}
	onlyInPath(t, "kind", "exit 1")
	_, err := startKindCluster(t.Context())
	if !local.IsMissing(err) || !strings.Contains(err.Error(), "docker pull "+kindNode) {
		t.Errorf("want a MissingError that names the image, got %v", err)
	}
}

func TestKindIsRequiredWithDocker(t *testing.T) {
	onlyInPath(t, "etcd", "exit 1")
	dir := os.Getenv("PATH")
	if err := os.Link(filepath.Join(dir, "etcd"), filepath.Join(dir, "kube-apiserver")); err != nil {
		t.Fatal(err)
	}
	t.Setenv("KUBEBUILDER_ASSETS", dir)
	t.Setenv("LOCKPROOF_KUBECONFIG", "")
	t.Setenv(local.DockerVariable, "require")
	_, start := Start(t.Context(), "kubernetes")
	k, _ := local.FindKind(Kinds(), "kubernetes")
	_, source := k.Source(t.Context())
	get := k.Install(t.Context(), func(string) {})
	if !local.IsMissing(start) || !local.IsMissing(source) || !local.IsMissing(get) || k.IsChild() {
		t.Errorf("start: %v; source: %v; get: %v; restarts: %v", start, source, get, k.IsChild())
	}
}

func TestKindTouchesNoOtherCluster(t *testing.T) {
	k := &kindCluster{name: "lockproof-test", dir: "/d"}
	for _, arguments := range [][]string{k.createArguments(), k.deleteArguments()} {
		for _, want := range []string{"--name lockproof-test", "--kubeconfig /d/kubeconfig"} {
			if !strings.Contains(strings.Join(arguments, " "), want) {
				t.Errorf("kind %q lacks %s", arguments, want)
			}
		}
	}
	if !slices.Contains(k.createArguments(), "/d/kind.yaml") {
		t.Errorf("kind %q lacks the configuration", k.createArguments())
	}
}

// The error must include kind's output, and the partial cluster must be deleted.
func TestKindFailureCleansUp(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	log := filepath.Join(t.TempDir(), "log")
	onlyInPath(t, "kind", `echo "$1" >>'`+log+`'
case " $* " in *" --quiet "* | *" -q "*) exec 2>/dev/null ;; esac # as kind does, also to its errors
echo "this node is broken" >&2
[ "$1" = delete ]`)
	command := filepath.Join(os.Getenv("PATH"), "kind")
	work, err := os.MkdirTemp("", "lockproof-kind-")
	if err != nil {
		t.Fatal(err)
	}
	k := &kindCluster{command: command, name: "lockproof-test", dir: work}
	if err := k.create(t.Context()); err == nil || !strings.Contains(err.Error(), "this node is broken") {
		t.Errorf("want what kind output, got %v", err)
	}
	for range 2 {
		if err := k.Stop(); err != nil {
			t.Error(err)
		}
	}
	if ran, err := os.ReadFile(log); err != nil || string(ran) != "create\ndelete\n" {
		t.Errorf("it ran %q, %v", ran, err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 0 {
		t.Errorf("left %v, %v", left, err)
	}
}

// onlyInPath makes a shell script the only program in PATH.
func onlyInPath(t *testing.T, name, text string) {
	t.Helper()
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+text+"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
}
