package local

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/tempdir"
	"github.com/lockproof/lockproof/locktest/subject"
)

// DynamoDB Local accepts any alphanumeric key, as both parts of the credentials. It runs with
// -sharedDb, so that an adapter finds its table whatever its key and region.
const (
	DynamoDBKey    = backend.AWSKey
	DynamoDBRegion = backend.AWSRegion
)

// JavaHeap is the option that bounds the heap of a server, to far more than any test needs.
const JavaHeap = "-Xmx256m"

var dynamoDBKind = Kind{
	Name: "dynamodb", Variable: DynamoDBVariable, Docker: true, Install: installDynamoDB, locate: findDynamoDB, prepare: prepareDynamoDB,
}

// prepareDynamoDB returns DynamoDB Local, which exits with this process on every platform. Its tables
// are in /dev/shm if possible, because a write to disk takes 20ms. A native library stays in scratch,
// since /dev/shm may refuse to run it.
func prepareDynamoDB(_ context.Context, install string, scratch *tempdir.Dir) (*Process, error) {
	tables, err := tempdir.In("/dev/shm", "tables")
	if err != nil {
		tables = scratch
	}
	return &Process{
		Access: subject.Credentials{User: DynamoDBKey, Password: DynamoDBKey},
		name:   "DynamoDB Local", dir: tables, scratch: scratch, quit: os.Kill, create: createTable,
		command: func(port int) (*exec.Cmd, error) {
			classPath := install + string(os.PathListSeparator) + filepath.Join(install, "*")
			return javaCommand(scratch, "-Djava.library.path="+install, "-cp", classPath,
				"Launcher", strconv.Itoa(port), tables.Path()), nil
		},
		ping: func(ctx context.Context, address string, c *childProcess) (string, error) {
			if !c.out.Contains("lockproof: listening on ") {
				return "", errNotListening
			}
			return dynamoDBRelease, dynamoDBRequest(ctx, address, "ListTables", "{}")
		},
	}, nil
}

var errNotListening = errors.New("it does not listen yet")

// javaCommand returns the command for a small JVM that starts quickly, with its files in dir.
func javaCommand(dir *tempdir.Dir, args ...string) *exec.Cmd {
	options := []string{"-Djava.io.tmpdir=" + dir.Path(), "-XX:-UsePerfData", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", JavaHeap}
	cmd := exec.Command(javaProgram(), append(options, args...)...)
	cmd.Dir = dir.Path()
	return cmd
}

// createTable creates a table whose partition key is the string "key".
func createTable(ctx context.Context, address, name string) error {
	return dynamoDBRequest(ctx, address, "CreateTable", fmt.Sprintf(`{"TableName": %q, "BillingMode": "PAY_PER_REQUEST",
		"KeySchema": [{"AttributeName": "key", "KeyType": "HASH"}],
		"AttributeDefinitions": [{"AttributeName": "key", "AttributeType": "S"}]}`, name))
}

// dynamoDBRequest sends a request to DynamoDB Local, which does not verify signatures.
func dynamoDBRequest(ctx context.Context, address, operation, body string) error {
	scope := DynamoDBKey + "/20120810/" + DynamoDBRegion + "/dynamodb/aws4_request"
	_, err := httpRequest{url: "http://" + address, body: body, header: http.Header{
		"Authorization": {"AWS4-HMAC-SHA256 Credential=" + scope + ", SignedHeaders=host, Signature=0"},
		"Content-Type":  {"application/x-amz-json-1.0"},
		"X-Amz-Target":  {"DynamoDB_20120810." + operation},
	}}.send(ctx)
	return err
}
