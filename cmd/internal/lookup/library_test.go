package lookup

import (
	"strings"
	"testing"
)

func TestLibrarySubjectErrors(t *testing.T) {
	for name, want := range map[string]string{
		"lib:nope": "the libraries are lib:redsync", "lib:redsync": "needs --backend redis, not nats",
	} {
		if _, err := Subject(t.Context(), name, "nats", false, Untrusted); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", name, err, want)
		}
	}
}

func TestPeers(t *testing.T) {
	for backend, want := range map[string]string{"redis": "lib:redsync lib:redislock", "nats": "natslock", "dynamodb": "", "kubernetes": ""} {
		if got := strings.Join(Peers(backend), " "); got != want {
			t.Errorf("Peers(%q) = %q, want %q", backend, got, want)
		}
	}
}
