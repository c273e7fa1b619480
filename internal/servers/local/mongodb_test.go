package local

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/slow"
)

// noMongoDB hides any installed MongoDB, and returns the only directory in PATH.
func noMongoDB(t *testing.T) (bin string) {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("here MongoDB is also looked for where packages put it")
	}
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	bin = t.TempDir()
	t.Setenv("PATH", bin)
	return bin
}

func TestMongoDBMissing(t *testing.T) {
	bin := noMongoDB(t)
	for _, want := range []string{"; install MongoDB (https://", "`locksim doctor --install mongodb`, or install MongoDB"} {
		_, err := mongoDBKind.Start(t.Context())
		var missing *MissingError
		if !errors.As(err, &missing) || missing.Server != "mongodb" || !strings.Contains(err.Error(), want) {
			t.Errorf("want a MissingError with %q, got %v", want, err)
		}
		writeScript(t, bin, "conda", "exit 0")
	}
}

func TestMongoDBFailedInstallLeavesNothing(t *testing.T) {
	bin := noMongoDB(t)
	var missing *MissingError
	if err := mongoDBPackage.get(t.Context(), func(string) {}); !errors.As(err, &missing) {
		t.Errorf("want a MissingError, got %v", err)
	}
	writeScript(t, bin, "mamba", "echo 'the network is down'; exit 1")
	if err := mongoDBPackage.get(t.Context(), func(string) {}); err == nil || !strings.Contains(err.Error(), "the network is down") {
		t.Errorf("want what mamba output, got %v", err)
	}
	if entries, err := os.ReadDir(filepath.Join(os.Getenv("XDG_CACHE_HOME"), "lockproof")); err != nil || len(entries) != 0 {
		t.Errorf("it left %v, %v", entries, err)
	}
}

// This test downloads the server, so it runs only where CI requires that.
func TestMongoDBInstallAndStart(t *testing.T) {
	slow.Test(t)
	conda, err := exec.LookPath("micromamba")
	if err != nil || !require.Required("mongodb") {
		t.Skip("set LOCKPROOF_REQUIRE=mongodb, with micromamba in PATH, to install MongoDB from conda-forge")
	}
	if err := os.Symlink(conda, filepath.Join(noMongoDB(t), "micromamba")); err != nil {
		t.Fatal(err)
	}
	steps := 0
	for range 2 {
		if err := mongoDBPackage.get(t.Context(), func(string) { steps++ }); err != nil {
			t.Fatal(err)
		}
	}
	if steps != 1 {
		t.Errorf("%d installations", steps)
	}
	srv, err := mongoDBKind.Start(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if want := "MongoDB " + mongoDBPackage.version + ", replica set rs0"; srv.Describe() != want {
		t.Errorf("Describe() = %q", srv.Describe())
	}
	if err := srv.Stop(); err != nil {
		t.Fatal(err)
	}
}
