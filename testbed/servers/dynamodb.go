//go:build !lite

package servers

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/internal/tempdir"
)

const (
	// dynamoDBStartTimeout bounds a start whose context has no earlier deadline.
	dynamoDBStartTimeout = 60 * time.Second
	// dynamoDBReadyPoll is how often a starting server is polled.
	dynamoDBReadyPoll = 20 * time.Millisecond
	// dynamoDBHeap is far more than any test needs.
	dynamoDBHeap = "256m"
	// dynamoDBLocalKey and dynamoDBLocalRegion are dummy credentials. DynamoDB Local accepts
	// any alphanumeric key, and keeps separate data for each key and region.
	dynamoDBLocalKey    = "lockproof"
	dynamoDBLocalRegion = "us-east-1"
)

// DynamoDBEndpoint returns the URL of the external server in LOCKPROOF_DYNAMODB_ENDPOINT, or
// "".
func DynamoDBEndpoint() string { return os.Getenv(connect.DynamoDBVariable) }

// DynamoDBConfig configures a DynamoDB Local. The zero value works.
type DynamoDBConfig struct {
	// Port on 127.0.0.1; 0 lets the system choose a free one.
	Port int
	// Dir is where a child process stores its tables, so that they survive a restart. If it is
	// empty, they are in memory.
	Dir string
}

func (c DynamoDBConfig) validate() error {
	if c.Port < 0 || c.Port > 65535 {
		return fmt.Errorf("servers: DynamoDBConfig.Port %d is not between 0 and 65535", c.Port)
	}
	return nil
}

// DynamoDB is an external DynamoDB endpoint or a DynamoDB Local started by this process. It is
// safe for concurrent use.
type DynamoDB struct {
	endpoint  string
	local     *childProcess     // nil unless it is a child process
	container *runningContainer // nil unless it runs in Docker
	dir       string
	stop      sync.Once
}

// StartDynamoDB returns the server at LOCKPROOF_DYNAMODB_ENDPOINT if that is set. Otherwise it
// starts DynamoDB Local, in Docker or as a child process, waiting up to a minute. That server
// exits with this process on every platform. Unless config.Dir is set, its tables are lost
// when it stops.
func StartDynamoDB(ctx context.Context, config DynamoDBConfig) (*DynamoDB, error) {
	if err := config.validate(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, dynamoDBStartTimeout)
	defer cancel()
	if endpoint := DynamoDBEndpoint(); endpoint != "" {
		d := &DynamoDB{endpoint: endpoint}
		if err := d.ping(ctx); err != nil {
			return nil, fmt.Errorf("servers: DynamoDB at %s (from %s): %w", endpoint, connect.DynamoDBVariable, err)
		}
		return d, nil
	}
	container, noDocker := dynamoDBImage.startContainer(ctx, config.Port)
	if noDocker == nil {
		return (&DynamoDB{endpoint: "http://" + container.address, container: container}).verify(ctx)
	} else if !isMissing(noDocker) || dockerOnly() {
		return nil, noDocker
	}
	d, err := startDynamoDBLocal(config)
	if err != nil {
		return nil, joinMissing(noDocker, err)
	}
	if err := d.waitReady(ctx); err != nil {
		_ = d.Stop()
		return nil, fmt.Errorf("servers: DynamoDB Local did not start: %w", err)
	}
	// The directory holds only a copy of the native library, which is loaded by now. Remove it
	// early so that it is not left behind if this process is killed. Where that fails, Stop
	// removes it.
	_ = os.RemoveAll(d.dir)
	return d, nil
}

