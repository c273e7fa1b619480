//go:build !lite

package connect

// liteHint is appended to the error for an unknown backend in a lite build.
const liteHint = ""

// sdkKinds returns the backends that the build tag lite omits.
func sdkKinds() []Kind {
	return []Kind{dynamodbKind, etcdKind, kubernetesKind, mongodbKind, postgresKind, redisKind}
}
