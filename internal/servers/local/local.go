// Package local installs database servers, and runs them on the loopback interface: NATS embedded,
// and the others as child processes. It links no other SDK, and talks to a server through its own
// command-line client or HTTP. Package container adds external servers and Docker, and package sdk
// adds clients. Begin with [Kind], which describes one server, and with [Process].
//
// Starting a server returns once the server responds. The context bounds only the start; the
// caller must call Stop. If the server is not installed, the error is a [*MissingError]. Nothing is
// downloaded except by [Kind].Install and [TLC].
//
// A restart keeps the address and the data. Stop leaves no files or goroutines behind. The
// settings are not fit for production: most servers have no authentication or TLS, and data
// lives in a temporary directory. Shutting down or killing a server does not model power loss,
// which would also lose unsynced writes.
//
// On Linux, child processes die with this process, even on SIGKILL, and the next start removes
// their temporary directories.
package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"

	"github.com/lockproof/lockproof/internal/tempdir"
)

// The environment variables that name an external server. A variable that the store's own tools read, such as
// NATS_URL or KUBECONFIG, often names a server in production, and is no request to run tests there.
const (
	NATSVariable       = "LOCKPROOF_NATS_URL"
	DynamoDBVariable   = "LOCKPROOF_DYNAMODB_ENDPOINT"
	KubernetesVariable = "LOCKPROOF_KUBECONFIG"
	RedisVariable      = "LOCKPROOF_REDIS_URL"
	PostgresVariable   = "LOCKPROOF_POSTGRES_URL"
	EtcdVariable       = "LOCKPROOF_ETCD_URL"
	MongoDBVariable    = "LOCKPROOF_MONGODB_URL"
	FirestoreVariable  = "LOCKPROOF_FIRESTORE_HOST"
)

// DockerVariable controls the use of Docker, which by default runs a server that is not installed:
//
//	off      never use it
//	require  use it even if the server is installed
const DockerVariable = "LOCKPROOF_DOCKER"

// CheckDockerVariable returns an error if [DockerVariable] has an unknown value.
func CheckDockerVariable() error {
	if value := os.Getenv(DockerVariable); value != "" && value != "off" && value != "require" {
		return fmt.Errorf("servers: %s is %q; it must be off, require or unset", DockerVariable, value)
	}
	return nil
}

// Kind is a kind of server that runs as a child process.
type Kind struct {
	// Name is the name in LOCKPROOF_REQUIRE.
	Name string
	// Variable is the environment variable that names an external server, if there is one.
	Variable string
	// Docker reports that package servers can run it in Docker.
	Docker bool
	// Volatile reports that a restart loses its data.
	Volatile bool
	// Optional marks a server that some hosts cannot install. Installing all servers does not
	// fail for lack of it.
	Optional bool
	// Find describes what is installed, or returns a *MissingError. It starts nothing. [Kinds] sets it.
	Find func(ctx context.Context) (string, error)
	// Install downloads the server, calling progress with a line for each step. It is
	// nil if only the system's package manager has the server.
	Install func(ctx context.Context, progress func(line string)) error

	// locate returns the server's program, or a *MissingError.
	locate func() (string, error)
	// prepare returns the server of that program, not yet started, with its data in the empty directory dir.
	prepare func(ctx context.Context, program string, dir *tempdir.Dir) (*Process, error)
}

// Start starts the server, with extra command-line options.
func (k Kind) Start(ctx context.Context, options ...string) (*Process, error) {
	program, err := k.locate()
	if err != nil {
		return nil, err
	}
	dir, err := tempdir.New(k.Name)
	if err != nil {
		return nil, err
	}
	p, err := k.prepare(ctx, program, dir)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("servers: %s: %w", k.Name, err), dir.Remove())
	}
	p.dir, p.options = cmp.Or(p.dir, dir), options
	if err := p.Start(ctx); err != nil {
		return nil, errors.Join(err, p.Stop())
	}
	return p, nil
}

// Kinds returns the kinds of servers.
func Kinds() []Kind {
	kinds := []Kind{
		dynamoDBKind, kubernetesKind, Redis, postgresKind, Etcd, mongoDBKind, firestoreKind,
		zooKeeperKind, mariaDBKind, consulKind, s3Kind,
	}
	for i, k := range kinds {
		kinds[i].Find = func(context.Context) (string, error) {
			path, err := k.locate()
			return path + " as a child process", err
		}
	}
	return kinds
}

// FindKind returns the one of kinds that has the given name, and whether there is one.
func FindKind(kinds []Kind, name string) (Kind, bool) {
	for _, k := range kinds {
		if k.Name == name {
			return k, true
		}
	}
	return Kind{}, false
}

// Elsewhere returns the environment variable that asks for an external server or for Docker, or "".
func (k Kind) Elsewhere() string {
	switch {
	case os.Getenv(k.Variable) != "":
		return k.Variable
	case k.Docker && os.Getenv(DockerVariable) == "require":
		return DockerVariable
	}
	return ""
}

// Source describes what package servers would use now, or returns the error of Find. It does not
// show the value of a variable, which may contain a password.
func (k Kind) Source(ctx context.Context) (string, error) {
	if os.Getenv(k.Variable) != "" {
		return k.Variable + " is set", nil
	}
	return k.Find(ctx)
}

// IsChild reports whether the server would be a child process, which can be restarted.
func (k Kind) IsChild() bool {
	if k.Elsewhere() != "" || !k.Docker {
		return k.Elsewhere() == ""
	}
	_, err := k.Find(context.Background())
	return err == nil
}

// firstProgram returns the path of the first of the programs that is installed, or "".
func firstProgram(names ...string) string {
	for _, name := range names {
		if program, err := exec.LookPath(name); err == nil {
			return program
		}
	}
	return ""
}

// installCommand returns the advice to install the server of a backend.
func installCommand(backend string) string { return "run `locksim doctor --install " + backend + "`" }

// MissingError reports that a server, or something that it needs, is not installed.
type MissingError struct {
	// Server is the name, as in LOCKPROOF_REQUIRE: "dynamodb".
	Server string
	// Detail says what is missing, and Remedy how to get it.
	Detail string
	Remedy string
}

func (e *MissingError) Error() string {
	return "servers: " + e.Server + ": " + e.Detail + "; " + e.Remedy
}

// Missing returns true. It lets package require recognize the error without importing this
// package.
func (e *MissingError) Missing() bool { return true }

// IsMissing reports whether err wraps a *MissingError.
func IsMissing(err error) bool {
	_, ok := errors.AsType[*MissingError](err)
	return ok
}
