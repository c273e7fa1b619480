//go:build !lite

package connect

import (
	"context"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/smithy-go/logging"

	"github.com/lockproof/lockproof/backends/dynamodb"
	"github.com/lockproof/lockproof/lock"
)

var dynamodbKind = Kind{
	Name: "dynamodb", Server: "an endpoint such as http://127.0.0.1:8000; without one, that of AWS_REGION", Variable: "LOCKPROOF_DYNAMODB_ENDPOINT",
	Container: `a table; default "` + defaultContainer + `"`, Open: openDynamoDB,
}

// openDynamoDB takes region and credentials from where every program with this SDK does:
// the environment, the files in ~/.aws, the role of the machine.
func openDynamoDB(ctx context.Context, o Options) (lock.Store, func(), error) {
	o = o.complete("LOCKPROOF_DYNAMODB_ENDPOINT")
	settings, err := config.LoadDefaultConfig(ctx)
	if err != nil {
		return nil, nil, err
	}
	client := sdk.NewFromConfig(settings, func(s *sdk.Options) {
		s.Logger = logging.Nop{} // what matters is in the errors; standard error is the job's
		if o.Server != "" {
			s.BaseEndpoint = aws.String(o.Server)
		}
	})
	store, err := openOrCreate(o, func() (*dynamodb.Store, error) {
		return dynamodb.Open(ctx, client, dynamodb.Config{Table: o.Container})
	}, func() error {
		return dynamodb.CreateTable(ctx, client, dynamodb.TableConfig{Table: o.Container})
	})
	if err != nil {
		return nil, nil, err
	}
	return store, func() {}, nil // its idle connections end by themselves
}
