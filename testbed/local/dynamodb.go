package local

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"

	"github.com/lockproof/lockproof/internal/tempdir"
	"github.com/lockproof/lockproof/subjects"
)

// DynamoDB Local accepts any alphanumeric key, as both parts of the credentials. It runs with
// -sharedDb, so that an adapter finds its table whatever its key and region.
const (
	DynamoDBKey    = "lockproof"
	DynamoDBRegion = "us-east-1"
)

// JavaHeap is the option that bounds the heap of a server, to far more than any test needs.
const JavaHeap = "-Xmx256m"

var dynamoDBKind = Kind{
	Name: "dynamodb", Variable: DynamoDBVariable, Docker: true, Install: installDynamoDB, Start: StartDynamoDB,
	Find: func(context.Context) (string, error) { return dynamoDBRelease().source() },
}

// StartDynamoDB starts DynamoDB Local, which exits with this process on every platform. Its tables
// are in /dev/shm if possible, because a write to disk takes 20ms.
func StartDynamoDB(ctx context.Context) (*Process, error) {
	install, err := dynamoDBRelease().installation()
	if err != nil {
		return nil, err
	}
	java, err := dynamoDBRelease().findJava()
	if err != nil {
		return nil, err
	}
	scratch, err := tempdir.New("dynamodb") // for a native library, which /dev/shm may refuse to run
	if err != nil {
		return nil, err
	}
	tables, err := tempdir.In("/dev/shm", "tables")
	if err != nil {
		tables = scratch
	}
	p := &Process{
		Access: subjects.Credentials{User: DynamoDBKey, Password: DynamoDBKey},
		name:   "DynamoDB Local", dir: tables, scratch: scratch, quit: os.Kill, create: createTable,
		command: func(port int) (*exec.Cmd, error) {
			classPath := install + string(os.PathListSeparator) + filepath.Join(install, "*")
			return javaCommand(java, scratch, "-Djava.library.path="+install, "-cp", classPath,
				"Launcher", strconv.Itoa(port), tables.Path()), nil
		},
		ping: func(ctx context.Context, address string, c *childProcess) (string, error) {
			if !strings.Contains(c.out.String(), "lockproof: listening on ") {
				return "", errNotListening
			}
			return "DynamoDB Local " + DynamoDBVersion, dynamoDBRequest(ctx, address, "ListTables", "{}")
		},
	}
	return p.started(ctx)
}

var errNotListening = errors.New("it does not listen yet")

// javaCommand returns the command for a small JVM that starts quickly, with its files in dir.
func javaCommand(java string, dir *tempdir.Dir, args ...string) *exec.Cmd {
	options := []string{"-Djava.io.tmpdir=" + dir.Path(), "-XX:-UsePerfData", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", JavaHeap}
	cmd := exec.Command(java, append(options, args...)...)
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

// DynamoDBVersion is the pinned release of com.amazonaws:DynamoDBLocal. It needs Java 17.
const DynamoDBVersion = "2.6.1"

// dynamoDBSums is the sha256sum output for the release's jar, dependencies and native
// libraries.
//
//go:embed dynamodblocal/SHA256SUMS
var dynamoDBSums string

//go:embed dynamodblocal/Launcher.java
var dynamoDBLauncher []byte

// dynamoDBRelease is DynamoDB Local on Maven Central.
func dynamoDBRelease() mavenRelease {
	return mavenRelease{
		server:      "dynamodb",
		title:       "DynamoDB Local",
		version:     DynamoDBVersion,
		size:        "50 MB",
		java:        17,
		jars:        []mavenJar{{"com.amazonaws", "DynamoDBLocal", DynamoDBVersion}},
		sums:        dynamoDBSums,
		launcher:    dynamoDBLauncher,
		alternative: "set " + DynamoDBVariable + " to a running DynamoDB",
	}
}

// installDynamoDB downloads DynamoDB Local with Maven to the user's cache, verifies the checksums
// and compiles the launcher, unless it is already installed. A missing java, compiler or mvn
// is a *MissingError. A failed download leaves nothing installed.
func installDynamoDB(ctx context.Context, progress func(line string)) error {
	if _, err := dynamoDBRelease().installation(); err == nil {
		return nil
	}
	if err := dynamoDBPlatform(runtime.GOOS, runtime.GOARCH); err != nil {
		return err
	}
	return dynamoDBRelease().get(ctx, progress)
}

// dynamoDBPlatform returns a *MissingError if the release has no native library for the
// platform.
func dynamoDBPlatform(goos, goarch string) error {
	switch goos + "/" + goarch {
	case "linux/amd64", "linux/386", "darwin/amd64", "windows/amd64", "windows/386":
		return nil
	}
	return &MissingError{"dynamodb",
		"DynamoDB Local from Maven Central has no native library for " + goos + "/" + goarch,
		"start the image amazon/dynamodb-local and set " + DynamoDBVariable + "=http://127.0.0.1:8000"}
}
