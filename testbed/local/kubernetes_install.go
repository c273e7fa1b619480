package local

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/lockproof/lockproof/internal/checkout"
	"github.com/lockproof/lockproof/internal/child"
)

// kubernetesVersion is the release of Kubernetes that installKubernetes compiles.
const kubernetesVersion = "v1.36.3"

// kubebuilderVariable names a directory with kube-apiserver and etcd, as set up by
// controller-runtime's setup-envtest.
const kubebuilderVariable = "KUBEBUILDER_ASSETS"

var kubernetesPackage = condaPackage{server: "kubernetes", name: "kubernetes-server", title: "Kubernetes",
	version: "1.34.3", program: "kube-apiserver", size: "100 MB"}

const (
	// kubernetesFolder is the module in a checkout that pins what is compiled.
	kubernetesFolder = "docker/kubernetes"
	// kubernetesModule is that module's name.
	kubernetesModule = "github.com/lockproof/lockproof/docker/kubernetes"

	kubernetesOtherwise = ", put kube-apiserver and etcd in PATH, or set " + KubernetesVariable + " to the file of a running cluster"
	kubernetesCheckout  = "install micromamba or conda to download it instead, run this in " + checkout.Clone + kubernetesOtherwise
	kubernetesGo        = "install Go (https://go.dev/dl)" + kubernetesOtherwise
)

// kubernetesPrograms are the paths of a control plane's executables.
type kubernetesPrograms struct{ apiServer, etcd string }

// kubernetesInstalled reports whether kube-apiserver and etcd are available.
func kubernetesInstalled() bool {
	_, err := findKubernetes()
	return err == nil
}

// findKubernetes looks in the places that installKubernetes lists. The error is a
// *MissingError, unless KUBEBUILDER_ASSETS is set to a directory without them.
func findKubernetes() (kubernetesPrograms, error) {
	if dir := os.Getenv(kubebuilderVariable); dir != "" {
		programs, err := kubernetesIn(dir)
		if err != nil {
			err = fmt.Errorf("servers: %s: %w", kubebuilderVariable, err)
		}
		return programs, err
	}
	apiServer, noAPIServer := apiServerProgram()
	etcd, noEtcd := etcdProgram()
	if noAPIServer == nil && noEtcd == nil {
		return kubernetesPrograms{apiServer, etcd}, nil
	}
	dir, err := compiledKubernetesDir()
	if err != nil {
		return kubernetesPrograms{}, err
	}
	programs, err := kubernetesIn(dir)
	switch {
	case err == nil:
		return programs, nil
	case noAPIServer == nil:
		return programs, &MissingError{"kubernetes", "no etcd in PATH", installCommand("kubernetes") + kubernetesOtherwise}
	}
	return programs, &MissingError{"kubernetes", "no kube-apiserver in PATH", installCommand("kubernetes") + kubernetesOtherwise}
}

func apiServerProgram() (string, error) {
	if program, err := exec.LookPath(kubernetesPackage.program); err == nil {
		return program, nil
	}
	return kubernetesPackage.find("no kube-apiserver in PATH", "install it")
}

func kubernetesIn(dir string) (programs kubernetesPrograms, err error) {
	if dir, err = filepath.Abs(dir); err != nil {
		return programs, err
	}
	if programs.apiServer, err = exec.LookPath(filepath.Join(dir, "kube-apiserver")); err != nil {
		return programs, err
	}
	programs.etcd, err = exec.LookPath(filepath.Join(dir, "etcd"))
	return programs, err
}

func compiledKubernetesDir() (string, error) {
	cache, err := serverCache()
	return filepath.Join(cache, "kubernetes-compiled-"+kubernetesVersion), err
}

// serverCache returns the directory for downloaded and compiled servers.
func serverCache() (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("servers: no cache directory: %w", err)
	}
	return filepath.Join(cache, "lockproof"), nil
}

// findKubernetesSource looks for a checkout in the working directory and above.
// The module's source cannot be embedded here: it is a module of its own, so
// that its hundreds of requirements do not become this module's.
func findKubernetesSource() (string, error) {
	if dir, found := checkout.Find(kubernetesFolder + "/go.mod"); found {
		source := filepath.Join(dir, filepath.FromSlash(kubernetesFolder))
		text, err := os.ReadFile(filepath.Join(source, "go.mod"))
		if first, _, _ := strings.Cut(string(text), "\n"); err == nil && strings.TrimSpace(first) == "module "+kubernetesModule {
			return source, nil
		}
	}
	return "", &MissingError{"kubernetes", "its API server is built from " + kubernetesFolder +
		", which is not in this directory or a parent", kubernetesCheckout}
}

