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

// mongoDBSet is the name of the replica sets that are started here.
const mongoDBSet = "rs0"

// mongoDBPoll is how often a replica set is asked whether it has a primary.
const mongoDBPoll = 50 * time.Millisecond

// MongoDBURI returns the value of MONGODB_URI, the server that the user wants
// used ("mongodb://127.0.0.1:27017"), or "".
func MongoDBURI() string { return os.Getenv(connect.MongoDBVariable) }

// MongoDB is a MongoDB server: the user's own, one in Docker, or one that this
// process started. Its methods may be called from any goroutine.
type MongoDB struct {
	local    *Process          // nil for the others
	box      *runningContainer // of the one in Docker
	uri      string            // of the others
	address  string            // of the others: the primary
	describe string
}

// StartMongoDB returns the server that MONGODB_URI names if that is set, and
// otherwise starts one, once it answers: in Docker, if an engine answers that has
// the image, else the mongod that is installed, in PATH or where packages put it, or
// that GetMongoDB installed (LOCKPROOF_DOCKER is as in StartDynamoDB). It is a replica
// set of one member: change streams and majority writes are had with nothing less.
//
// ctx bounds the start (one minute at most), not the server's life: call Stop. On Linux
// the server also ends with this process, however this process ends; what it leaves in
// the temporary folder, the next start removes.
//
// If there is none, the error is a *MissingError. Nothing is installed here.
func StartMongoDB(ctx context.Context) (*MongoDB, error) {
	ctx, cancel := context.WithTimeout(ctx, installedStartTimeout)
	defer cancel()
	if uri := MongoDBURI(); uri != "" {
		m := &MongoDB{uri: uri}
		if err := m.introduce(ctx); err != nil {
			return nil, fmt.Errorf("servers: MongoDB, which %s names: %w", connect.MongoDBVariable, err)
		}
		m.describe += " at " + m.address
		return m, nil
	}
	m, noDocker := startMongoContainer(ctx)
	if noDocker == nil || !isMissing(noDocker) || dockerOnly() {
		return m, noDocker
	}
	m, err := startMongod(ctx, becomePrimary, "--replSet", mongoDBSet)
	if err != nil {
		return nil, alsoWithoutDocker(noDocker, err)
	}
	return m, nil
}

// StartStandaloneMongoDB starts the mongod that StartMongoDB would start without Docker, as a
// server that is no member of a replica set.
func StartStandaloneMongoDB(ctx context.Context) (*MongoDB, error) {
	ctx, cancel := context.WithTimeout(ctx, installedStartTimeout)
	defer cancel()
	return startMongod(ctx, anyMongoDB)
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
		err = m.introduce(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, m.Stop())
	}
	return m, nil
}

// mongoReady returns nil once the server at an address, which answers, has started.
type mongoReady func(ctx context.Context, client *mongo.Client, address string) error

func anyMongoDB(context.Context, *mongo.Client, string) error { return nil }

// mongod is a server with its data in dir. A linearizable read waits for the journal, which
// is written every 100 ms by default.
func mongod(program string, dir *tempdir.Dir, ready mongoReady, options ...string) *Process {
	return &Process{
		name: "MongoDB", dir: dir, quit: syscall.SIGTERM,
		command: func(port int) (*exec.Cmd, error) {
			words := []string{"--port", strconv.Itoa(port), "--bind_ip", "127.0.0.1", "--dbpath", dir.Path(),
				"--oplogSize", "64", "--journalCommitInterval", "5", "--wiredTigerCacheSizeGB", "0.25", "--setParameter", "diagnosticDataCollectionEnabled=false"}
			if runtime.GOOS != "windows" {
				words = append(words, "--nounixsocket")
			}
			return exec.Command(program, append(words, options...)...), nil
		},
		answers: func(ctx context.Context, address string, _ int) error {
			// The driver would wait for half a second before it tries again.
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
			if err != nil {
				return err
			}
			_ = conn.Close()
			return askMongoDB(localMongoDB(address), func(client *mongo.Client) error {
				var started struct {
					Parsed struct {
						Storage struct {
							Path string `bson:"dbPath"`
						} `bson:"storage"`
					} `bson:"parsed"`
				}
				if err := command(ctx, client, bson.D{{Key: "getCmdLineOpts", Value: 1}}, &started); err != nil {
					return err
				}
				if path := started.Parsed.Storage.Path; path != dir.Path() {
					return fmt.Errorf("another server has the port, with its data in %s", path)
				}
				return ready(ctx, client, address)
			})
		},
	}
}

// mongoHello is what a server says of itself and its replica set.
type mongoHello struct {
	Primary   string `bson:"primary"` // its address
	IsPrimary bool   `bson:"isWritablePrimary"`
	SetName   string `bson:"setName"`
	Msg       string `bson:"msg"` // "isdbgrid" from the router of a sharded cluster
}

