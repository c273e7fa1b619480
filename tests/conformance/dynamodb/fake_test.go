package dynamodb_test

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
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
	if shared.External() {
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
		// Generated requests rarely compare a size with the right number.
		both("PutItem", object{"Item": object{"k": object{"S": "1"}, "a": object{"S": "é😀"}}})
		both("Scan", object{"ConsistentRead": true, "FilterExpression": "size(a) = :n", "ExpressionAttributeValues": object{":n": object{"N": "3"}}})
	})
}

// generator generates the expressions of one request and records their
// placeholders.
type generator struct {
	t      *rapid.T
	names  object
	values object
}

func (w *generator) one(of ...string) string { return rapid.SampledFrom(of).Draw(w.t, "choice") }

// rarely is true about once in 31 draws.
func (w *generator) rarely() bool { return rapid.IntRange(0, 30).Draw(w.t, "rarely") == 7 }

var numbers = []string{"0", "1", "-1", "2", "1.50", "-0.0", "1E2", "0010", "99999999999999999999999999999999999999", "1E-130", "9E125"}

// anyValue generates a value nested at most depth levels.
func (w *generator) anyValue(depth int) object {
	texts := []string{"a", "b", "ab", "abc", "é", ""}
	binary := func(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) }
	kinds := []string{"S", "S", "N", "N", "N", "B", "BOOL", "NULL", "SS", "NS", "BS"}
	if depth > 0 {
		kinds = append(kinds, "L", "L", "M", "M")
	}
	switch kind := w.one(kinds...); kind {
	case "S":
		return object{kind: w.one(texts...)}
	case "N":
		return object{kind: w.one(numbers...)}
	case "B":
		return object{kind: binary(w.one(texts...))}
	case "BOOL":
		return object{kind: w.one("", "x") == ""}
	case "NULL":
		return object{kind: !w.rarely()}
	case "L":
		list := []object{}
		for range rapid.IntRange(0, 3).Draw(w.t, "length") {
			list = append(list, w.anyValue(depth-1))
		}
		return object{kind: list}
	case "M":
		fields := object{}
		for range rapid.IntRange(0, 2).Draw(w.t, "fields") {
			fields[w.one("x", "y")] = w.anyValue(depth - 1)
		}
		return object{kind: fields}
	default:
		set := []string{}
		for range rapid.IntRange(1, 3).Draw(w.t, "size") {
			e := map[string]string{"SS": w.one(texts...), "NS": w.one(numbers[:5]...), "BS": binary(w.one(texts...))}[kind]
			if !slices.Contains(set, e) || w.rarely() {
				set = append(set, e)
			}
		}
		if w.rarely() {
			set = []string{}
		}
		return object{kind: set}
	}
}

// row generates the non-key attributes of an item.
func (w *generator) row() object {
	row := object{}
	for _, name := range []string{"a", "b", "l", "m"} {
		switch {
		case w.one("", "x") == "":
		case name == "l":
			row[name] = object{"L": []object{w.anyValue(1), w.anyValue(0)}}
		case name == "m":
			row[name] = object{"M": object{"x": w.anyValue(1)}}
		default:
			row[name] = w.anyValue(1)
		}
	}
	return row
}

func (w *generator) key() object {
	if w.rarely() {
		return object{w.one("k", "other"): w.anyValue(0)}
	}
	return object{"k": object{"S": w.one("1", "2")}}
}

func (w *generator) path() string { return w.alias(w.plainPath()) }

func (w *generator) plainPath() string {
	if w.rarely() {
		return w.one("owner", "#undefined", "l[99]", "a.b.c", "m[0]", "l.x", "k", "_a", "a1", "l[-1]", "size", "")
	}
	return w.one("a", "b", "l", "m", "a", "b", "m.x", "m.y", "l[0]", "l[1]", "l[7]", "c")
}

// alias may replace the first name of a path with a placeholder.
func (w *generator) alias(path string) string {
	if w.one("", "x") == "" && strings.ContainsAny(path[:min(1, len(path))], "ablmc") && !strings.HasPrefix(path, "a1") {
		first, rest := path[:1], path[1:]
		w.names["#"+first] = first
		path = "#" + first + rest
	}
	return path
}

func (w *generator) value() string {
	if w.rarely() {
		return ":undefined"
	}
	name := fmt.Sprintf(":v%d", len(w.values))
	w.values[name] = w.anyValue(1)
	return name
}

// valueOf generates a value that almost always has one of the given kinds.
func (w *generator) valueOf(kinds ...string) string {
	for {
		name := w.value()
		v, _ := w.values[name].(object)
		if slices.ContainsFunc(kinds, func(kind string) bool { return v[kind] != nil }) || w.rarely() {
			return name
		}
		delete(w.values, name)
	}
}

func (w *generator) operand() string {
	switch w.one("path", "path", "value", "value", "size") {
	case "path":
		return w.path()
	case "size":
		return "size(" + w.path() + ")"
	}
	return w.value()
}

