//go:build !lite

package connect

// leftOut ends the answer to a name that this build does not know, if it knows fewer
// than others.
const leftOut = ""

// sdkKinds are the stores that the tag lite leaves out.
func sdkKinds() []Kind {
	return []Kind{dynamodbKind, etcdKind, kubernetesKind, mongodbKind, postgresKind, redisKind}
}
