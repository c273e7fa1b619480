package replica

import (
	"encoding/json"
	"os"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/subjects"
)

const kubernetes = "kubernetes"

// A store says how programs usually find a kind of server. Its variables are NAME=VALUE, with placeholders.
type store struct {
	url string
	// variables decide which server a program reaches. They are always set, because a loader of .env files fills in
	// only those that are not, and because clients default to localhost.
	variables []string
	// settings are set only if this is the store under test.
	settings []string
}

// awsVariables have made-up keys, so that a client which ignores the endpoint is refused by AWS.
var awsVariables = []string{
	"AWS_ENDPOINT_URL={url}", "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=false", "AWS_REGION=us-east-1", "AWS_DEFAULT_REGION=us-east-1",
	"AWS_ACCESS_KEY_ID={user}", "AWS_SECRET_ACCESS_KEY={password}",
	"AWS_CONFIG_FILE=" + os.DevNull, "AWS_SHARED_CREDENTIALS_FILE=" + os.DevNull, // Java finds the real home without HOME
}

var sqlVariables = with(named("DATABASE", "DB"), "SQLALCHEMY_DATABASE_URI={url}")

// named returns the variables that programs commonly derive from the names of a store, such as REDIS_URL.
func named(names ...string) (variables []string) {
	for _, name := range names {
		for _, suffix := range []string{
			"URL={url}", "URI={url}", "DSN={url}", "ADDR={address}", "ADDRESS={address}", "HOST={host}", "PORT={port}",
		} {
			variables = append(variables, name+"_"+suffix)
		}
	}
	return variables
}

func with(shared []string, more ...string) []string { return slices.Concat(shared, more) }

// stores has the store of each backend, by the first word of its name, and some servers that are no backends.
var stores = map[string]store{
	"consul":   {url: "http://{address}", variables: with(named("CONSUL"), "CONSUL_HTTP_ADDR={address}")},
	"docstore": {url: "http://{address}", variables: []string{"FIRESTORE_EMULATOR_HOST={address}"}},
	"dynamodb": {url: "http://{address}", variables: with(awsVariables, "AWS_ENDPOINT_URL_DYNAMODB={url}", "LOCKPROOF_DYNAMODB_ENDPOINT={url}")},
	"etcd":     {url: "http://{address}", variables: with(named("ETCD"), "ETCD_ENDPOINTS={address}", "ETCDCTL_ENDPOINTS={address}")},
	kubernetes: {
		url: "https://{address}", variables: []string{"KUBECONFIG={kubeconfig}", "KUBERNETES_MASTER={url}"},
		settings: []string{"POD_NAMESPACE={namespace}"},
	},
	"mariadb": {url: "mysql://{user}:{password}@{address}/{namespace}", variables: with(
		slices.Concat(sqlVariables, named("MYSQL", "MARIADB")), "MYSQL_TCP_PORT={port}", "MYSQL_UNIX_PORT="+os.DevNull,
	), settings: []string{"MYSQL_USER={user}", "MYSQL_PASSWORD={password}", "MYSQL_PWD={password}"}},
	"mongodb": {url: "mongodb://{address}/?directConnection=true", variables: named("MONGODB", "MONGO")},
	"nats":    {url: "nats://{address}", variables: named("NATS")},
	"postgres": {
		url: "postgresql://{user}@{address}/postgres?sslmode=disable",
		variables: with(slices.Concat(sqlVariables, named("POSTGRES", "POSTGRESQL")), "LOCKPROOF_POSTGRES_URL={url}",
			"PGHOST={host}", "PGPORT={port}", // some drivers refuse PGHOSTADDR and PGSERVICE, even if they are empty
		),
		settings: []string{"PGUSER={user}", "PGDATABASE=postgres", "PGSSLMODE=disable"},
	},
	"redis": {url: "redis://{address}/0", variables: with(named("REDIS", "VALKEY"), "LOCKPROOF_REDIS_URL={url}",
		"BROKER_URL={url}", "CELERY_BROKER_URL={url}", "CELERY_RESULT_BACKEND=", // any value would turn results on
	)},
	"s3":        {url: "http://{address}", variables: with(awsVariables, "AWS_ENDPOINT_URL_S3={url}")},
	"zookeeper": {url: "zk://{address}", variables: with(named("ZOOKEEPER"), "ZOOKEEPER_HOSTS={address}")},

	"amqp":  {url: "amqp://{address}/", variables: named("AMQP", "RABBITMQ")},
	"aws":   {url: "http://{address}", variables: []string{"AWS_ENDPOINT_URL_SNS={url}", "AWS_ENDPOINT_URL_SQS={url}", "AWS_ENDPOINT_URL_STS={url}"}},
	"kafka": {variables: []string{"KAFKA_BOOTSTRAP_SERVERS={address}", "KAFKA_BROKERS={address}"}},
	"vault": {url: "http://{address}", variables: []string{"VAULT_ADDR={url}"}},
}

// storeOf returns the store of a backend. It is the zero store if the kind of server is unknown.
func storeOf(backendName string) store {
	kind, _, _ := strings.Cut(backendName, "-")
	return stores[kind]
}

// closedAddress stands for every server but the one under test. Its port belongs to an obsolete protocol, and
// unlike a port that is merely free, it is never given to another probe.
const (
	closedHost, closedPort = "127.0.0.1", "1"
	closedAddress          = closedHost + ":" + closedPort
)

// kubeconfig returns a file whose only cluster is at address if the backend can be one, and otherwise at closedAddress.
// It names caFile for the server's roots: some clients cannot read them inline, and client-go refuses to get both.
func kubeconfig(backendName, address, namespace, caFile string, access subjects.Credentials) []byte {
	type object = map[string]any
	cluster := object{"server": "http://" + closedAddress}
	switch {
	case access.PEM != nil:
		cluster = object{"server": "https://" + address, "certificate-authority": caFile}
	case strings.HasPrefix(backendName, kubernetes), strings.HasPrefix(backendName, backend.TCPPrefix):
		cluster = object{"server": "http://" + address}
	}
	listOf := func(kind string, value object) []object { return []object{{"name": "locksim", kind: value}} }
	file, _ := json.Marshal(object{ // these types cannot fail
		"apiVersion": "v1", "kind": "Config", "current-context": "locksim",
		"clusters": listOf("cluster", cluster), "users": listOf("user", object{"token": access.Token}),
		"contexts": listOf("context", object{"cluster": "locksim", "user": "locksim", "namespace": namespace}),
	})
	return file
}
