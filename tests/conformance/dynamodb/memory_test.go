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

	"github.com/lockproof/lockproof/backends/dynamodb"
	"github.com/lockproof/lockproof/internal/slow"
	fakedynamodb "github.com/lockproof/lockproof/testbed/fake/dynamodb"
	"github.com/lockproof/lockproof/testbed/require"
	"github.com/lockproof/lockproof/testbed/servers"
	"github.com/lockproof/lockproof/tests/conformance/storetest"
)

// inMemory starts the DynamoDB of the simulator on this machine.
func inMemory(t *testing.T) (url string) {
	server := httptest.NewServer(fakedynamodb.New(fakedynamodb.Config{Unsupported: func(err error) { t.Error(err) }}))
	t.Cleanup(server.Close)
	return server.URL
}

// The SDK and the lock's store find in the DynamoDB of the simulator what they need.
func TestTheStoreKeepsItsContractInMemory(t *testing.T) {
	slow.Test(t)
	url := inMemory(t)
	client, closeIdle := servers.ConnectDynamoDB(url, "us-east-1", credentials.NewStaticCredentialsProvider("lockproof", "lockproof", ""))
	t.Cleanup(closeIdle)
	table := freshTable(t, client, dynamodb.TableConfig{PartitionKey: "pk", SortKey: "sk"})
	config := dynamodb.Config{Table: table, PartitionKey: "pk", SortKey: "sk"}
	storetest.Contract(t, open(t, client, config), open(t, client, config))
}

type object = map[string]any

// ask sends a request as it is, and returns what matters of the answer: not what an error says, but which it is.
func ask(t interface{ Fatal(...any) }, url, operation string, request object) (status int, answer object) {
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
		err = json.Unmarshal(text, &answer)
	}
	if err != nil {
		t.Fatal(operation, got.Status, string(text), err)
	}
	if kind, failed := answer["__type"].(string); failed {
		_, answer["__type"], _ = strings.Cut(kind, "#")
	}
	// DynamoDB Local says what a deletion has cost, though nobody asked.
	for _, name := range []string{"message", "Message", "ConsumedCapacity"} {
		delete(answer, name)
	}
	return got.StatusCode, sorted(answer).(object)
}

// sorted puts the elements of sets, and the rows of a scan, into an order. It also writes equal numbers alike,
// for inside of lists and maps DynamoDB Local returns them as they came.
func sorted(v any) any {
	switch v := v.(type) {
	case object:
		for name, inner := range v {
			v[name] = sorted(inner)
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
			v[i] = sorted(v[i])
		}
	}
	return v
}

func plainNumber(text string) string {
	number, _ := new(big.Rat).SetString(text)
	return number.String()
}

// The DynamoDB of the simulator answers every request as DynamoDB Local does.
func TestTheDynamoDBInMemoryAnswersLikeTheRealOne(t *testing.T) {
	require.Server(t, "dynamodb", errShared)
	if !shared.Local() {
		t.Skip("another server than DynamoDB Local is not filled with rows")
	}
	urls := []string{shared.Endpoint(), inMemory(t)}
	rapid.Check(t, func(t *rapid.T) {
		table := "lockproof-" + rand.Text()[:10]
		both := func(operation string, request object) {
			request["TableName"] = table
			wantStatus, want := ask(t, urls[0], operation, request)
			gotStatus, got := ask(t, urls[1], operation, request)
			if diff := cmp.Diff(want, got); diff != "" || wantStatus != gotStatus {
				text, _ := json.Marshal(request)
				t.Fatalf("%s %s\nstatus %d and %d; -DynamoDB Local +in memory:\n%s", operation, text, wantStatus, gotStatus, diff)
			}
		}
		for _, url := range urls {
			if status, answer := ask(t, url, "CreateTable", object{
				"TableName": table, "BillingMode": "PAY_PER_REQUEST",
				"KeySchema":            []object{{"AttributeName": "k", "KeyType": "HASH"}},
				"AttributeDefinitions": []object{{"AttributeName": "k", "AttributeType": "S"}},
			}); status != http.StatusOK {
				t.Fatal(answer)
			}
		}
		defer func() {
			for _, url := range urls {
				ask(t, url, "DeleteTable", object{"TableName": table})
			}
		}()
		for range rapid.IntRange(1, 12).Draw(t, "requests") {
			both(anyRequest(t))
		}
		both("Scan", object{"ConsistentRead": true})
	})
}
