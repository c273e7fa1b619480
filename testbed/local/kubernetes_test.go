package local

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/testbed/require"
)

// emptyHost hides installed servers, and every program but the named tools. It
// returns the only directory in PATH.
func emptyHost(t *testing.T, tools ...string) string {
	t.Helper()
	bin := t.TempDir()
	for _, tool := range tools {
		path, err := exec.LookPath(tool)
		if err != nil {
			t.Skip(err)
		}
		if err := os.Symlink(path, filepath.Join(bin, tool)); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", bin)
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv("KUBEBUILDER_ASSETS", "")
	return bin
}

// There is no go command here, so any attempt to compile fails.
func TestKubernetesInstallPrefersBinaries(t *testing.T) {
	install := func(t *testing.T, dir string) {
		writeScript(t, dir, "kube-apiserver", "exit 0")
		writeScript(t, dir, "etcd", "exit 0")
	}
	for name, prepare := range map[string]func(t *testing.T, bin string){
		"PATH": install,
		"KUBEBUILDER_ASSETS": func(t *testing.T, _ string) {
			assets := t.TempDir()
			t.Setenv("KUBEBUILDER_ASSETS", assets)
			if err := installKubernetes(t.Context(), func(string) {}); err == nil || !strings.Contains(err.Error(), "KUBEBUILDER_ASSETS") {
				t.Errorf("empty directory: got %v, want an error that names the variable", err)
			}
			install(t, assets)
		},
		"conda-forge": func(t *testing.T, bin string) {
			writeScript(t, bin, "micromamba", `
case "$*" in *kubernetes-server=*) name=kube-apiserver ;; *etcd=*) name=etcd ;; *) exit 1 ;; esac
while [ "$1" != --prefix ]; do shift; done
mkdir -p "$2/bin" && cp "$0" "$2/bin/$name"`)
		},
	} {
		t.Run(name, func(t *testing.T) {
			prepare(t, emptyHost(t, "mkdir", "cp"))
			if err := installKubernetes(t.Context(), func(string) {}); err != nil || !kubernetesInstalled() {
				t.Errorf("not installed: %v", err)
			}
		})
	}
}

func TestKubernetesMissing(t *testing.T) {
	emptyHost(t)
	_, err := StartKubernetes(t.Context())
	var missing *MissingError
	if !errors.As(err, &missing) || !missing.Missing() || !strings.Contains(err.Error(), "`locksim doctor --install kubernetes`") {
		t.Fatalf("want a MissingError with the command, got %v", err)
	}
}

func TestKubernetesMissingTools(t *testing.T) {
	bin := emptyHost(t)
	fetch := func(want string) {
		t.Helper()
		var missing *MissingError
		err := installKubernetes(t.Context(), func(string) {})
		if !errors.As(err, &missing) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("want one line with %q, got %v", want, err)
		}
	}
	fetch("no go in PATH")
	writeScript(t, bin, "go", `echo 'verifying module: checksum mismatch' >&2; exit 1`)
	if err := installKubernetes(t.Context(), func(string) {}); err == nil || !strings.Contains(err.Error(), "checksum mismatch") {
		t.Errorf("want what go output, got %v", err)
	}
	writeScript(t, bin, "go", `exit 0`)
	if err := installKubernetes(t.Context(), func(string) {}); err == nil || kubernetesInstalled() {
		t.Errorf("a build without a program: %v", err)
	}
	t.Chdir(t.TempDir())
	fetch("git clone https://")
	fetch("micromamba")
	if entries, err := os.ReadDir(filepath.Join(os.Getenv("XDG_CACHE_HOME"), "lockproof")); err != nil || len(entries) != 0 {
		t.Errorf("failed builds left %v, %v", entries, err)
	}
}

func TestKubernetesInstallReportsProgress(t *testing.T) {
	bin := emptyHost(t, "seq", "mkdir", "dirname", "cp")
	writeScript(t, bin, "go", `
echo 'go: downloading k8s.io/api v0.36.3' >&2
for i in $(seq 250); do echo "k8s.io/package$i" >&2; done
while [ "$1" != "-o" ]; do shift; done
mkdir -p "$(dirname "$2")" && cp "$0" "$2"`)
	old := filepath.Join(os.Getenv("XDG_CACHE_HOME"), "lockproof", "kubernetes-"+kubernetesVersion+"-old")
	if err := os.MkdirAll(old, 0o755); err != nil {
		t.Fatal(err)
	}
	var steps []string
	for range 2 {
		if err := installKubernetes(t.Context(), func(line string) { steps = append(steps, line) }); err != nil {
			t.Fatal(err)
		}
	}
	output := strings.Join(steps, "\n")
	if !kubernetesInstalled() || len(steps) != 7 || !strings.Contains(output, "fetching k8s.io/api v0.36.3") || !strings.Contains(output, "compiled 200 packages") {
		t.Errorf("it said:\n%s", output)
	}
	if _, err := os.Stat(old); err != nil {
		t.Error("what was built from another source is gone:", err)
	}
	t.Chdir(t.TempDir())
	if !kubernetesInstalled() {
		t.Error("outside a checkout what was built is not found")
	}
}

// This test compiles for minutes, so it runs only where CI requires that.
func TestKubernetesCompileAndStart(t *testing.T) {
	slow.Test(t)
	if !require.Required("kubernetes") {
		t.Skip("set LOCKPROOF_REQUIRE=kubernetes to build the API server")
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	if os.Getenv("GOCACHE") == "" {
		t.Setenv("GOCACHE", filepath.Join(cache, "go-build")) // what was compiled before stays
	}
	emptyHost(t, "go")
	if err := installKubernetes(t.Context(), func(string) {}); err != nil {
		t.Fatal(err)
	}
	if got := start(t, kubernetesKind).Describe(); !strings.Contains(got, kubernetesVersion) {
		t.Errorf("started %q, want %s", got, kubernetesVersion)
	}
}
