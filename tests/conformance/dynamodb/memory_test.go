package dynamodb_test

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"math/big"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	sdkconnect "github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/backends/dynamodb"
	"github.com/lockproof/lockproof/internal/slow"
	fakedynamodb "github.com/lockproof/lockproof/testbed/fake/dynamodb"
	"github.com/lockproof/lockproof/testbed/require"
	"github.com/lockproof/lockproof/tests/conformance/storetest"
)

// startFake starts the simulator's fake DynamoDB on a local port.
func startFake(t *testing.T) (url string) {
	server := httptest.NewServer(fakedynamodb.New(fakedynamodb.Config{Unsupported: func(err error) { t.Error(err) }}))
	t.Cleanup(server.Close)
	return server.URL
}

// The fake supports everything that the SDK and the store need.
func TestFakePassesContract(t *testing.T) {
	slow.Test(t)
	url := startFake(t)
	client, closeIdle := sdkconnect.DynamoDB(url, "us-east-1", credentials.NewStaticCredentialsProvider("lockproof", "lockproof", ""))
	t.Cleanup(closeIdle)
	table := freshTable(t, client, dynamodb.TableConfig{PartitionKey: "pk", SortKey: "sk"})
	config := dynamodb.Config{Table: table, PartitionKey: "pk", SortKey: "sk"}
	storetest.Contract(t, open(t, client, config), open(t, client, config))
}

type object = map[string]any

// send sends a raw request and returns the normalized response. Errors keep their
// type but not their message.
func send(t interface{ Fatal(...any) }, url, operation string, request object) (status int, resp object) {
	body, err := json.Marshal(request)
	if err != nil {
		t.Fatal(err)
	}
	r, err := http.NewRequest(http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("X-Amz-Target", "DynamoDB_20120810."+operation)
	r.Header.Set("Content-Type", "application/x-amz-json-1.0")
	r.Header.Set("Authorization", "AWS4-HMAC-SHA256 Credential=lockproof/20200101/us-east-1/dynamodb/aws4_request, SignedHeaders=host, Signature=0")
	got, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer got.Body.Close()
	text, err := io.ReadAll(got.Body)
	if err == nil {
		err = json.Unmarshal(text, &resp)
	}
	if err != nil {
		t.Fatal(operation, got.Status, string(text), err)
	}
	if kind, failed := resp["__type"].(string); failed {
		_, resp["__type"], _ = strings.Cut(kind, "#")
	}
	// DynamoDB Local reports the consumed capacity of a delete even if it was not
	// requested.
	for _, name := range []string{"message", "Message", "ConsumedCapacity"} {
		delete(resp, name)
	}
	return got.StatusCode, normalize(resp).(object)
}

// normalize sorts the elements of sets and the items of a scan. It also
// canonicalizes numbers, because DynamoDB Local returns those inside lists and maps
// as they were sent.
func normalize(v any) any {
	switch v := v.(type) {
	case object:
		for name, inner := range v {
			v[name] = normalize(inner)
			if text, ok := inner.(string); ok && name == "N" {
				v[name] = plainNumber(text)
			}
			if elements, ok := v[name].([]any); ok && name == "NS" {
				for i := range elements {
					elements[i] = plainNumber(elements[i].(string))
				}
			}
			if elements, ok := v[name].([]any); ok && slices.Contains([]string{"SS", "NS", "BS", "Items"}, name) {
				slices.SortFunc(elements, func(a, b any) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
			}
		}
	case []any:
		for i := range v {
			v[i] = normalize(v[i])
		}
	}
	return v
}

func plainNumber(text string) string {
	number, _ := new(big.Rat).SetString(text)
	return number.String()
}

// The fake must respond to every generated request as DynamoDB Local does.
func TestFakeMatchesDynamoDBLocal(t *testing.T) {
	require.Server(t, "dynamodb", errShared)
	if !shared.Local() {
		t.Skip("this test writes many items, so it runs only on DynamoDB Local")
	}
	urls := []string{shared.Endpoint(), startFake(t)}
	rapid.Check(t, func(t *rapid.T) {
		table := "lockproof-" + rand.Text()[:10]
		both := func(operation string, request object) {
			request["TableName"] = table
			wantStatus, want := send(t, urls[0], operation, request)
			gotStatus, got := send(t, urls[1], operation, request)
			if diff := cmp.Diff(want, got); diff != "" || wantStatus != gotStatus {
				text, _ := json.Marshal(request)
				t.Fatalf("%s %s\nstatus %d and %d; -DynamoDB Local +fake:\n%s", operation, text, wantStatus, gotStatus, diff)
			}
		}
		for _, url := range urls {
			if status, resp := send(t, url, "CreateTable", object{
				"TableName": table, "BillingMode": "PAY_PER_REQUEST",
				"KeySchema":            []object{{"AttributeName": "k", "KeyType": "HASH"}},
				"AttributeDefinitions": []object{{"AttributeName": "k", "AttributeType": "S"}},
			}); status != http.StatusOK {
				t.Fatal(resp)
			}
		}
		defer func() {
			for _, url := range urls {
				send(t, url, "DeleteTable", object{"TableName": table})
			}
		}()
		for range rapid.IntRange(1, 12).Draw(t, "requests") {
			both(anyRequest(t))
		}
		both("Scan", object{"ConsistentRead": true})
	})
}
