package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// kubebuilderVariable names a directory with kube-apiserver and etcd, as set up by
// controller-runtime's setup-envtest.
const kubebuilderVariable = "KUBEBUILDER_ASSETS"

var kubernetesPackage = condaPackage{server: "kubernetes", name: "kubernetes-server", title: "Kubernetes",
	version: "1.34.3", program: "kube-apiserver", size: "100 MB"}

// kubernetesRemedy lists the ways to get an API server.
var kubernetesRemedy = installCommand("kubernetes") + " (it needs micromamba, mamba or conda), " +
	"put kube-apiserver and etcd in PATH or in " + kubebuilderVariable + " (see setup-envtest), " +
	"use kind with lockproof-full, or set " + KubernetesVariable + " to the file of a running cluster"

// kubernetesPrograms are the paths of a control plane's executables.
type kubernetesPrograms struct{ apiServer, etcd string }

// findKubernetes looks in KUBEBUILDER_ASSETS if that is set, and otherwise in PATH and the cache. The
// error is a *MissingError, unless KUBEBUILDER_ASSETS is set to a directory without them.
func findKubernetes() (kubernetesPrograms, error) {
	if dir := os.Getenv(kubebuilderVariable); dir != "" {
		programs, err := kubernetesIn(dir)
		if err != nil {
			err = fmt.Errorf("servers: %s: %w", kubebuilderVariable, err)
		}
		return programs, err
	}
	apiServer, noAPIServer := kubernetesPackage.find()
	etcd, noEtcd := etcdPackage.find()
	err := cmp.Or(noAPIServer, noEtcd)
	if missing, ok := errors.AsType[*MissingError](err); ok {
		err = &MissingError{"kubernetes", missing.Detail, kubernetesRemedy}
	}
	return kubernetesPrograms{apiServer, etcd}, err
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

// installKubernetes installs kube-apiserver and etcd from conda-forge, unless findKubernetes finds
// them. If that is impossible, the error is a *MissingError, so that package servers can fall back
// on kind.
func installKubernetes(ctx context.Context, progress func(line string)) error {
	_, missing := findKubernetes()
	if !IsMissing(missing) || findConda() == "" {
		return missing
	}
	err := kubernetesPackage.get(ctx, progress)
	if err == nil {
		err = etcdPackage.get(ctx, progress)
	}
	if err == nil || ctx.Err() != nil {
		return err
	}
	progress(err.Error()) // conda-forge lacks some platforms
	return missing
}