var errNoPrimary = errors.New("it has no primary yet")

// becomePrimary makes a server the only member of a replica set, whose name for it is
// host, and returns nil once it is the primary.
func becomePrimary(ctx context.Context, client *mongo.Client, host string) error {
	var hello mongoHello
	err := command(ctx, client, bson.D{{Key: "hello", Value: 1}}, &hello)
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

// mongoDBElection is for how long members miss their primary before they elect another, in
// milliseconds. MongoDB's default is 10 seconds.
const mongoDBElection = 2000

// initiate makes a replica set of the servers at these addresses.
func initiate(ctx context.Context, client *mongo.Client, hosts ...string) error {
	var members bson.A
	for i, host := range hosts {
		members = append(members, bson.D{{Key: "_id", Value: i}, {Key: "host", Value: host}})
	}
	set := bson.D{{Key: "_id", Value: mongoDBSet}, {Key: "members", Value: members},
		{Key: "settings", Value: bson.D{{Key: "electionTimeoutMillis", Value: mongoDBElection}, {Key: "heartbeatIntervalMillis", Value: mongoDBElection / 4}}}}
	return command(ctx, client, bson.D{{Key: "replSetInitiate", Value: set}}, &bson.D{})
}

// command runs a command of an administrator.
func command(ctx context.Context, client *mongo.Client, command bson.D, answer any) error {
	return client.Database("admin").RunCommand(ctx, command).Decode(answer)
}

func localMongoDB(address string) string { return "mongodb://" + address + "/?directConnection=true" }

// askMongoDB calls ask with connections of its own.
func askMongoDB(uri string, ask func(*mongo.Client) error) error {
	client, closeAll, err := connect.MongoDB(connect.Endpoint{Server: uri})
	if err != nil {
		return err
	}
	defer closeAll()
	return ask(client)
}

// introduce learns what the server is, and where its primary is.
func (m *MongoDB) introduce(ctx context.Context) error {
	return askMongoDB(m.URI(), func(client *mongo.Client) error {
		var hello mongoHello
		if err := command(ctx, client, bson.D{{Key: "hello", Value: 1}}, &hello); err != nil {
			return err
		}
		var build struct {
			Version string `bson:"version"`
		}
		if err := command(ctx, client, bson.D{{Key: "buildInfo", Value: 1}}, &build); err != nil {
			return err
		}
		m.describe, m.address = "MongoDB "+build.Version, hello.Primary
		if m.address == "" {
			m.address = options.Client().ApplyURI(m.URI()).Hosts[0]
		}
		switch {
		case hello.Msg == "isdbgrid":
			m.describe += ", sharded"
		case hello.SetName != "":
			m.describe += ", replica set " + hello.SetName
		default:
			m.describe += ", standalone"
		}
		return nil
	})
}

// Describe says in a few words what the server is.
func (m *MongoDB) Describe() string { return m.describe }

// Local returns the server if it runs as a child process, to stop and start it, and else nil.
func (m *MongoDB) Local() *Process { return m.local }

// CanRestartMongoDB predicts whether the server that StartMongoDB returns would be Local.
func CanRestartMongoDB(ctx context.Context) bool {
	_, noDocker := mongoDBImage.source(ctx)
	return MongoDBURI() == "" && noDocker != nil
}

// Address is host:port of the server, for a proxy; of the primary of a replica set.
func (m *MongoDB) Address() string {
	if m.local != nil {
		return m.local.Address()
	}
	return m.address
}

// URI is what clients connect with.
func (m *MongoDB) URI() string {
	if m.local != nil {
		return localMongoDB(m.local.Address())
	}
	return m.uri
}

// Connect returns a client with connections of its own, and what closes them. Its settings
// are those of the URI. via, if not empty, takes the place of the server's address, for a
// proxy ("127.0.0.1:4000"); the client then asks for no other members of a replica set. A
// certificate of the server's, if it has one, will not be for that name.
func (m *MongoDB) Connect(via string) (client *mongo.Client, closeAll func(), err error) {
	return connect.MongoDB(connect.Endpoint{Server: m.URI(), Via: via})
}

// Credentials is what the URI says of who connects: a name and a password, and how the connection
// is encrypted. A server that was started here asks for nothing.
func (m *MongoDB) Credentials() (user, password string, encrypted *tls.Config) {
	o := options.Client().ApplyURI(m.URI())
	if o.Auth != nil {
		user, password = o.Auth.Username, o.Auth.Password
	}
	return user, password, o.TLSConfig
}

// Stop ends a server that was started here, with its data, and leaves the user's own
// alone. It returns when the process is gone and may be called more than once.
func (m *MongoDB) Stop() error {
	switch {
	case m.local != nil:
		return m.local.Stop()
	case m.box != nil:
		return m.box.stop()
	}
	return nil
}
