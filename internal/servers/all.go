// Package servers has the backends on real servers, which it finds or starts. Begin with [All].
// The commands use it directly, and the public package testbed offers it to users of locktest.
//
// The package links no client but that of NATS. On the other servers it therefore runs only locks that
// make their own connections, and only if the server is a child process. Its subpackage sdk has the
// same backends with a lock.Store, and also uses external servers and Docker.
package servers

import (
	"testing"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/internal/servers/setup"
)

// The faults of the backends that are reached through a proxy.
const (
	serverFaults  = "clock-offset,clock-rate,clock-jump,network,crash"
	clusterFaults = serverFaults + ",store-failover"
)

// All returns the backends, the most common first.
func All() []backend.Kind {
	return []backend.Kind{
		natsKind,
		onServer("dynamodb", backend.HTTP, "DynamoDB Local"),
		onServer("kubernetes", backend.TLS, "a Kubernetes API server"),
		kindClusterKind(),
		onServer("redis", "", "Redis or Valkey"),
		onServer("postgres", "", "PostgreSQL"),
		onServer("etcd", "", "etcd"),
		onServer("mongodb", "", "MongoDB"),
		forLibraries("zookeeper", "", "ZooKeeper, with sessions from 200ms"),
		forLibraries("mariadb", backend.MySQL, "MariaDB, for MySQL clients"),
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

// Backend returns the backend with the given name, for a test.
// `locksim list` prints the names. Each run starts and stops its own server.
//
// If the server is not installed, Backend skips the test and says how to get it, or
// fails the test if the environment variable LOCKPROOF_REQUIRE lists the backend or its
// server.
func Backend(t testing.TB, name string) backend.Kind {
	t.Helper()
	return setup.Backend(t, name, All(), local.Kinds())
}