func startDynamoDBLocal(config DynamoDBConfig) (*DynamoDB, error) {
	install, err := dynamoDBInstallation()
	if err != nil {
		return nil, err
	}
	java, err := dynamoDBRelease().findJava()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "lockproof-dynamodb-")
	if err != nil {
		return nil, fmt.Errorf("servers: DynamoDB Local's directory: %w", err)
	}
	args := []string{
		"-Djava.library.path=" + install, "-Djava.io.tmpdir=" + dir, "-XX:-UsePerfData",
		"-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xmx" + dynamoDBHeap,
		"-cp", install + string(os.PathListSeparator) + filepath.Join(install, "*"),
		"Launcher", strconv.Itoa(config.Port),
	}
	if config.Dir != "" {
		args = append(args, config.Dir)
	}
	cmd := exec.Command(java, args...)
	cmd.Dir = dir
	local, err := startChild(cmd)
	if err != nil {
		_ = os.RemoveAll(dir)
		return nil, fmt.Errorf("servers: DynamoDB Local: %w", err)
	}
	return &DynamoDB{local: local, dir: dir}, nil
}

// waitReady waits until the server responds.
func (d *DynamoDB) waitReady(ctx context.Context) error {
	tick := time.NewTicker(dynamoDBReadyPoll)
	defer tick.Stop()
	for d.endpoint == "" {
		if port, found := d.local.out.After("lockproof: listening on "); found {
			d.endpoint = "http://127.0.0.1:" + port
			break
		}
		if err := d.local.exitError(); err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("%w; output:\n%s", context.Cause(ctx), d.local.out)
		}
	}
	if err := d.ping(ctx); err != nil {
		return fmt.Errorf("%w; output:\n%s", err, d.local.out)
	}
	return nil
}

// verify returns d if the server responds, and otherwise stops it.
func (d *DynamoDB) verify(ctx context.Context) (*DynamoDB, error) {
	if err := d.ping(ctx); err != nil {
		_ = d.Stop()
		return nil, fmt.Errorf("servers: %s did not start: %w", d.Describe(), err)
	}
	return d, nil
}

// ping sends a request, which the SDK retries a few times.
func (d *DynamoDB) ping(ctx context.Context) error {
	client, closeIdle := d.Connect("")
	defer closeIdle()
	_, err := client.ListTables(ctx, &dynamodb.ListTablesInput{Limit: aws.Int32(1)})
	return err
}

// Endpoint returns the server's URL.
func (d *DynamoDB) Endpoint() string { return d.endpoint }

// Describe returns a short description of the server, such as its name and version.
func (d *DynamoDB) Describe() string {
	switch {
	case d.container != nil:
		return "DynamoDB Local " + dynamoDBLocalVersion + " in Docker"
	case d.local == nil:
		return "DynamoDB at " + d.endpoint
	}
	return "DynamoDB Local " + dynamoDBLocalVersion
}

// Local reports whether this process started the server.
func (d *DynamoDB) Local() bool { return d.local != nil || d.container != nil }

// Connect returns a new client and a function that closes its idle connections. If endpoint is
// not empty, it is the URL of a proxy to use instead of the server's. For an external server,
// AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN and AWS_REGION apply if they are
// set.
func (d *DynamoDB) Connect(endpoint string) (client *dynamodb.Client, closeIdle func()) {
	if endpoint == "" {
		endpoint = d.endpoint
	}
	key, secret, session := dynamoDBLocalKey, dynamoDBLocalKey, ""
	if k := os.Getenv("AWS_ACCESS_KEY_ID"); k != "" && !d.Local() {
		key, secret, session = k, os.Getenv("AWS_SECRET_ACCESS_KEY"), os.Getenv("AWS_SESSION_TOKEN")
	}
	return connect.DynamoDB(endpoint, DynamoDBRegion(), credentials.NewStaticCredentialsProvider(key, secret, session))
}

// DynamoDBRegion returns the region that [DynamoDB.Connect] uses, in this process or a child.
func DynamoDBRegion() string {
	if r := os.Getenv("AWS_REGION"); r != "" && DynamoDBEndpoint() != "" {
		return r
	}
	return dynamoDBLocalRegion
}

// Stop stops a server started by this process, waits for it to exit and deletes its
// temporary data. It is idempotent, and does nothing to an external server.
func (d *DynamoDB) Stop() error {
	var err error
	d.stop.Do(func() {
		if d.container != nil {
			err = d.container.stop()
		}
		if d.local == nil {
			return
		}
		d.local.stop()
		if err = os.RemoveAll(d.dir); err != nil {
			err = fmt.Errorf("servers: DynamoDB Local's directory: %w", err)
		}
	})
	return err
}

