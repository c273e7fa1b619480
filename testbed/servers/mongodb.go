//go:build !lite

package servers

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"syscall"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/internal/tempdir"
)

// mongoDBSet is the name of the replica sets that this package starts.
const mongoDBSet = "rs0"

// mongoDBPoll is how often a replica set is polled for a primary.
const mongoDBPoll = 50 * time.Millisecond

// MongoDBURI returns the connection string of the external server in MONGODB_URI, or "".
func MongoDBURI() string { return os.Getenv(connect.MongoDBVariable) }

// MongoDB is an external MongoDB server, one in Docker, or a child process. It is safe for
// concurrent use.
type MongoDB struct {
	local       *Process          // nil unless it is a child process
	container   *runningContainer // nil unless it runs in Docker
	uri         string            // unused for a child process
	address     string            // of the primary; unused for a child process
	description string
}

// StartMongoDB returns the server at MONGODB_URI if that is set. Otherwise it starts one in
// Docker, or the installed mongod as a child process, waiting up to a minute. That is a
// replica set of one member, the minimum for change streams and majority writes.
func StartMongoDB(ctx context.Context) (*MongoDB, error) {
	ctx, cancel := context.WithTimeout(ctx, processStartTimeout)
	defer cancel()
	if uri := MongoDBURI(); uri != "" {
		m := &MongoDB{uri: uri}
		if err := m.identify(ctx); err != nil {
			return nil, fmt.Errorf("servers: MongoDB (from %s): %w", connect.MongoDBVariable, err)
		}
		m.description += " at " + m.address
		return m, nil
	}
	m, noDocker := startMongoContainer(ctx)
	if noDocker == nil || !isMissing(noDocker) || dockerOnly() {
		return m, noDocker
	}
	m, err := startMongod(ctx, becomePrimary, "--replSet", mongoDBSet)
	if err != nil {
		return nil, joinMissing(noDocker, err)
	}
	return m, nil
}

// StartStandaloneMongoDB starts the installed mongod as a child process, without a replica
// set.
// The options are added to its command line.
func StartStandaloneMongoDB(ctx context.Context, options ...string) (*MongoDB, error) {
	ctx, cancel := context.WithTimeout(ctx, processStartTimeout)
	defer cancel()
	return startMongod(ctx, alwaysReady, options...)
}

func startMongod(ctx context.Context, ready mongoReady, options ...string) (*MongoDB, error) {
	program, err := mongoDBProgram()
	if err != nil {
		return nil, err
	}
	dir, err := tempdir.New("mongodb")
	if err != nil {
		return nil, err
	}
	m := &MongoDB{local: mongod(program, dir, ready, options...)}
	err = m.local.Start(ctx)
	if err == nil {
		err = m.identify(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, m.Stop())
	}
	return m, nil
}

// mongoReady is an additional readiness check for a server that responds.
type mongoReady func(ctx context.Context, client *mongo.Client, address string) error

func alwaysReady(context.Context, *mongo.Client, string) error { return nil }

// mongod returns a server with its data in dir. It shortens the journal commit interval from
// 100ms, because linearizable reads wait for the journal.
func mongod(program string, dir *tempdir.Dir, ready mongoReady, options ...string) *Process {
	return &Process{
		name: "MongoDB", dir: dir, quit: syscall.SIGTERM,
		command: func(port int) (*exec.Cmd, error) {
			args := []string{"--port", strconv.Itoa(port), "--bind_ip", "127.0.0.1", "--dbpath", dir.Path(),
				"--oplogSize", "64", "--journalCommitInterval", "5", "--wiredTigerCacheSizeGB", "0.25", "--setParameter", "diagnosticDataCollectionEnabled=false"}
			if runtime.GOOS != "windows" {
				args = append(args, "--nounixsocket")
			}
			return exec.Command(program, append(args, options...)...), nil
		},
		ping: func(ctx context.Context, address string, _ int) error {
			// Dial first, because the driver waits 500ms between attempts.
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
			if err != nil {
				return err
			}
			_ = conn.Close()
			return withMongoDB(localMongoDB(address), func(client *mongo.Client) error {
				var started struct {
					Parsed struct {
						Storage struct {
							Path string `bson:"dbPath"`
						} `bson:"storage"`
					} `bson:"parsed"`
				}
				if err := adminCommand(ctx, client, bson.D{{Key: "getCmdLineOpts", Value: 1}}, &started); err != nil {
					return err
				}
				if path := started.Parsed.Storage.Path; path != dir.Path() {
					return fmt.Errorf("the port is used by another server, with its data in %s", path)
				}
				return ready(ctx, client, address)
			})
		},
	}
}

