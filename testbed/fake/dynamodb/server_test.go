package dynamodb

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// send returns the body of the response to a request.
func send(s *Server, operation, body string) string {
	r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body))
	r.Header.Set(targetHeader, targetPrefix+operation)
	w := httptest.NewRecorder()
	s.ServeHTTP(w, r)
	return w.Body.String()
}

func newServer(t *testing.T, c Config) *Server {
	t.Helper()
	s := New(c)
	if err := s.CreateTable("locks", "key"); err != nil {
		t.Fatal(err)
	}
	return s
}

const (
	getLock = `{"TableName":"locks","Key":{"key":{"S":"l"}}`
	putLock = `{"TableName":"locks","Item":{"key":{"S":"l"},"holder":{"S":"HOLDER"}}`
)

// An eventually consistent read may be stale; a consistent one never is.
func TestEventuallyConsistentReadsMayBeStale(t *testing.T) {
	now, behind := 10*time.Second, time.Duration(0)
	s := newServer(t, Config{Now: func() time.Duration { return now }, Behind: func() time.Duration { return behind }})
	read := func(wait, by time.Duration, consistent string) string {
		now, behind = now+wait, by
		return send(s, "GetItem", getLock+`,"ConsistentRead":`+consistent+`}`)
	}
	holder := func(name string) {
		if got := send(s, "PutItem", strings.ReplaceAll(putLock, "HOLDER", name)+"}"); got != "{}" {
			t.Error(got)
		}
	}
	holder("a")
	now += time.Minute
	holder("b")
	for i, c := range []struct{ got, want string }{
		{read(100*time.Millisecond, 200*time.Millisecond, "false"), `"a"`},
		{read(0, 200*time.Millisecond, "true"), `"b"`},
		{read(0, 50*time.Millisecond, "false"), `"b"`},
		{read(800*time.Millisecond, time.Hour, "false"), `"a"`}, // capped at MaxBehind
		{read(200*time.Millisecond, time.Hour, "false"), `"b"`},
	} {
		if !strings.Contains(c.got, c.want) {
			t.Errorf("read %d: got %s, want %s", i, c.got, c.want)
		}
	}
	send(s, "DeleteItem", getLock+"}")
	if got := read(time.Millisecond, 10*time.Millisecond, "false"); !strings.Contains(got, `"b"`) {
		t.Errorf("want the value b from before the delete, got %s", got)
	}
	if got := read(2*time.Second, time.Second, "false"); got != "{}" {
		t.Errorf("after the deletion: %s", got)
	}
}

// An unsupported feature is reported to Config.Unsupported. A client's own error is
// not.
func TestUnsupportedFeaturesAreReported(t *testing.T) {
	var reported error
	s := newServer(t, Config{Unsupported: func(err error) { reported = err }})
	for _, c := range []struct{ operation, body, want string }{
		{"TransactWriteItems", `{}`, "TransactWriteItems"},
		{"PutItem", putLock + `,"Expected":{}}`, `"Expected"`},
		{"PutItem", putLock + `,"ReturnConsumedCapacity":"TOTAL"}`, "ReturnConsumedCapacity"},
		{"GetItem", strings.Replace(getLock, "locks", "arn:aws:dynamodb:us-east-1:1:table/locks", 1) + `}`, "ARN"},
		{"Scan", `{"TableName":"locks","Limit":1}`, `"Limit"`},
		{"CreateTable", `{"TableName":"more","GlobalSecondaryIndexes":[]}`, "GlobalSecondaryIndexes"},
		{"MakeCoffee", `{}`, ""},
		{"GetItem", `{"TableName":"others","Key":{"key":{"S":"l"}}}`, ""},
		{"GetItem", `{"TableName":`, ""},
		{"GetItem", getLock + `,"ProjectionExpression":"owner"}`, ""},
	} {
		reported = nil
		resp := send(s, c.operation, c.body)
		if !strings.Contains(resp, `"__type"`) {
			t.Errorf("%s %s succeeded: %s", c.operation, c.body, resp)
		}
		if (reported != nil) != (c.want != "") || reported != nil && !strings.Contains(reported.Error(), c.want) {
			t.Errorf("%s %s: reported %v, want %q", c.operation, c.body, reported, c.want)
		}
	}
	if got := send(s, "GetItem", getLock+"}"); got != "{}" {
		t.Errorf("a refused write was applied: %s", got)
	}
}

func TestQuery(t *testing.T) {
	s := New(Config{Unsupported: func(err error) { t.Error(err) }})
	send(s, "CreateTable", `{"TableName":"events","BillingMode":"PAY_PER_REQUEST","KeySchema":[{"AttributeName":"p","KeyType":"HASH"},{"AttributeName":"n","KeyType":"RANGE"}],
		"AttributeDefinitions":[{"AttributeName":"p","AttributeType":"S"},{"AttributeName":"n","AttributeType":"N"}]}`)
	for _, key := range []string{`"p":{"S":"a"},"n":{"N":"10"}`, `"p":{"S":"a"},"n":{"N":"9"}`, `"p":{"S":"a"},"n":{"N":"-1"}`, `"p":{"S":"b"},"n":{"N":"9"}`} {
		if got := send(s, "PutItem", `{"TableName":"events","Item":{`+key+`}}`); got != "{}" {
			t.Fatal(got)
		}
	}
	query := func(condition, rest string) string {
		return send(s, "Query", `{"TableName":"events","KeyConditionExpression":"`+condition+`","ExpressionAttributeValues":{":p":{"S":"a"},":n":{"N":"0"}}`+rest+`}`)
	}
	want := `{"Count":2,"Items":[{"n":{"N":"10"},"p":{"S":"a"}},{"n":{"N":"9"},"p":{"S":"a"}}],"ScannedCount":2}`
	if got := query("p = :p AND n > :n", `,"ScanIndexForward":false`); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	for _, condition := range []string{"n > :n AND p > :p", "p = :p OR n > :n", "p = :p AND n <> :n"} {
		if got := query(condition, ""); !strings.Contains(got, "ValidationException") {
			t.Errorf("%s: %s", condition, got)
		}
	}
}
