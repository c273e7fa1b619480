// Command dynamodblock is a lock in a DynamoDB table as it is often written: GetItem, and if nobody holds the
// lock, PutItem. It uses the AWS SDK as it is. As a program under test it runs in the simulator, where every
// run can be repeated:
//
//	go run ./cmd/locksim build ./examples/dynamodblock
//	go run ./cmd/locksim run --backend sim:dynamodb --subject wasm:dynamodblock.wasm --seeds 50
package main

import (
	"context"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/guest"
)

func main() { guest.Main(open) }

func open(env guest.Env) (guest.Locker, error) {
	return &locker{env, dynamodb.New(dynamodb.Options{
		BaseEndpoint: aws.String("http://" + env.Server.Address), Region: "us-east-1",
		// Its connections go through the network in which faults happen.
		HTTPClient:  guest.HTTPClient(env),
		Credentials: credentials.NewStaticCredentialsProvider(env.Server.User, env.Server.Password, env.Server.Token),
	})}, nil
}

type locker struct {
	env    guest.Env
	client *dynamodb.Client
}

type row = map[string]types.AttributeValue

func text(s string) types.AttributeValue { return &types.AttributeValueMemberS{Value: s} }

// Acquire waits until nobody holds the lock, and takes it. Between GetItem and PutItem, others may do the same.
func (l *locker) Acquire(ctx context.Context, name string, o guest.Options) (guest.Lease, error) {
	table := &l.env.Server.Namespace
	for {
		found, err := l.client.GetItem(ctx, &dynamodb.GetItemInput{TableName: table, Key: row{"key": text(name)}, ConsistentRead: aws.Bool(true)})
		if err != nil {
			return nil, err
		}
		if found.Item == nil {
			item := row{"key": text(name), "holder": text(l.env.Owner)}
			if _, err := l.client.PutItem(ctx, &dynamodb.PutItemInput{TableName: table, Item: item}); err != nil {
				return nil, err
			}
			held, end := context.WithCancelCause(context.Background())
			return &lease{l, name, held, end}, nil
		}
		if o.Try {
			return nil, &lock.HeldError{Name: name}
		}
		select {
		case <-time.After(l.env.Settings.PollEvery):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

type lease struct {
	locker *locker
	name   string
	held   context.Context
	end    context.CancelCauseFunc
}

// Token returns 0: there are no fencing tokens.
func (l *lease) Token() uint64 { return 0 }

// ValidUntil returns false: the holder knows of no end.
func (l *lease) ValidUntil() (at time.Duration, bounded bool) { return 0, false }

// Lost returns a context that ends with the release: the lock does not notice a loss.
func (l *lease) Lost() context.Context { return l.held }

// Release deletes the row, whoever holds the lock now.
func (l *lease) Release(ctx context.Context) error {
	l.end(lock.ErrReleased)
	_, err := l.locker.client.DeleteItem(ctx, &dynamodb.DeleteItemInput{TableName: &l.locker.env.Server.Namespace, Key: row{"key": text(l.name)}})
	return err
}
