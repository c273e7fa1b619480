package replica

import (
	"encoding/json"
	"os"
	"testing"

	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/locktest/subject"
)

func TestKubeconfigNamesFileOfCA(t *testing.T) {
	var via subject.Server
	via.PEM = &subject.PEM{Roots: "the roots"}
	e, err := (&site{app: new(subjects.Application), dir: t.TempDir()}).newEnvironment("replica-0", via)
	if err != nil {
		t.Fatal(err)
	}
	var config struct {
		Clusters []struct{ Cluster map[string]string }
	}
	text, _ := os.ReadFile(e.values["kubeconfig"])
	if err := json.Unmarshal(text, &config); err != nil {
		t.Fatal(err)
	}
	cluster := config.Clusters[0].Cluster
	if roots, err := os.ReadFile(cluster["certificate-authority"]); string(roots) != "the roots" || cluster["certificate-authority-data"] != "" {
		t.Errorf("cluster %v has the roots %q: %v", cluster, roots, err)
	}
}
