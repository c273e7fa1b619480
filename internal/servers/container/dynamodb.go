package container

import (
	"cmp"
	"context"
	"net"
	"net/url"
	"os"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/lockproof/lockproof/internal/servers/connect"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/locktest/subject"
)

func (s *Server) askDynamoDB(ctx context.Context) (address, description string, err error) {
	u, err := url.Parse(s.url)
	if err != nil {
		return "", "", err
	}
	if key := os.Getenv("AWS_ACCESS_KEY_ID"); key != "" {
		s.access = subject.Credentials{User: key, Password: os.Getenv("AWS_SECRET_ACCESS_KEY"), Token: os.Getenv("AWS_SESSION_TOKEN")}
	}
	client, closeIdle := s.DynamoDB("")
	defer closeIdle()
	_, err = client.ListTables(ctx, &dynamodb.ListTablesInput{Limit: aws.Int32(1)})
	return hostPort(u), "DynamoDB", err
}

// hostPort returns the address of an HTTP or HTTPS URL.
func hostPort(u *url.URL) string {
	return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme]))
}

// AWSCredentials returns the key, secret and session token of a client of DynamoDB. For an external server,
// AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN apply if they are set.
func (s *Server) AWSCredentials() subject.Credentials {
	return cmp.Or(s.access, subject.Credentials{User: local.DynamoDBKey, Password: local.DynamoDBKey})
}

// DynamoDB returns a new client, and a function that closes its idle connections. If via is not empty, it is
// the host:port of a proxy to dial instead of the server. For an external server, AWS_REGION applies if it is set.
func (s *Server) DynamoDB(via string) (client *dynamodb.Client, closeIdle func()) {
	endpoint, region, c := s.url, local.DynamoDBRegion, s.AWSCredentials()
	if via != "" {
		endpoint = "http://" + via
	}
	if s.named {
		region = cmp.Or(os.Getenv("AWS_REGION"), region)
	}
	return connect.DynamoDB(endpoint, region, credentials.NewStaticCredentialsProvider(c.User, c.Password, c.Token))
}
