package local

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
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

func TestKubernetesInstallSources(t *testing.T) {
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
			if err := installKubernetes(t.Context(), func(string) {}); err != nil {
				t.Fatal(err)
			}
			if _, err := findKubernetes(); err != nil {
				t.Errorf("not installed: %v", err)
			}
		})
	}
}

func TestKubernetesMissing(t *testing.T) {
	emptyHost(t)
	_, err := kubernetesKind.Start(t.Context())
	var missing *MissingError
	if !errors.As(err, &missing) || !missing.Missing() || !strings.Contains(err.Error(), "`locksim doctor --install kubernetes`") {
		t.Fatalf("want a MissingError with the command, got %v", err)
	}
}

func TestKubernetesFailedInstallNamesAlternatives(t *testing.T) {
	bin := emptyHost(t)
	install := func() (output string) {
		t.Helper()
		err := installKubernetes(t.Context(), func(line string) { output += line })
		for _, want := range []string{"conda", "in PATH or", "KUBEBUILDER_ASSETS", "setup-envtest", "kind", "LOCKPROOF_KUBECONFIG"} {
			if !IsMissing(err) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
				t.Errorf("want one line of a MissingError with %q, got %v", want, err)
			}
		}
		return output
	}
	install()
	writeScript(t, bin, "conda", "echo 'no such platform'; exit 1")
	if output := install(); !strings.Contains(output, "no such platform") {
		t.Errorf("want what conda output, got %q", output)
	}
	if entries, err := os.ReadDir(filepath.Join(os.Getenv("XDG_CACHE_HOME"), "lockproof")); err != nil || len(entries) != 0 {
		t.Errorf("it left %v, %v", entries, err)
	}
}