// RestartableDynamoDB is a DynamoDB that, if it is a child process, can be killed and
// restarted with its tables.
type RestartableDynamoDB struct {
	tables *tempdir.Dir // nil unless the server is a child process
	server atomic.Pointer[DynamoDB]
}

// StartRestartableDynamoDB is like [StartDynamoDB], but a child process stores its tables in
// files. They are in /dev/shm if possible, because a write to disk takes 20ms.
func StartRestartableDynamoDB(ctx context.Context) (*RestartableDynamoDB, error) {
	r, config := &RestartableDynamoDB{}, DynamoDBConfig{}
	if CanRestartDynamoDB(ctx) {
		var err error
		if r.tables, err = tempdir.In("/dev/shm", "tables"); err != nil {
			r.tables, err = tempdir.New("tables")
		}
		if err != nil {
			return nil, err
		}
		config.Dir = r.tables.Path()
	}
	server, err := StartDynamoDB(ctx, config)
	if err != nil {
		return nil, errors.Join(err, r.remove())
	}
	r.server.Store(server)
	return r, nil
}

// CanRestartDynamoDB reports whether [StartRestartableDynamoDB] would start a child process.
func CanRestartDynamoDB(ctx context.Context) bool {
	_, noDocker := dynamoDBImage.source(ctx)
	return DynamoDBEndpoint() == "" && noDocker != nil
}

// Server returns the current server. The endpoint stays the same across restarts.
func (r *RestartableDynamoDB) Server() *DynamoDB { return r.server.Load() }

// CanRestart reports whether Shutdown and Start may be called.
func (r *RestartableDynamoDB) CanRestart() bool { return r.tables != nil }

// Shutdown kills the process.
func (r *RestartableDynamoDB) Shutdown() error { return r.Server().Stop() }

// Start restarts the server after Shutdown, on the same port and with the same tables.
func (r *RestartableDynamoDB) Start(ctx context.Context) error {
	_, port, err := net.SplitHostPort(strings.TrimPrefix(r.Server().Endpoint(), "http://"))
	if err != nil {
		return err
	}
	config := DynamoDBConfig{Dir: r.tables.Path()}
	if config.Port, err = strconv.Atoi(port); err != nil {
		return err
	}
	server, err := StartDynamoDB(ctx, config)
	if err == nil {
		r.server.Store(server)
	}
	return err
}

// Stop stops the server and deletes its tables. It does nothing to an external server.
func (r *RestartableDynamoDB) Stop() error { return errors.Join(r.Server().Stop(), r.remove()) }

func (r *RestartableDynamoDB) remove() error {
	if r.tables == nil {
		return nil
	}
	return r.tables.Remove()
}

// dynamoDBLocalVersion is the pinned release of com.amazonaws:DynamoDBLocal. It needs Java 17.
const dynamoDBLocalVersion = "2.6.1"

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
		version:     dynamoDBLocalVersion,
		size:        "50 MB",
		java:        17,
		jars:        []mavenJar{{"com.amazonaws", "DynamoDBLocal", dynamoDBLocalVersion}},
		sums:        dynamoDBSums,
		launcher:    dynamoDBLauncher,
		alternative: "set " + connect.DynamoDBVariable + " to a running DynamoDB",
	}
}

// dynamoDBInstalled reports whether DynamoDB Local is in the cache.
func dynamoDBInstalled() bool {
	_, err := dynamoDBInstallation()
	return err == nil
}

// dynamoDBInstallation returns the directory of DynamoDB Local, or a
// *MissingError.
func dynamoDBInstallation() (string, error) { return dynamoDBRelease().installation() }

// installDynamoDB downloads DynamoDB Local with Maven to the user's cache, verifies the checksums
// and compiles the launcher, unless it is already installed. A missing java, compiler or mvn
// is a *MissingError. A failed download leaves nothing installed.
func installDynamoDB(ctx context.Context, progress func(line string)) error {
	if dynamoDBInstalled() {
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
		"start the image amazon/dynamodb-local and set " + connect.DynamoDBVariable + "=http://127.0.0.1:8000"}
}
