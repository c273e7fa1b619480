//go:build !lite

package testbed

import "github.com/lockproof/lockproof/harness/backend"

// LeftOut ends the answer to a name that this build does not know, if it knows
// fewer than others.
const LeftOut = ""

// sdkKinds are the stores that the tag lite leaves out.
func sdkKinds() []backend.Kind {
	return []backend.Kind{
		dynamodbKind, kubernetesKind, kubernetesAnnotationKind,
		docstoreMemKind, docstoreDynamoDBKind, docstoreFirestoreKind, etcdKind, mongodbKind, mongodbClusterKind, postgresKind, redisKind,
	}
}
