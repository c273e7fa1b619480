// Package testbed provides ready-made backends for testing locks: real servers that it
// finds or starts ([All]), and servers that run in the simulator ([Simulated]).
//
// With package locktest, a test runs a lock on a real server:
//
//	locktest.Run(t, subject, locktest.On(testbed.Backend(t, "nats")))
//
// or compiles the main package in its directory to WebAssembly and runs it in the
// simulator, where every run is reproducible:
//
//	locktest.Run(t, testbed.Wasm(t, "."), locktest.On(testbed.Backend(t, "sim:nats")))
//
// The package links no SDK but that of NATS. So on other servers it runs only locks that make their
// own connections, and only if the server is a child process. Package testbed/sdk has the same
// backends with a lock.Store, and also uses external servers and Docker.
package testbed

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/testbed/internal/setup"
	"github.com/lockproof/lockproof/testbed/local"
	"github.com/lockproof/lockproof/testbed/wasm"
)

// Default faults of the backends that are reached through a proxy.
const (
	serverFaults  = "clock-offset,clock-rate,clock-jump,network,crash"
	clusterFaults = serverFaults + ",store-failover"
)

// All returns the backends that run in real time, the most common first.
func All() []backend.Kind {
	return []backend.Kind{
		natsKind,
		onServer("dynamodb", backend.HTTP, "DynamoDB Local, or LOCKPROOF_DYNAMODB_ENDPOINT"),
		onServer("kubernetes", backend.TLS, "a Kubernetes API server, kind, or KUBECONFIG"),
		onServer("redis", "", "Redis or Valkey, or LOCKPROOF_REDIS_URL"),
		onServer("postgres", "", "PostgreSQL, or LOCKPROOF_POSTGRES_URL"),
		onServer("etcd", "", "etcd, or ETCDCTL_ENDPOINTS"),
		onServer("mongodb", "", "MongoDB, or MONGODB_URI"),
		forLibraries("zookeeper", "", "ZooKeeper, with sessions from 200ms"),
		forLibraries("mariadb", "", "MariaDB, for MySQL clients"),
		forLibraries("consul", backend.HTTP, "Consul, with sessions from 100ms"),
		forLibraries("s3", backend.HTTP, "the S3 gateway of SeaweedFS"),
		redisQuorumKind, redisReplicaKind, natsClusterKind,
		storeOnly("kubernetes-annotation", "kubernetes", serverFaults, backend.TLS, "Kubernetes, with all locks in one ConfigMap"),
		firestoreKind(),
		storeOnly("docstore-dynamodb", "dynamodb", serverFaults, backend.HTTP, "a gocloud.dev collection on DynamoDB"),
		storeOnly("docstore-mem", "", backend.InProcessFaults, "", "a gocloud.dev collection in memory"),
		backend.File(), backend.Memory(), backend.None(),
	}
}

// Simulated returns the backends whose server runs in the simulator. Their subjects must
// be WebAssembly programs.
func Simulated() []backend.Kind {
	return []backend.Kind{simNATSKind, simNATSClusterKind, simDynamoDBKind, simKubernetesKind}
}

// Backend returns the real or simulated backend with the given name, for locktest.On.
// `locksim list` prints the names. Each run starts and stops its own server.
//
// If the server is not installed, Backend skips the test and says how to get it, or
// fails the test if the environment variable LOCKPROOF_REQUIRE lists the backend or its
// server.
func Backend(t testing.TB, name string) backend.Kind {
	t.Helper()
	return setup.Backend(t, name, append(All(), Simulated()...), local.Kinds())
}

// Wasm compiles the main package in dir to WebAssembly with the given build tags, and
// returns it as a subject for the [Simulated] backends. The program is usually written
// with package locktest/guest. Wasm needs the go command, and fails the test if the
// package does not compile.
//
// The go test cache does not track the imports of a package other than the one under
// test. Put the test next to the main package, or pass -count=1.
func Wasm(t testing.TB, dir string, tags ...string) subjects.Subject {
	t.Helper()
	dir, err := filepath.Abs(dir)
	if err != nil {
		t.Fatal(err)
	}
	name := filepath.Base(dir) + ".wasm"
	file := filepath.Join(t.TempDir(), name)
	netPatched, err := wasm.Build(t.Context(), dir, file, tags...)
	if err != nil {
		t.Fatal(err)
	}
	if !netPatched {
		t.Log("package net cannot reach the simulated network with this version of Go; use Env.Server.Dial")
	}
	code, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	subject, err := wasm.Subject(t.Context(), wasm.Prefix+name, code)
	if err != nil {
		t.Fatal(err)
	}
	return subject
}
