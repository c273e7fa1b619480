package replica

// This file lists the environment variables by which applications usually find each kind of server.
// newEnvironment points the variables of the store under test at a replica's proxy, and the variables
// of all other stores at a closed port.

import (
	"cmp"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/locktest/subject"
)

// A store says how applications usually find one kind of server. Its variables and settings have the
// form NAME=VALUE, and the values may contain placeholders such as {address}.
type store struct {
	// url is the template for the placeholder {url}.
	url string
	// variables has the environment variables that decide which server an application reaches. They
	// are set even if another store is under test, because an unset variable could lead to the user's
	// own server. For example, if REDIS_URL is unset, the application may take its value from the
	// user's .env file, or connect to localhost by default.
	variables []string
	// settings are further variables, such as a user name. They are set only if this store is under
	// test.
	settings []string
}

// awsVariables are the variables that DynamoDB and S3 share. They set made-up access keys, and hide
// the user's AWS configuration files, which may hold real keys. So if an application ignores
// AWS_ENDPOINT_URL and reaches the real AWS, its requests are refused there.
var awsVariables = []string{
	"AWS_ENDPOINT_URL={url}", "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=false", "AWS_REGION=us-east-1", "AWS_DEFAULT_REGION=us-east-1",
	"AWS_ACCESS_KEY_ID={user}", "AWS_SECRET_ACCESS_KEY={password}",
	// Hide ~/.aws/config and ~/.aws/credentials. Giving the command an empty directory as HOME is not
	// enough, because Java finds the user's real home directory without that variable.
	"AWS_CONFIG_FILE=" + os.DevNull, "AWS_SHARED_CREDENTIALS_FILE=" + os.DevNull,
}

// sqlVariables are the variables that PostgreSQL and MariaDB share, such as DATABASE_URL.
var sqlVariables = extended(variablesFor("DATABASE", "DB"), "SQLALCHEMY_DATABASE_URI={url}")

// variablesFor returns the variables that applications commonly derive from the names of a store.
// For the name REDIS, they are REDIS_URL, REDIS_HOST, REDIS_PORT and so on.
func variablesFor(names ...string) (variables []string) {
	for _, name := range names {
		for _, suffix := range []string{
			"URL={url}", "URI={url}", "DSN={url}", "ADDR={address}", "ADDRESS={address}", "HOST={host}", "PORT={port}",
		} {
			variables = append(variables, name+"_"+suffix)
		}
	}
	return variables
}

// extended appends the further arguments to a copy of the first, and returns that copy.
func extended(shared []string, more ...string) []string { return slices.Concat(shared, more) }

// stores has an entry for each kind of server. The key for a backend is the backend's name up to the
// first hyphen. For example, the backends redis and redis-quorum both have the key "redis".
var stores = map[string]store{
	"consul":   {url: "http://{address}", variables: extended(variablesFor("CONSUL"), "CONSUL_HTTP_ADDR={address}")},
	"docstore": {url: "http://{address}", variables: []string{"FIRESTORE_EMULATOR_HOST={address}"}},
	"dynamodb": {
		url:       "http://{address}",
		variables: extended(awsVariables, "AWS_ENDPOINT_URL_DYNAMODB={url}", "LOCKPROOF_DYNAMODB_ENDPOINT={url}"),
	},
	"etcd": {
		url:       "http://{address}",
		variables: extended(variablesFor("ETCD"), "ETCD_ENDPOINTS={address}", "ETCDCTL_ENDPOINTS={address}"),
	},
	backend.Kubernetes: {
		url:       "https://{address}",
		variables: []string{"KUBECONFIG={kubeconfig}", "KUBERNETES_MASTER={url}"},
		settings:  []string{"POD_NAMESPACE={namespace}"},
	},
	"mariadb": {
		url: "mysql://{user}:{password}@{address}/{namespace}",
		variables: extended(slices.Concat(sqlVariables, variablesFor("MYSQL", "MARIADB")),
			"MYSQL_TCP_PORT={port}", "MYSQL_UNIX_PORT="+os.DevNull,
		),
		settings: []string{"MYSQL_USER={user}", "MYSQL_PASSWORD={password}", "MYSQL_PWD={password}"},
	},
	"mongodb": {url: "mongodb://{address}/?directConnection=true", variables: variablesFor("MONGODB", "MONGO")},
	"nats":    {url: "nats://{address}", variables: variablesFor("NATS")},
	"postgres": {
		url: "postgresql://{user}@{address}/postgres?sslmode=disable",
		variables: extended(slices.Concat(sqlVariables, variablesFor("POSTGRES", "POSTGRESQL")), "LOCKPROOF_POSTGRES_URL={url}",
			// PGHOSTADDR and PGSERVICE are left unset, because some drivers refuse to start if either
			// is set, even to an empty value.
			"PGHOST={host}", "PGPORT={port}",
		),
		settings: []string{"PGUSER={user}", "PGDATABASE=postgres", "PGSSLMODE=disable"},
	},
	"redis": {
		url: "redis://{address}/0",
		variables: extended(variablesFor("REDIS", "VALKEY"), "LOCKPROOF_REDIS_URL={url}",
			// Celery, a task queue for Python, stores the results of tasks on the server that
			// CELERY_RESULT_BACKEND names. That variable is set to "" and not to {url}, because a URL
			// would turn this feature on in an application that does not use it.
			"BROKER_URL={url}", "CELERY_BROKER_URL={url}", "CELERY_RESULT_BACKEND=",
		),
	},
	"s3":        {url: "http://{address}", variables: extended(awsVariables, "AWS_ENDPOINT_URL_S3={url}")},
	"zookeeper": {url: "zk://{address}", variables: extended(variablesFor("ZOOKEEPER"), "ZOOKEEPER_HOSTS={address}")},

	// These servers are not backends. They are listed so that their variables lead to closedAddress.
	"amqp": {url: "amqp://{address}/", variables: variablesFor("AMQP", "RABBITMQ")},
	"aws": {
		url:       "http://{address}",
		variables: []string{"AWS_ENDPOINT_URL_SNS={url}", "AWS_ENDPOINT_URL_SQS={url}", "AWS_ENDPOINT_URL_STS={url}"},
	},
	"kafka": {variables: []string{"KAFKA_BOOTSTRAP_SERVERS={address}", "KAFKA_BROKERS={address}"}},
	"vault": {url: "http://{address}", variables: []string{"VAULT_ADDR={url}"}},
}

