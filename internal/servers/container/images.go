package container

import (
	"context"
	"errors"
	"net/http"

	"github.com/containerd/errdefs"
	"github.com/testcontainers/testcontainers-go/wait"

	"github.com/lockproof/lockproof/internal/servers/local"
)

// image describes how to run a server in Docker. A test checks that docker/compose.yml agrees.
type image struct {
	// server is the name, as in LOCKPROOF_REQUIRE.
	server string
	// reference pins an exact version, and the digest where it is known.
	reference string
	// port is where the server listens inside the container.
	port uint16
	// command is appended to the image's entry point.
	command []string
	// tmpfs lists the directories to mount in memory. It must include the image's volumes, or
	// every start leaks an anonymous volume.
	tmpfs []string
	// readyPath is polled over HTTP until it returns readyStatus. If it is empty, the server
	// is ready once it logs readyLine.
	readyPath   string
	readyStatus int
	readyLine   string
	// variable is the environment variable that names an external server.
	variable string
	// prepare, if set, is called until it succeeds, and describes the server.
	prepare func(ctx context.Context, address string) (description string, err error)
}

// The pinned images. Where no digest was available, the tag names a single release.
var (
	// dynamoDBImage has the same release and settings as the child process, including one set of
	// tables for all keys and regions. It responds to a plain GET with 400.
	dynamoDBImage = image{
		server: "dynamodb", reference: "amazon/dynamodb-local:" + local.DynamoDBVersion, port: 8000,
		command: []string{local.JavaHeap, "-Djava.library.path=DynamoDBLocal_lib",
			"-jar", "DynamoDBLocal.jar", "-inMemory", "-sharedDb", "-disableTelemetry"},
		readyPath: "/", readyStatus: http.StatusBadRequest,
		variable: local.DynamoDBVariable,
	}
	// mongoDBImage is the only member of a replica set that is yet to be initiated. Majority
	// writes need a replica set.
	mongoDBImage = image{
		server: "mongodb", reference: "mongo:8.0.17", port: 27017,
		command:   []string{"mongod", "--replSet", "rs0", "--bind_ip_all", "--setParameter", local.MongoDBQuickExpiry},
		tmpfs:     []string{"/data/db", "/data/configdb"},
		readyLine: "Waiting for connections",
		variable:  local.MongoDBVariable,
		prepare: func(ctx context.Context, address string) (string, error) {
			return local.MakeMongoDBPrimary(ctx, address, "127.0.0.1:27017")
		},
	}
	firestoreImage = image{
		server: "firestore",
		reference: "gcr.io/google.com/cloudsdktool/google-cloud-cli:587.0.0-emulators" +
			"@sha256:8d8573471c489a409f03891d2c24d177fa531276184f7002b9a2d853d1b3ed54",
		port:      8080,
		command:   []string{"gcloud", "emulators", "firestore", "start", "--host-port=0.0.0.0:8080"},
		readyPath: "/", readyStatus: http.StatusOK,
		variable: local.FirestoreVariable,
	}
	// natsImage is only for docker/compose.yml; StartNATS embeds the server. The health check
	// needs the wget of the Alpine variant.
	natsImage = image{
		server: "nats", reference: "nats:2.15.0-alpine", port: 4222,
		command:   []string{"nats-server", "-js", "-sd", "/data", "-m", "8222"},
		tmpfs:     []string{"/data"},
		readyLine: "Server is ready",
		variable:  local.NATSVariable,
	}
)

func images() []image {
	return []image{dynamoDBImage, mongoDBImage, firestoreImage, natsImage}
}

// ready returns the strategy that waits until the server accepts requests.
func (i image) ready() wait.Strategy {
	if i.readyPath == "" {
		return wait.ForLog(i.readyLine).WithStartupTimeout(containerStartTimeout).WithPollInterval(containerPoll)
	}
	return wait.ForHTTP(i.readyPath).WithPort(i.exposed()).
		WithStatusCodeMatcher(func(status int) bool { return status == i.readyStatus }).
		WithStartupTimeout(containerStartTimeout).WithPollInterval(containerPoll)
}

var errContainerEnded = errors.New("the container exited")

// readiness wraps a wait.Strategy to probe the port published on loopback, and to give up when
// the container exits. By itself, testcontainers probes the bridge's gateway on any host that
// has /.dockerenv, and its log strategy keeps waiting for a dead container.
type readiness struct {
	wait.Strategy
	ended <-chan struct{}
}

// WaitUntilReady implements [wait.Strategy].
func (r readiness) WaitUntilReady(ctx context.Context, target wait.StrategyTarget) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // ends the goroutine
	go func() {
		select {
		case <-r.ended:
			cancel()
		case <-ctx.Done():
		}
	}()
	err := r.Strategy.WaitUntilReady(ctx, loopbackTarget{target})
	if err == nil {
		return nil
	}
	select {
	case <-r.ended:
		return errContainerEnded
	default:
		return err
	}
}

type loopbackTarget struct{ wait.StrategyTarget }

// Host implements [wait.StrategyTarget].
func (loopbackTarget) Host(context.Context) (string, error) { return "127.0.0.1", nil }

// pull pulls the image unless the engine has it, reporting each layer to progress.
// If there is no engine or the pull fails, the error is a *MissingError.
func (i image) pull(ctx context.Context, progress func(line string)) error {
	engine, err := i.engine(ctx)
	if err != nil {
		return err
	}
	defer engine.Close()
	if err := i.present(ctx, engine); !local.IsMissing(err) {
		return err
	}
	progress("pulling the image " + i.reference)
	if err := pullImage(ctx, engine, i.reference, progress); err != nil {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return i.missing("the Docker engine cannot pull "+i.reference+": "+oneLine(err), "load it there (docker load)")
	}
	return nil
}

// source describes the image, or returns why it cannot be started.
func (i image) source(ctx context.Context) (string, error) {
	engine, err := i.engine(ctx)
	if err != nil {
		return "", err
	}
	defer engine.Close()
	return i.reference + " in Docker", i.present(ctx, engine)
}

// present returns a *MissingError unless the engine has the image.
func (i image) present(ctx context.Context, engine *dockerClient) error {
	_, err := engine.ImageInspect(ctx, i.reference)
	if errdefs.IsNotFound(err) {
		return i.missing("the Docker engine has no image "+i.reference, "run `docker pull "+i.reference+"`")
	}
	return i.wrapError(err)
}
