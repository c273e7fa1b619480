//go:build sdk

package conformance_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// manifests maps the files in examples/kubernetes to their resources.
var manifests = map[string]string{"sweep.yaml": "batch/v1/jobs", "workers-job.yaml": "batch/v1/jobs", "workers-deployment.yaml": "apps/v1/deployments"}

const manifestDir = "../../examples/kubernetes"

// validate submits a manifest as a dry run and returns the server's error or
// warnings: an unknown or repeated field, an invalid value, or a deprecation.
func (r rawAPI) validate(namespace, resource, manifest string) string {
	group, plural := filepath.Split(resource)
	result := r.client.Post().AbsPath("/apis/"+group+"namespaces/"+namespace+"/"+plural).
		Param("fieldValidation", "Strict").Param("dryRun", "All").
		SetHeader("Content-Type", "application/yaml").Body([]byte(manifest)).Do(r.t.Context())
	if err := result.Error(); err != nil {
		return err.Error()
	}
	var warnings []string
	for _, w := range result.Warnings() {
		warnings = append(warnings, w.Text)
	}
	return strings.Join(warnings, "\n")
}

func TestKubernetesExampleManifestsAreValid(t *testing.T) {
	namespace := freshNamespace(t, shared(t, "kubernetes"))
	client := rawClient(t, shared(t, "kubernetes").RESTConfig(""))
	files, err := filepath.Glob(filepath.Join(manifestDir, "*"))
	if err != nil || len(files) != len(manifests) {
		t.Fatalf("%s has %v, %v; want %v", manifestDir, files, err, manifests)
	}
	for name, resource := range manifests {
		text, err := os.ReadFile(filepath.Join(manifestDir, name))
		if err != nil {
			t.Fatal(err)
		}
		if says := client.validate(namespace, resource, string(text)); says != "" {
			t.Errorf("%s: %s", name, says)
		}
		for _, wrong := range []struct{ right, wrong, says string }{
			{"envFrom:", "envForm:", `unknown field "spec.template.spec.containers[0].envForm"`},
			{"mountPath: /etc/nats", "mountPath: ''", "mountPath: Required value"},
			{"- {name: nats, mountPath", "- {name: other, mountPath", "volumeMounts[0].name: Not found"},
		} {
			if says := client.validate(namespace, resource, strings.Replace(string(text), wrong.right, wrong.wrong, 1)); !strings.Contains(says, wrong.says) {
				t.Errorf("%s with %s: the server returned %q, want %q", name, wrong.wrong, says, wrong.says)
			}
		}
	}
}
