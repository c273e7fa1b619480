//go:build !lite

package servers

import (
	"context"
	"os"

	"github.com/lockproof/lockproof/backends/connect"
)

// sdkKinds returns the kinds that the build tag lite omits.
func sdkKinds() []Kind {
	return []Kind{
		{Name: "dynamodb", Variable: connect.DynamoDBVariable, Source: dynamoDBSource, Get: getDynamoDB},
		{Name: "etcd", Variable: connect.EtcdVariable, Source: installedSource(connect.EtcdVariable, etcdProgram, "etcd"), Get: installEtcd},
		{Name: "kubernetes", Variable: connect.KubernetesVariable, Source: kubernetesSource, Get: installKubernetes},
		{Name: "mongodb", Variable: connect.MongoDBVariable, Source: mongoDBSource, Get: getMongoDB},
		{Name: "postgres", Variable: connect.PostgresVariable, Source: installedSource(connect.PostgresVariable, postgresPrograms, "PostgreSQL")},
		{Name: "redis", Variable: connect.RedisVariable, Source: installedSource(connect.RedisVariable, redisProgram, "Redis")},
		{Name: "firestore", Variable: firestoreHostVariable, Source: firestoreSource, Get: getFirestore, Optional: true},
	}
}

// dockerOr describes the image if an engine has it, and otherwise what local finds.
func (i image) dockerOr(ctx context.Context, local func() (string, error)) (string, error) {
	source, noDocker := i.source(ctx)
	if noDocker == nil || !isMissing(noDocker) || dockerOnly() {
		return source, noDocker
	}
	source, err := local()
	if err != nil {
		return "", joinMissing(noDocker, err)
	}
	return source, nil
}

// installedSource returns the Kind.Source of a server that runs only as a child process.
func installedSource(variable string, find func() (string, error), name string) func(context.Context) (string, error) {
	return func(context.Context) (string, error) {
		if os.Getenv(variable) != "" {
			return variable + " is set", nil // the value may contain a password
		}
		path, err := find()
		return name + " at " + path + " as a child process", err
	}
}

func dynamoDBSource(ctx context.Context) (string, error) {
	if endpoint := DynamoDBEndpoint(); endpoint != "" {
		return describeVariable(connect.DynamoDBVariable, endpoint), nil
	}
	return dynamoDBImage.dockerOr(ctx, dynamoDBRelease().source)
}

// getDynamoDB pulls the image if possible, and otherwise installs DynamoDB Local.
func getDynamoDB(ctx context.Context, progress func(line string)) error {
	return dynamoDBImage.pullOr(ctx, progress, installDynamoDB)
}

func mongoDBSource(ctx context.Context) (string, error) {
	if uri := MongoDBURI(); uri != "" {
		return connect.MongoDBVariable + " is set", nil // the value may contain a password
	}
	return mongoDBImage.dockerOr(ctx, func() (string, error) {
		program, err := mongoDBProgram()
		return "MongoDB at " + program + " as a child process", err
	})
}

func getMongoDB(ctx context.Context, progress func(line string)) error {
	return mongoDBImage.pullOr(ctx, progress, installMongoDB)
}

func firestoreSource(ctx context.Context) (string, error) {
	if host := firestoreHost(); host != "" {
		return describeVariable(firestoreHostVariable, host), nil
	}
	return firestoreImage.dockerOr(ctx, func() (string, error) {
		install, _, err := firestoreProgram()
		return "the Cloud SDK's emulator " + install.version + " as a child process", err
	})
}

// getFirestore pulls the image. Only gcloud can install the Cloud SDK's emulator.
func getFirestore(ctx context.Context, progress func(line string)) error {
	return firestoreImage.pullOr(ctx, progress, func(context.Context, func(string)) error {
		_, _, err := firestoreProgram()
		return err
	})
}

func kubernetesSource(ctx context.Context) (string, error) {
	if files := Kubeconfig(); files != "" {
		return describeVariable(connect.KubernetesVariable, files), nil
	}
	programs, err := findKubernetes()
	if dockerOnly() || isMissing(err) {
		if command, noKind := findKind(ctx); dockerOnly() || !isMissing(noKind) {
			return command + " creates a cluster in Docker", noKind
		}
	}
	return programs.apiServer + " and etcd as child processes", err
}
