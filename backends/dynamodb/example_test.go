//go:build sdk

package dynamodb_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/aws/aws-sdk-go-v2/credentials"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/lockproof/lockproof/backends/dynamodb"
	"github.com/lockproof/lockproof/lock"
)

// connect returns a client for DynamoDB Local. A real program uses
// sdk.NewFromConfig.
func connect() *sdk.Client {
	return sdk.New(sdk.Options{
		BaseEndpoint: new(os.Getenv("AWS_ENDPOINT_URL")), Region: "us-east-1",
		Credentials: credentials.NewStaticCredentialsProvider("local", "local", ""),
	})
}

func Example() {
	ctx := context.Background()
	client := connect()
	if err := dynamodb.CreateTable(ctx, client, dynamodb.TableConfig{Table: "locks"}); err != nil {
		log.Fatal(err)
	}
	store, err := dynamodb.Open(ctx, client, dynamodb.Config{Table: "locks"})
	if err != nil {
		log.Fatal(err)
	}
	locks, err := lock.New(store, lock.Config{Owner: "worker 7"})
	if err != nil {
		log.Fatal(err)
	}
	err = locks.Do(ctx, "nightly report", func(ctx context.Context, lease *lock.Lease) error {
		fmt.Println("the lock is ours, with token", lease.Token())
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
	// On a server it prints: the lock is ours, with token 1
}

// A table with provisioned capacity and a custom partition key name.
func ExampleCreateTable() {
	ctx := context.Background()
	client := connect()
	err := dynamodb.CreateTable(ctx, client, dynamodb.TableConfig{
		Table: "billing-locks", PartitionKey: "name", ReadUnits: 5, WriteUnits: 5, Tags: map[string]string{"team": "billing"},
	})
	if err != nil {
		log.Fatal(err)
	}
	store, err := dynamodb.Open(ctx, client, dynamodb.Config{Table: "billing-locks", PartitionKey: "name"})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(store.Capabilities().ConflictReturnsCurrent)
	// On a server it prints: true
}
