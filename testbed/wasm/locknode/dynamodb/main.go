//go:build wasip1

// Command dynamodb is the reference lock on a DynamoDB table, including backends/dynamodb and
// the AWS SDK, as a WebAssembly subject.
package main

import (
	"context"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/lockproof/lockproof/backends/dynamodb"
	"github.com/lockproof/lockproof/locktest/guest"
	"github.com/lockproof/lockproof/testbed/wasm/locknode/node"
)

func main() { node.Run(connect) }

func connect(env guest.Env) (*dynamodb.Store, error) {
	client := sdk.New(sdk.Options{
		BaseEndpoint: aws.String("http://" + env.Server.Address), Region: "us-east-1", HTTPClient: guest.HTTPClient(env),
		Credentials: credentials.NewStaticCredentialsProvider(env.Server.User, env.Server.Password, env.Server.Token),
	})
	ctx, cancel := context.WithTimeout(context.Background(), env.Settings.TTL)
	defer cancel()
	return dynamodb.Open(ctx, client, dynamodb.Config{Table: env.Server.Namespace})
}
