//go:build unix

package main

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"go.yaml.in/yaml/v3"

	"github.com/lockproof/lockproof/internal/slow"
)

// argsOf returns what the container of a manifest in examples/kubernetes runs.
func argsOf(t *testing.T, name string) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "examples", "kubernetes", name))
	if err != nil {
		t.Fatal(err)
	}
	var manifest struct {
		Spec struct {
			Template struct {
				Spec struct{ Containers []struct{ Args []string } }
			}
		}
	}
	if err := yaml.Unmarshal(text, &manifest); err != nil {
		t.Fatal(err)
	}
	containers := manifest.Spec.Template.Spec.Containers
	if len(containers) != 1 || len(containers[0].Args) < 2 || containers[0].Args[0] != "sweep" {
		t.Fatalf("%s has the containers %v", name, containers)
	}
	return containers[0].Args[1:]
}

// The containers of the manifests find each other with what the Secret puts into their environment.
func TestTheContainersOfTheManifestsMakeASweep(t *testing.T) {
	slow.Test(t)
	guarded, err := server.NewServer(&server.Options{Host: "127.0.0.1", Port: -1, NoSigs: true, NoLog: true, JetStream: true, StoreDir: t.TempDir(), Username: "ann", Password: "secret"})
	if err != nil {
		t.Fatal(err)
	}
	guarded.Start()
	defer guarded.WaitForShutdown()
	defer guarded.Shutdown()
	t.Setenv("NATS_USER", "ann")
	t.Setenv("NATS_PASSWORD", "secret")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	s := &sweepUnderFire{url: "nats://" + guarded.Addr().String(), ctx: ctx, most: time.Minute}
	processes := map[string]*process{"sweep.yaml": s.start(t, append(argsOf(t, "sweep.yaml"), "--seeds", "60", "--range", "10", "--duration", "10s")...)}
	s.reached(t, "nightly", 0)
	for _, name := range []string{"workers-job.yaml", "workers-deployment.yaml"} {
		processes[name] = s.start(t, argsOf(t, name)...)
	}
	for name, p := range processes {
		if code := p.code(t); code != exitOK {
			t.Errorf("%s: exit code %d\n%s\n%s", name, code, &p.stdout, &p.stderr)
		}
	}
}