// mongoHello is the response to the hello command.
type mongoHello struct {
	Primary   string `bson:"primary"` // its address
	IsPrimary bool   `bson:"isWritablePrimary"`
	SetName   string `bson:"setName"`
	Msg       string `bson:"msg"` // "isdbgrid" from the router of a sharded cluster
}

var errNoPrimary = errors.New("no primary yet")

// becomePrimary initiates a replica set whose only member is host, and returns nil once that
// is the primary.
func becomePrimary(ctx context.Context, client *mongo.Client, host string) error {
	var hello mongoHello
	err := adminCommand(ctx, client, bson.D{{Key: "hello", Value: 1}}, &hello)
	switch {
	case err != nil:
		return err
	case hello.IsPrimary:
		return nil
	case hello.SetName == "":
		err = initiate(ctx, client, host)
	}
	return errors.Join(errNoPrimary, err)
}

// mongoDBElection is the election timeout in milliseconds. MongoDB's default is 10s.
const mongoDBElection = 2000

// initiate initiates a replica set of hosts.
func initiate(ctx context.Context, client *mongo.Client, hosts ...string) error {
	var members bson.A
	for i, host := range hosts {
		members = append(members, bson.D{{Key: "_id", Value: i}, {Key: "host", Value: host}})
	}
	set := bson.D{{Key: "_id", Value: mongoDBSet}, {Key: "members", Value: members},
		{Key: "settings", Value: bson.D{{Key: "electionTimeoutMillis", Value: mongoDBElection}, {Key: "heartbeatIntervalMillis", Value: mongoDBElection / 4}}}}
	return adminCommand(ctx, client, bson.D{{Key: "replSetInitiate", Value: set}}, &bson.D{})
}

// adminCommand runs a command on the admin database.
func adminCommand(ctx context.Context, client *mongo.Client, command bson.D, response any) error {
	return client.Database("admin").RunCommand(ctx, command).Decode(response)
}

func localMongoDB(address string) string { return "mongodb://" + address + "/?directConnection=true" }

// withMongoDB calls f with a temporary client.
func withMongoDB(uri string, f func(*mongo.Client) error) error {
	client, closeAll, err := connect.MongoDB(connect.Endpoint{Server: uri})
	if err != nil {
		return err
	}
	defer closeAll()
	return f(client)
}

// identify queries the server's version, topology and primary.
func (m *MongoDB) identify(ctx context.Context) error {
	return withMongoDB(m.URI(), func(client *mongo.Client) error {
		var hello mongoHello
		if err := adminCommand(ctx, client, bson.D{{Key: "hello", Value: 1}}, &hello); err != nil {
			return err
		}
		var build struct {
			Version string `bson:"version"`
		}
		if err := adminCommand(ctx, client, bson.D{{Key: "buildInfo", Value: 1}}, &build); err != nil {
			return err
		}
		m.description, m.address = "MongoDB "+build.Version, hello.Primary
		if m.address == "" {
			m.address = options.Client().ApplyURI(m.URI()).Hosts[0]
		}
		switch {
		case hello.Msg == "isdbgrid":
			m.description += ", sharded"
		case hello.SetName != "":
			m.description += ", replica set " + hello.SetName
		default:
			m.description += ", standalone"
		}
		return nil
	})
}

// Describe returns a short description of the server, such as its name and version.
func (m *MongoDB) Describe() string { return m.description }

// Local returns the child process, for shutting it down and restarting it, or nil if the
// server is not one.
func (m *MongoDB) Local() *Process { return m.local }

