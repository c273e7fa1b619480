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

	"github.com/lockproof/lockproof/backends/dynamodb"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/testbed/servers"
)

var dynamodbKind = backend.Kind{
	Name: "dynamodb", Server: "dynamodb",
	Summary: "DynamoDB: LOCKPROOF_DYNAMODB_ENDPOINT, or DynamoDB Local", Faults: wired, Protocol: backend.HTTP,
	Open: openDynamoDB, Attach: attachDynamoDB, Restarts: func() bool { return servers.DynamoDBWillRestart(context.Background()) },
}

// attachDynamoDB is Connect in another process.
func attachDynamoDB(ctx context.Context, s subjects.Server, o backend.Options) (lock.Store, func(), error) {
	login := credentials.NewStaticCredentialsProvider(s.User, s.Password, s.Token)
	api, hangUp := servers.ConnectDynamoDB("http://"+s.Address, servers.DynamoDBRegion(), login)
	store, err := keepTrying(ctx, 2*pingEvery(o), func(ctx context.Context) (*dynamodb.Store, error) {
		return dynamodb.Open(ctx, api, dynamodb.Config{Table: s.Namespace})
	})
	if err != nil {
		hangUp()
		return nil, nil, err
	}
	return store, hangUp, nil
}

type dynamodbTarget struct {
	server *servers.KeptDynamoDB
	o      backend.Options
}

func openDynamoDB(ctx context.Context, o backend.Options) (backend.Instance, error) {
	if err := o.RejectExpiry("dynamodb"); err != nil {
		return nil, err
	}
	server, err := servers.StartKeptDynamoDB(ctx)
	if err != nil {
		return nil, err
	}
	d := &dynamodbTarget{server, o}
	api, hangUp := server.Server().Connect("")
	defer hangUp()
	if err := dynamodb.CreateTable(ctx, api, dynamodb.TableConfig{Table: o.Namespace}); err != nil {
		return nil, errors.Join(err, server.Stop())
	}
	return d, nil
}

func (d *dynamodbTarget) Describe() string { return d.server.Server().Describe() }

// Address is empty where the connection is encrypted: a certificate is for the
// server's name, and a proxy has another one.
func (d *dynamodbTarget) Address(int) string {
	u, err := url.Parse(d.server.Server().Endpoint())
	if err != nil || u.Scheme != "http" {
		return ""
	}
	if u.Port() == "" {
		return u.Host + ":80"
	}
	return u.Host
}

func (d *dynamodbTarget) Connect(ctx context.Context, _ int, via string) (*backend.Connection, error) {
	if via != "" {
		via = "http://" + via
	}
	api, hangUp := d.server.Server().Connect(via)
	store, err := keepTrying(ctx, 2*pingEvery(d.o), func(ctx context.Context) (*dynamodb.Store, error) {
		return dynamodb.Open(ctx, api, dynamodb.Config{Table: d.o.Namespace})
	})
	if err != nil {
		hangUp()
		return nil, err
	}
	access, err := dynamodbAccess(ctx, api)
	if err != nil {
		hangUp()
		return nil, err
	}
	floor := func(ctx context.Context, key string) (backend.Swap, error) {
		return dynamodbFloor(ctx, api, d.o.Namespace, key)
	}
	return &backend.Connection{Store: store, Access: access, Baseline: floor, Close: hangUp}, nil
}

// dynamodbAccess are the credentials of a client.
func dynamodbAccess(ctx context.Context, api *sdk.Client) (subjects.Credentials, error) {
	c, err := api.Options().Credentials.Retrieve(ctx)
	return subjects.Credentials{User: c.AccessKeyID, Password: c.SecretAccessKey, Token: c.SessionToken}, err
}

// dynamodbFloor is PutItem on the condition that a random attribute is as last
// written.
func dynamodbFloor(ctx context.Context, api *sdk.Client, table, key string) (backend.Swap, error) {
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
		_, err := api.PutItem(ctx, input)
		if err == nil {
			last = next
		}
		return err
	}
	return swap, swap(ctx, []byte("{}"))
}

// Faults: a child process is killed, and another one finds its tables.
func (d *dynamodbTarget) Faults() backend.Faults {
	if !d.server.Restarts() {
		return backend.Faults{}
	}
	return backend.Faults{Stop: d.server.Shutdown, Start: func() error { return d.server.Start(context.Background()) }}
}

func (d *dynamodbTarget) Close() error {
	var err error
	if !d.server.Server().Local() {
		api, hangUp := d.server.Server().Connect("")
		defer hangUp()
		if err = cleanup(func(ctx context.Context) error {
			_, err := api.DeleteTable(ctx, &sdk.DeleteTableInput{TableName: &d.o.Namespace})
			return err
		}); err != nil {
			err = fmt.Errorf("delete table %s: %w", d.o.Namespace, err)
		}
	}
	return errors.Join(err, d.server.Stop())
}
