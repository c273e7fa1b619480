package locksim

import (
	"strings"
	"testing"
)

// hideServers makes all installed and configured servers unavailable.
func hideServers(t *testing.T) {
	t.Helper()
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	for _, v := range []string{"LOCKPROOF_REQUIRE", "LOCKPROOF_DYNAMODB_ENDPOINT", "LOCKPROOF_KUBECONFIG", "KUBEBUILDER_ASSETS", "LOCKPROOF_FIRESTORE_HOST", "LOCKPROOF_MONGODB_URL", "LOCKPROOF_ETCD_URL", "LOCKPROOF_NATS_URL", "LOCKPROOF_POSTGRES_URL", "LOCKPROOF_REDIS_URL"} {
		t.Setenv(v, "")
	}
	t.Setenv("LOCKPROOF_DOCKER", "off")
	t.Setenv("PATH", t.TempDir())
	t.Setenv("JAVA_HOME", "")
	t.Chdir(t.TempDir())
}

func TestDoctorListsEveryBackend(t *testing.T) {
	hideServers(t)
	code, stdout, stderr := locksim("doctor")
	if code != exitOK {
		t.Fatalf("exit code %d\n%s", code, stderr)
	}
	for _, name := range liveBackendNames() {
		if !strings.Contains(stdout, "\n"+name+" ") {
			t.Errorf("no row for %s in\n%s", name, stdout)
		}
	}
}