// storeOf returns the store of a backend. It returns the zero store if the kind of server is unknown,
// as it is for a backend such as tcp://db:5432.
func storeOf(backendName string) store {
	kind, _, _ := strings.Cut(backend.StandsFor(backendName), "-")
	return stores[kind]
}

// closedAddress is an address at which nothing listens. Applications get it for every store other
// than the one under test. Port 1 stays closed, because it is reserved for an obsolete protocol. A
// port that merely happens to be free might later be given to the server of another probe.
const (
	closedHost, closedPort = "127.0.0.1", "1"
	closedAddress          = closedHost + ":" + closedPort
)

// The files beside a kubeconfig file that have its certificates. Some clients cannot read certificates that are
// embedded in the kubeconfig file. Giving both forms is no option, because client-go rejects that.
const (
	rootsFile       = "ca.crt"
	certificateFile = "client.crt"
	keyFile         = "client.key"
)

// writeKubeconfig writes a kubeconfig file with a single cluster to path. If the server uses TLS, it also writes the
// root certificates, and the client's own certificate if the server asks for one.
//
// The cluster has the address of via if the backend could be a Kubernetes API server. That is so if
// the backend uses TLS, or if its name begins with "kubernetes" or "tcp://". Otherwise the cluster
// has closedAddress.
func writeKubeconfig(path, backendName string, via subject.Server) (err error) {
	type object = map[string]any
	write := func(name, text string) string {
		file := filepath.Join(filepath.Dir(path), name)
		err = errors.Join(err, os.WriteFile(file, []byte(text), 0o600))
		return file
	}
	address := cmp.Or(via.Addresses...)
	cluster := object{"server": "http://" + closedAddress}
	user := object{"token": via.Token}
	switch {
	case via.PEM != nil:
		cluster = object{"server": "https://" + address, "certificate-authority": write(rootsFile, via.PEM.Roots)}
		if via.PEM.Certificate != "" {
			user["client-certificate"] = write(certificateFile, via.PEM.Certificate)
			user["client-key"] = write(keyFile, via.PEM.Key)
		}
	case strings.HasPrefix(backend.StandsFor(backendName), backend.Kubernetes), strings.HasPrefix(backendName, backend.TCPPrefix):
		cluster = object{"server": "http://" + address}
	}
	if via.Token == "" && user["client-key"] != nil {
		delete(user, "token") // some clients would send it although it is empty
	}
	listOf := func(kind string, value object) []object { return []object{{"name": "locksim", kind: value}} }
	config, _ := json.Marshal(object{ // maps, slices and strings always marshal without an error
		"apiVersion": "v1", "kind": "Config", "current-context": "locksim",
		"clusters": listOf("cluster", cluster), "users": listOf("user", user),
		"contexts": listOf("context", object{"cluster": "locksim", "user": "locksim", "namespace": via.Namespace}),
	})
	write(filepath.Base(path), string(config))
	return err
}
