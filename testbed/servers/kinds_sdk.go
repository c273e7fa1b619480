//go:build !lite

package servers

import (
	"context"
	"os"

	"github.com/lockproof/lockproof/backends/connect"
)

// sdkKinds are those that take the client library of a store that the tag lite
// leaves out.
func sdkKinds() []Kind {
	return []Kind{
		{Name: "dynamodb", Variable: connect.DynamoDBVariable, Source: dynamoDBSource, Get: getDynamoDB},
		{Name: "etcd", Variable: connect.EtcdVariable, Source: installedSource(connect.EtcdVariable, etcdProgram, "etcd"), Get: GetEtcd},
		{Name: "kubernetes", Variable: connect.KubernetesVariable, Source: kubernetesSource, Get: GetKubernetes},
		{Name: "mongodb", Variable: connect.MongoDBVariable, Source: mongoDBSource, Get: getMongoDB},
		{Name: "postgres", Variable: connect.PostgresVariable, Source: installedSource(connect.PostgresVariable, postgresPrograms, "PostgreSQL")},
		{Name: "redis", Variable: connect.RedisVariable, Source: installedSource(connect.RedisVariable, redisProgram, "Redis")},
		{Name: "firestore", Variable: firestoreHostVariable, Source: firestoreSource, Get: getFirestore, Optional: true},
	}
}

// dockerOr is the image if an engine has it, and otherwise what local finds
// without Docker.
func (i image) dockerOr(ctx context.Context, local func() (string, error)) (string, error) {
	source, noDocker := i.source(ctx)
	if noDocker == nil || !isMissing(noDocker) || dockerOnly() {
		return source, noDocker
	}
	source, err := local()
	if err != nil {
		return "", alsoWithoutDocker(noDocker, err)
	}
	return source, nil
}

// installedSource is for a server that a system's package manager installs.
func installedSource(variable string, find func() (string, error), name string) func(context.Context) (string, error) {
	return func(context.Context) (string, error) {
		if os.Getenv(variable) != "" {
			return variable + " is set", nil // with a password in its address, maybe
		}
		path, err := find()
		return name + " at " + path + " as a child process", err
	}
}

func dynamoDBSource(ctx context.Context) (string, error) {
	if endpoint := DynamoDBEndpoint(); endpoint != "" {
		return named(connect.DynamoDBVariable, endpoint), nil
	}
	return dynamoDBImage.dockerOr(ctx, dynamoDBRelease().source)
}

// getDynamoDB gets what StartDynamoDB would use: the image where an engine can
// pull it, and otherwise what is needed without Docker.
func getDynamoDB(ctx context.Context, progress func(line string)) error {
	return dynamoDBImage.pullOr(ctx, progress, GetDynamoDB)
}

func mongoDBSource(ctx context.Context) (string, error) {
	if uri := MongoDBURI(); uri != "" {
		return connect.MongoDBVariable + " is set", nil // with a password in it, maybe
	}
	return mongoDBImage.dockerOr(ctx, func() (string, error) {
		program, err := mongoDBProgram()
		return "MongoDB at " + program + " as a child process", err
	})
}

func getMongoDB(ctx context.Context, progress func(line string)) error {
	return mongoDBImage.pullOr(ctx, progress, GetMongoDB)
}

func firestoreSource(ctx context.Context) (string, error) {
	if host := FirestoreHost(); host != "" {
		return named(firestoreHostVariable, host), nil
	}
	return firestoreImage.dockerOr(ctx, func() (string, error) {
		install, _, err := firestoreProgram()
		return "the Cloud SDK's emulator " + install.version + " as a child process", err
	})
}

// getFirestore can pull the image; the emulator of the Cloud SDK comes by
// gcloud alone.
func getFirestore(ctx context.Context, progress func(line string)) error {
	return firestoreImage.pullOr(ctx, progress, func(context.Context, func(string)) error {
		_, _, err := firestoreProgram()
		return err
	})
}

func kubernetesSource(ctx context.Context) (string, error) {
	if files := Kubeconfig(); files != "" {
		return named(connect.KubernetesVariable, files), nil
	}
	programs, err := findKubernetes()
	if err == nil {
		return programs.apiServer + " and etcd as child processes", nil
	}
	if !isMissing(err) {
		return "", err
	}
	if command, noKind := findKind(ctx); noKind == nil {
		return command + " creates a cluster in Docker", nil
	}
	return "", err
}
