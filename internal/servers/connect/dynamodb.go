package connect

import (
	"context"
	"net/http"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/smithy-go/logging"

	"github.com/lockproof/lockproof/backends/dynamodb"
	"github.com/lockproof/lockproof/lock"
)

// DynamoDBVariable is the environment variable that holds the URL of a DynamoDB endpoint.
const DynamoDBVariable = "LOCKPROOF_DYNAMODB_ENDPOINT"

var dynamodbBackend = Backend{
	Name: "dynamodb", Server: "an endpoint such as http://127.0.0.1:8000; default that of AWS_REGION", Variable: DynamoDBVariable,
	Namespace: `a table; default "` + defaultNamespace + `"`, Open: openDynamoDB,
}

// openDynamoDB uses the SDK's default chain for the region and credentials: the
// environment, ~/.aws and the instance role.
func openDynamoDB(ctx context.Context, o Options) (lock.Store, func(), error) {
	settings, err := config.LoadDefaultConfig(ctx)
	if err != nil {
		return nil, nil, err
	}
	client := sdk.NewFromConfig(settings, func(s *sdk.Options) {
		s.Logger = logging.Nop{} // stderr belongs to the caller
		if url := o.endpoint(DynamoDBVariable).Server; url != "" {
			s.BaseEndpoint = aws.String(url)
		}
	})
	store, err := openOrCreate(o, func() (*dynamodb.Store, error) {
		return dynamodb.Open(ctx, client, dynamodb.Config{Table: o.namespace(), AllowUnsafe: o.AllowUnsafe, Logger: o.Logger})
	}, func() error {
		return dynamodb.CreateTable(ctx, client, dynamodb.TableConfig{Table: o.namespace()})
	})
	if err != nil {
		return nil, nil, err
	}
	return store, func() {}, nil // idle connections time out
}

// DynamoDB returns a client with its own connection pool, and a function that closes the
// idle connections. It ignores the AWS configuration files and HTTP_PROXY.
func DynamoDB(url, region string, credentials aws.CredentialsProvider) (client *sdk.Client, closeIdle func()) {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.Proxy = nil
	transport.MaxIdleConnsPerHost = 64
	client = sdk.New(sdk.Options{
		BaseEndpoint: aws.String(url),
		Region:       region,
		Credentials:  credentials,
		HTTPClient:   &http.Client{Transport: transport},
	})
	return client, transport.CloseIdleConnections
}