// installKubernetes makes kube-apiserver and etcd available. It takes the first of:
//
//   - the directory that KUBEBUILDER_ASSETS names;
//   - PATH;
//   - conda-forge, if micromamba, mamba or conda is in PATH;
//   - a build of the versions pinned in docker/kubernetes, which needs a checkout
//     and takes some minutes.
//
// The last two go into the user's cache directory. progress
// receives one line for each step. A missing checkout or go command is a
// *MissingError. A failed installation leaves nothing that counts as installed.
func installKubernetes(ctx context.Context, progress func(line string)) error {
	if _, err := findKubernetes(); !IsMissing(err) {
		return err
	}
	if findConda() != "" {
		err := kubernetesPackage.get(ctx, progress, apiServerProgram)
		if err == nil {
			err = installEtcd(ctx, progress)
		}
		if err == nil || ctx.Err() != nil {
			return err
		}
		progress(err.Error()) // conda-forge lacks some platforms
	}
	return compileKubernetes(ctx, progress)
}

func compileKubernetes(ctx context.Context, progress func(line string)) error {
	source, err := findKubernetesSource()
	if err != nil {
		return err
	}
	tool, err := exec.LookPath("go")
	if err != nil {
		return &MissingError{"kubernetes", "its API server is built with Go, and there is no go in PATH", kubernetesGo}
	}
	dir, err := compiledKubernetesDir()
	if err != nil {
		return err
	}
	cache := filepath.Dir(dir)
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return fmt.Errorf("servers: Kubernetes: %w", err)
	}
	work, err := os.MkdirTemp(cache, ".kubernetes-")
	if err != nil {
		return fmt.Errorf("servers: Kubernetes: %w", err)
	}
	defer os.RemoveAll(work)
	progress("building the API server of Kubernetes " + kubernetesVersion + "; the first time this takes some minutes")
	bin := filepath.Join(work, "bin")
	for _, p := range []struct{ name, pkg string }{
		{"kube-apiserver", "k8s.io/kubernetes/cmd/kube-apiserver"},
		{"etcd", "go.etcd.io/etcd/server/v3"},
	} {
		if runtime.GOOS == "windows" {
			p.name += ".exe"
		}
		if err := buildKubernetes(ctx, tool, source, p.pkg, filepath.Join(bin, p.name), progress); err != nil {
			return err
		}
	}
	if err := os.Rename(bin, dir); err != nil && !kubernetesInstalled() {
		return fmt.Errorf("servers: Kubernetes: %w", err)
	}
	return nil // or another process installed it first
}

// buildKubernetes runs go build. It honors the user's GOPROXY and GOCACHE, but overrides
// settings that would change the result.
func buildKubernetes(ctx context.Context, tool, source, pkg, file string, progress func(string)) error {
	cmd := exec.CommandContext(ctx, tool, "build", "-v", "-trimpath", "-gcflags=all=-dwarf=false",
		"-ldflags=-s -w -X k8s.io/component-base/version.gitVersion="+kubernetesVersion, "-o", file, pkg)
	cmd.Dir, cmd.WaitDelay = source, childGrace
	cmd.Env = append(os.Environ(), "GOFLAGS=-mod=readonly -buildvcs=false", "GOWORK=off", "CGO_ENABLED=0", "GOOS=", "GOARCH=")
	stderr, err := cmd.StderrPipe()
	if err != nil {
		return fmt.Errorf("servers: go: %w", err)
	}
	output := &child.Tail{}
	cmd.Stdout = output
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("servers: go: %w", err)
	}
	reportBuildProgress(io.TeeReader(stderr, output), progress)
	if err := cmd.Wait(); err != nil {
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		return fmt.Errorf("servers: Kubernetes %s could not be built: %w; output:\n%s", kubernetesVersion, err, output)
	}
	if _, err := os.Stat(file); errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("servers: go build produced no executable; output:\n%s", output)
	}
	return nil
}

// progressStep is the number of compiled packages per progress line, of about 2000.
const progressStep = 100

// reportBuildProgress reports downloaded modules and counts compiled packages.
func reportBuildProgress(output io.Reader, progress func(string)) {
	compiled := 0
	lines := bufio.NewScanner(output)
	for lines.Scan() {
		if name, fetched := strings.CutPrefix(lines.Text(), "go: downloading "); fetched {
			progress("fetching " + name)
			continue
		}
		compiled++
		if compiled%progressStep == 0 {
			progress(fmt.Sprintf("compiled %d packages", compiled))
		}
	}
	_, _ = io.Copy(io.Discard, output) // in case a long line stopped the scanner
}
