package servers

import (
	"cmp"
	"context"
	"net"
	"net/url"
	"os"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/testbed/local"
)

// DynamoDB is an external DynamoDB endpoint or DynamoDB Local. The Address of an HTTPS endpoint is
// empty, because its certificate is not valid for a proxy.
type DynamoDB struct {
	Server
	endpoint string
}

// StartDynamoDB returns the server at LOCKPROOF_DYNAMODB_ENDPOINT, or starts DynamoDB Local.
func StartDynamoDB(ctx context.Context) (d *DynamoDB, err error) {
	d = &DynamoDB{endpoint: os.Getenv(local.DynamoDBVariable)}
	if d.endpoint == "" {
		d.Server, err = orDocker(ctx, asChild(local.StartDynamoDB), dynamoDBImage.start)
		d.endpoint = "http://" + d.address
		return d, err
	}
	err = d.identify(ctx, local.DynamoDBVariable, d.ask)
	if !strings.HasPrefix(d.endpoint, "http://") {
		d.address = ""
	}
	return d, err
}

func (d *DynamoDB) ask(ctx context.Context) (address, description string, err error) {
	u, err := url.Parse(d.endpoint)
	if err != nil {
		return "", "", err
	}
	client, closeIdle := d.Connect("")
	defer closeIdle()
	_, err = client.ListTables(ctx, &dynamodb.ListTablesInput{Limit: aws.Int32(1)})
	return hostPort(u), "DynamoDB", err
}

// hostPort returns the address of an HTTP or HTTPS URL.
func hostPort(u *url.URL) string {
	return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme]))
}

// Endpoint returns the server's URL.
func (d *DynamoDB) Endpoint() string { return d.endpoint }

// Credentials returns the key, secret and session token of a client. For an external server,
// AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN apply if they are set.
func (d *DynamoDB) Credentials() subjects.Credentials {
	if key := os.Getenv("AWS_ACCESS_KEY_ID"); key != "" && d.External() {
		return subjects.Credentials{
			User: key, Password: os.Getenv("AWS_SECRET_ACCESS_KEY"), Token: os.Getenv("AWS_SESSION_TOKEN"),
		}
	}
	return subjects.Credentials{User: local.DynamoDBKey, Password: local.DynamoDBKey}
}

// Connect calls [ConnectDynamoDB] with d's credentials. If endpoint is not empty, it is the URL of
// a proxy to use instead of the server's.
func (d *DynamoDB) Connect(endpoint string) (client *dynamodb.Client, closeIdle func()) {
	return ConnectDynamoDB(cmp.Or(endpoint, d.endpoint), d.Credentials())
}

// ConnectDynamoDB returns a new client, in this process or a child, and a function that closes its
// idle connections. For an external server, AWS_REGION applies if it is set.
func ConnectDynamoDB(endpoint string, c subjects.Credentials) (client *dynamodb.Client, closeIdle func()) {
	region := local.DynamoDBRegion
	if os.Getenv(local.DynamoDBVariable) != "" {
		region = cmp.Or(os.Getenv("AWS_REGION"), region)
	}
	return connect.DynamoDB(endpoint, region, credentials.NewStaticCredentialsProvider(c.User, c.Password, c.Token))
}
