package dynamodb

import (
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
)

// DynamoDB Local accepts tags but cannot list them, so check the request.
func TestCreateTableInputHasTags(t *testing.T) {
	input := TableConfig{Table: "t", PartitionKey: "key", Tags: map[string]string{"team": "a", "cost": "b"}, DeletionProtection: true}.input()
	if len(input.Tags) != 2 || *input.Tags[0].Key != "cost" || *input.Tags[0].Value != "b" || *input.Tags[1].Key != "team" || *input.Tags[1].Value != "a" {
		t.Errorf("tags: %+v", input.Tags)
	}
	if !aws.ToBool(input.DeletionProtectionEnabled) || input.BillingMode != types.BillingModePayPerRequest {
		t.Errorf("got %+v", input)
	}
}

// DynamoDB Local has neither global tables nor permissions.
func TestOpenWarns(t *testing.T) {
	table := func(more string) func(*http.Request) (*http.Response, error) {
		return respond(200, `{"Table":{"KeySchema":[{"AttributeName":"key","KeyType":"HASH"}],
			"AttributeDefinitions":[{"AttributeName":"key","AttributeType":"S"}]`+more+`}}`)
	}
	const global = `,"Replicas":[{"RegionName":"us-east-1"}]`
	for name, c := range map[string]struct {
		answer func(*http.Request) (*http.Response, error)
		want   string
	}{
		"one region":          {table(""), ""},
		"global":              {table(global), "global table"},
		"strongly consistent": {table(global + `,"MultiRegionConsistency":"STRONG"`), ""},
		"no permission":       {code(400, "AccessDeniedException"), "allow dynamodb:DescribeTable"},
	} {
		client := dynamodb.New(dynamodb.Options{Region: "eu-central-1", HTTPClient: &transport{respond: c.answer}, Credentials: testCredentials})
		var log strings.Builder
		_, err := Open(t.Context(), client, Config{Table: "locks", Logger: slog.New(slog.NewTextHandler(&log, nil))})
		if got := log.String(); err != nil || (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: logged %q, %v; want %q", name, got, err, c.want)
		}
	}
}
