// Package decoy stands in for the user's own servers, in tests that must not reach them.
package decoy

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// variables are those from which the clients of the stores take an address or credentials.
const variables = `NATS_URL=nats://{address} NATS_USER=ann NATS_PASSWORD=S3CRET NATS_CREDS={file}
	KUBECONFIG={file} KUBERNETES_MASTER=http://{address} KUBERNETES_SERVICE_HOST=127.0.0.1 KUBERNETES_SERVICE_PORT={port}
	MONGODB_URI=mongodb://{address} FIRESTORE_EMULATOR_HOST={address} REDIS_URL=redis://{address} REDISCLI_AUTH=S3CRET
	ETCDCTL_ENDPOINTS={address} ETCDCTL_USER=ann:S3CRET ETCDCTL_CACERT={file}
	AWS_ENDPOINT_URL=http://{address} AWS_ENDPOINT_URL_DYNAMODB=http://{address} AWS_EC2_METADATA_SERVICE_ENDPOINT=http://{address}
	AWS_PROFILE=production PGHOST=127.0.0.1 PGPORT={port} PGPASSWORD=S3CRET PGOPTIONS=--search_path=production
	DATABASE_URL=postgres://{address} HTTP_PROXY=http://{address} HTTPS_PROXY=http://{address}`

const kubeconfig = `{"apiVersion": "v1", "kind": "Config", "current-context": "production",
	"clusters": [{"name": "c", "cluster": {"server": "http://%s"}}],
	"contexts": [{"name": "production", "context": {"cluster": "c"}}]}`

// Set points the usual variables of all stores at a listener on the loopback interface, by calling setenv. The test fails
// if anything connects to that.
func Set(t testing.TB, setenv func(name, value string)) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var accepting sync.WaitGroup
	connections := 0
	accepting.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			connections++
			_ = conn.Close()
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		if accepting.Wait(); connections > 0 {
			t.Errorf("%d connections to the user's server", connections)
		}
	})
	address, file := l.Addr().String(), filepath.Join(t.TempDir(), "config")
	if err := os.WriteFile(file, fmt.Appendf(nil, kubeconfig, address), 0o600); err != nil {
		t.Fatal(err)
	}
	_, port, _ := net.SplitHostPort(address)
	for variable := range strings.FieldsSeq(variables) {
		name, value, _ := strings.Cut(variable, "=")
		setenv(name, strings.NewReplacer("{address}", address, "{port}", port, "{file}", file).Replace(value))
	}
}
