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

// findKubernetes returns the path of kube-apiserver, if there is an etcd too.
func findKubernetes() (string, error) {
	apiServer, noAPIServer := kubernetesProgram(kubernetesPackage)
	_, noEtcd := kubernetesProgram(etcdPackage)
	err := cmp.Or(noAPIServer, noEtcd)
	if missing, ok := errors.AsType[*MissingError](err); ok {
		err = &MissingError{"kubernetes", missing.Detail, kubernetesRemedy}
	}
	return apiServer, err
}

// kubernetesProgram looks in KUBEBUILDER_ASSETS if that is set, and otherwise in PATH and the cache. The
// error is a *MissingError, unless KUBEBUILDER_ASSETS is set to a directory without the program.
func kubernetesProgram(p condaPackage) (string, error) {
	dir := os.Getenv(kubebuilderVariable)
	if dir == "" {
		return p.find()
	}
	program, err := exec.LookPath(dir + string(filepath.Separator) + p.program)
	if err != nil {
		return "", fmt.Errorf("servers: %s: %w", kubebuilderVariable, err)
	}
	return filepath.Abs(program)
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