// CanRestartMongoDB reports whether [StartMongoDB] would start a child process.
func CanRestartMongoDB(ctx context.Context) bool {
	_, noDocker := mongoDBImage.source(ctx)
	return MongoDBURI() == "" && noDocker != nil
}

// Address returns the host:port of the server, or of a replica set's primary.
func (m *MongoDB) Address() string {
	if m.local != nil {
		return m.local.Address()
	}
	return m.address
}

// URI returns the connection string.
func (m *MongoDB) URI() string {
	if m.local != nil {
		return localMongoDB(m.local.Address())
	}
	return m.uri
}

// Connect returns a new client and a function that closes it. If via is not empty, it is the
// host:port of a proxy to dial instead of the server; see [connect.MongoDB].
func (m *MongoDB) Connect(via string) (client *mongo.Client, closeAll func(), err error) {
	return connect.MongoDB(connect.Endpoint{Server: m.URI(), Via: via})
}

// Credentials returns the user, password and TLS configuration in the URI. A server started by
// this process needs none.
func (m *MongoDB) Credentials() (user, password string, tlsConfig *tls.Config) {
	o := options.Client().ApplyURI(m.URI())
	if o.Auth != nil {
		user, password = o.Auth.Username, o.Auth.Password
	}
	return user, password, o.TLSConfig
}

// Stop stops a server started by this process, waits for it to exit and deletes its
// temporary data. It is idempotent, and does nothing to an external server.
func (m *MongoDB) Stop() error {
	switch {
	case m.local != nil:
		return m.local.Stop()
	case m.container != nil:
		return m.container.stop()
	}
	return nil
}

// startMongoContainer runs MongoDB in Docker.
func startMongoContainer(ctx context.Context) (*MongoDB, error) {
	container, err := mongoDBImage.startContainer(ctx, 0)
	if err != nil {
		return nil, err
	}
	m := &MongoDB{uri: localMongoDB(container.address), container: container}
	err = withMongoDB(m.uri, func(client *mongo.Client) error {
		for {
			err := becomePrimary(ctx, client, "127.0.0.1:27017")
			if err == nil {
				return nil
			}
			select {
			case <-time.After(mongoDBPoll):
			case <-ctx.Done():
				return errors.Join(context.Cause(ctx), err)
			}
		}
	})
	if err == nil {
		err = m.identify(ctx)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("servers: %s in Docker: %w", mongoDBImage.reference, err), container.stop())
	}
	m.address = container.address // the primary reports its address inside the container
	m.description += " in Docker"
	return m, nil
}

// mongoDBVersion is the release that installMongoDB installs.
const mongoDBVersion = "8.0.23"

var mongoDBPackage = condaPackage{server: "mongodb", title: "MongoDB", version: mongoDBVersion, program: "mongod", size: "100 MB"}

// mongoDBPlaces are the locations of mongod outside PATH, for Homebrew and the Windows
// installer.
var mongoDBPlaces = []string{
	"/opt/homebrew/opt/mongodb-community*/bin/mongod", "/usr/local/opt/mongodb-community*/bin/mongod",
	"C:/Program Files/MongoDB/Server/*/bin/mongod.exe",
}

// mongoDBProgram returns the path of the installed mongod, or a *MissingError.
func mongoDBProgram() (string, error) {
	if program, err := exec.LookPath("mongod"); err == nil {
		return program, nil
	}
	if program := newestRelease(mongoDBPlaces); program != "" {
		return program, nil
	}
	return mongoDBPackage.find("no mongod in PATH or the usual locations",
		"install MongoDB (https://www.mongodb.com/docs/manual/installation), or set "+connect.MongoDBVariable+" to a running one")
}

// installMongoDB installs MongoDB from conda-forge in the user's cache, unless it is already
// installed. Without micromamba, mamba or conda the error is a *MissingError. A failed
// installation leaves nothing installed.
func installMongoDB(ctx context.Context, progress func(line string)) error {
	return mongoDBPackage.get(ctx, progress, mongoDBProgram)
}