func (w *generator) condition(depth int) string {
	choice := w.one("compare", "compare", "exists", "exists", "type", "begins", "contains", "between", "in", "and", "or", "not", "parentheses")
	if depth == 0 && slices.Contains([]string{"and", "or", "not", "parentheses"}, choice) {
		choice = "exists"
	}
	switch choice {
	case "exists":
		return w.one("attribute_exists", "attribute_not_exists") + "(" + w.path() + ")"
	case "type":
		name := fmt.Sprintf(":v%d", len(w.values))
		w.values[name] = object{"S": w.one("S", "N", "L", "M", "SS", "BOOL", "NULL", "X")}
		return "attribute_type(" + w.path() + ", " + name + ")"
	case "begins":
		return "begins_with(" + w.path() + ", " + w.operand() + ")"
	case "contains":
		return "contains(" + w.path() + ", " + w.operand() + ")"
	case "between":
		return w.operand() + " BETWEEN " + w.operand() + " AND " + w.operand()
	case "in":
		return w.operand() + " IN (" + w.operand() + ", " + w.operand() + ")"
	case "and", "or":
		return w.condition(depth-1) + " " + choice + " " + w.condition(depth-1)
	case "not":
		return "NOT " + w.condition(depth-1)
	case "parentheses":
		return "(" + w.condition(depth-1) + ")"
	}
	return w.operand() + " " + w.one("=", "=", "<>", "<", "<=", ">", ">=") + " " + w.operand()
}

func (w *generator) written(depth int) string {
	choice := w.one("path", "value", "value", "if", "append", "sum")
	if depth == 0 && choice != "path" {
		choice = "value"
	}
	switch choice {
	case "path":
		return w.path()
	case "if":
		return "if_not_exists(" + w.path() + ", " + w.written(depth-1) + ")"
	case "append":
		return "list_append(" + w.one("l", w.path()) + ", " + w.valueOf("L") + ")"
	case "sum":
		return w.one("a", "b", "if_not_exists("+w.path()+", "+w.valueOf("N")+")") + w.one(" + ", " - ") + w.valueOf("N")
	}
	return w.value()
}

// target generates a path to update, which rarely overlaps another.
func (w *generator) target(taken map[string]bool) string {
	for {
		path := w.plainPath()
		if name := (path + " ")[:1]; !taken[name] || w.rarely() {
			taken[name] = true
			return w.alias(path)
		}
	}
}

func (w *generator) update() string {
	taken := map[string]bool{}
	var sections []string
	for _, section := range []string{"SET", "REMOVE", "ADD", "DELETE"} {
		if w.one("", "x") == "" && (section != "DELETE" || sections != nil) {
			continue
		}
		var actions []string
		for range rapid.IntRange(1, 2).Draw(w.t, "actions") {
			switch section {
			case "SET":
				actions = append(actions, w.target(taken)+" = "+w.written(1))
			case "REMOVE":
				actions = append(actions, w.target(taken))
			case "ADD":
				actions = append(actions, w.target(taken)+" "+w.valueOf("N", "N", "SS", "NS", "BS"))
			default:
				actions = append(actions, w.target(taken)+" "+w.valueOf("SS", "NS", "BS"))
			}
		}
		sections = append(sections, section+" "+strings.Join(actions, ", "))
	}
	return strings.Join(sections, " ")
}

// anyRequest generates a request for one of two items.
func anyRequest(t *rapid.T) (operation string, request object) {
	w := &generator{t, object{}, object{}}
	request = object{}
	operation = w.one("PutItem", "PutItem", "UpdateItem", "UpdateItem", "UpdateItem", "DeleteItem", "GetItem", "Scan")
	switch operation {
	case "GetItem":
		request["Key"], request["ConsistentRead"] = w.key(), true
		if w.one("", "x") == "" {
			request["ProjectionExpression"] = w.path() + ", " + w.path()
		}
	case "Scan":
		request["ConsistentRead"], request["FilterExpression"] = true, w.condition(2)
	case "PutItem":
		item := w.row()
		for name, v := range w.key() {
			item[name] = v
		}
		request["Item"] = item
	default:
		request["Key"] = w.key()
	}
	if operation == "UpdateItem" && !w.rarely() {
		request["UpdateExpression"] = w.update()
	}
	if operation != "GetItem" && operation != "Scan" {
		if w.one("", "x") == "" {
			request["ConditionExpression"] = w.condition(2)
		}
		request["ReturnValuesOnConditionCheckFailure"] = w.one("ALL_OLD", "NONE")
		returns := []string{"NONE", "ALL_OLD"}
		if request["UpdateExpression"] != nil || w.rarely() && operation != "UpdateItem" {
			returns = append(returns, "ALL_NEW", "UPDATED_OLD", "UPDATED_NEW")
		}
		request["ReturnValues"] = w.one(returns...)
	}
	if w.rarely() {
		w.names["#unused"] = "a"
	}
	if len(w.names) > 0 {
		request["ExpressionAttributeNames"] = w.names
	}
	if len(w.values) > 0 {
		request["ExpressionAttributeValues"] = w.values
	}
	return operation, request
}
