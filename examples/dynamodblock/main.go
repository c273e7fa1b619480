// Command dynamodblock is a common but racy lock on a DynamoDB table: GetItem, and if the lock
// is free, PutItem. It uses the AWS SDK unmodified. It runs in the simulator, where every run
// is reproducible:
//
//	go run ./cmd/locksim init --build ./examples/dynamodblock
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
		// Connect through the network that injects the faults.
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

// Acquire waits until the lock is free and takes it. Another client can do the same between GetItem and PutItem.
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

// ValidUntil returns false: the holder knows no expiry.
func (l *lease) ValidUntil() (at time.Duration, bounded bool) { return 0, false }

// Lost returns a context that is done only on release: this lock does not detect loss.
func (l *lease) Lost() context.Context { return l.held }

// Release deletes the row, even if another client now holds the lock.
func (l *lease) Release(ctx context.Context) error {
	l.end(lock.ErrReleased)
	_, err := l.locker.client.DeleteItem(ctx, &dynamodb.DeleteItemInput{TableName: &l.locker.env.Server.Namespace, Key: row{"key": text(l.name)}})
	return err
}
