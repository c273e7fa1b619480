//go:build !lite

package testbed

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/backends/dynamodb"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/testbed/servers"
)

var dynamodbKind = backend.Kind{
	Name: "dynamodb", Server: "dynamodb",
	Summary: "DynamoDB: LOCKPROOF_DYNAMODB_ENDPOINT, or DynamoDB Local", Faults: serverFaults, Protocol: backend.HTTP,
	Open: openDynamoDB, Attach: attachDynamoDB, Restarts: func() bool { return servers.CanRestartDynamoDB(context.Background()) },
}

// attachDynamoDB connects a client in a child process.
func attachDynamoDB(ctx context.Context, s subjects.Server, o backend.Options) (lock.Store, func(), error) {
	provider := credentials.NewStaticCredentialsProvider(s.User, s.Password, s.Token)
	client, closeClient := connect.DynamoDB("http://"+s.Address, servers.DynamoDBRegion(), provider)
	store, err := retry(ctx, 2*pingEvery(o), func(ctx context.Context) (*dynamodb.Store, error) {
		return dynamodb.Open(ctx, client, dynamodb.Config{Table: s.Namespace, Logger: noWarnings})
	})
	if err != nil {
		closeClient()
		return nil, nil, err
	}
	return store, closeClient, nil
}

type dynamodbInstance struct {
	server *servers.RestartableDynamoDB
	o      backend.Options
}

func openDynamoDB(ctx context.Context, o backend.Options) (backend.Instance, error) {
	if err := o.RejectExpiry("dynamodb"); err != nil {
		return nil, err
	}
	server, err := servers.StartRestartableDynamoDB(ctx)
	if err != nil {
		return nil, err
	}
	d := &dynamodbInstance{server, o}
	client, closeClient := server.Server().Connect("")
	defer closeClient()
	if err := dynamodb.CreateTable(ctx, client, dynamodb.TableConfig{Table: o.Namespace}); err != nil {
		return nil, errors.Join(err, server.Stop())
	}
	return d, nil
}

func (d *dynamodbInstance) Describe() string { return d.server.Server().Describe() }

// Address returns "" for an HTTPS endpoint, whose certificate is not valid for a proxy.
func (d *dynamodbInstance) Address(int) string {
	u, err := url.Parse(d.server.Server().Endpoint())
	if err != nil || u.Scheme != "http" {
		return ""
	}
	if u.Port() == "" {
		return u.Host + ":80"
	}
	return u.Host
}

func (d *dynamodbInstance) Connect(ctx context.Context, _ int, via string) (*backend.Connection, error) {
	if via != "" {
		via = "http://" + via
	}
	client, closeClient := d.server.Server().Connect(via)
	store, err := retry(ctx, 2*pingEvery(d.o), func(ctx context.Context) (*dynamodb.Store, error) {
		return dynamodb.Open(ctx, client, dynamodb.Config{Table: d.o.Namespace, Logger: noWarnings})
	})
	if err != nil {
		closeClient()
		return nil, err
	}
	access, err := dynamodbAccess(ctx, client)
	if err != nil {
		closeClient()
		return nil, err
	}
	baseline := func(ctx context.Context, key string) (backend.Swap, error) {
		return dynamodbBaseline(ctx, client, d.o.Namespace, key)
	}
	return &backend.Connection{Store: store, Access: access, Baseline: baseline, Close: closeClient}, nil
}

// dynamodbAccess returns the credentials of client.
func dynamodbAccess(ctx context.Context, client *sdk.Client) (subjects.Credentials, error) {
	c, err := client.Options().Credentials.Retrieve(ctx)
	return subjects.Credentials{User: c.AccessKeyID, Password: c.SecretAccessKey, Token: c.SessionToken}, err
}

// dynamodbBaseline returns a PutItem that is conditional on a random revision attribute.
func dynamodbBaseline(ctx context.Context, client *sdk.Client, table, key string) (backend.Swap, error) {
	s := func(v string) types.AttributeValue { return &types.AttributeValueMemberS{Value: v} }
	last := ""
	swap := func(ctx context.Context, value []byte) error {
		next := rand.Text()
		input := &sdk.PutItemInput{
			TableName: &table,
			Item:      map[string]types.AttributeValue{"key": s(key), "revision": s(next), "value": s(string(value))},

			ConditionExpression:      aws.String("attribute_not_exists(#r)"),
			ExpressionAttributeNames: map[string]string{"#r": "revision"},
		}
		if last != "" {
			input.ConditionExpression = aws.String("#r = :old")
			input.ExpressionAttributeValues = map[string]types.AttributeValue{":old": s(last)}
		}
		_, err := client.PutItem(ctx, input)
		if err == nil {
			last = next
		}
		return err
	}
	return swap, swap(ctx, []byte("{}"))
}

// Faults kills and restarts a DynamoDB Local child process, which keeps its tables.
func (d *dynamodbInstance) Faults() backend.Faults {
	if !d.server.CanRestart() {
		return backend.Faults{}
	}
	return backend.Faults{Stop: d.server.Shutdown, Start: func() error { return d.server.Start(context.Background()) }}
}

func (d *dynamodbInstance) Close() error {
	var err error
	if !d.server.Server().Local() {
		client, closeClient := d.server.Server().Connect("")
		defer closeClient()
		if err = withAdminTimeout(func(ctx context.Context) error {
			_, err := client.DeleteTable(ctx, &sdk.DeleteTableInput{TableName: &d.o.Namespace})
			return err
		}); err != nil {
			err = fmt.Errorf("delete table %s: %w", d.o.Namespace, err)
		}
	}
	return errors.Join(err, d.server.Stop())
}
