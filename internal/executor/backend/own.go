package backend

// This file keeps the user's servers and the temporary ones apart. It tells which of the two a backend would
// use, and what a program may inherit from this process in each case.

import (
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/internal/redact"
)

// Notice returns the line with which a command or a test begins if the backend would use a server of the
// user's. It names that server, without secrets. The result is "" for any other backend.
func (k Kind) Notice() string {
	if k.given != nil {
		return ServerNotice(strings.Join(k.given, ", "))
	}
	if value := os.Getenv(k.Variable); value != "" {
		return ServerNotice(k.Variable + "=" + value)
	}
	return ""
}

// ServerNotice is like [Kind.Notice], for the server that source names.
func ServerNotice(source string) string { return "using your server: " + redact.String(source) }

// storeVariable matches a NAME=VALUE from which the client of some store takes an address or credentials.
var storeVariable = regexp.MustCompile(`^(AWS_\w+|PG[A-Z]+|(LOCKPROOF_)?KUBECONFIG|REDISCLI_AUTH|GOOGLE_APPLICATION_CREDENTIALS|` +
	`(LOCKPROOF_)?(CONSUL|DATABASE|DB|DYNAMODB|ETCD|ETCDCTL|FIRESTORE|KUBERNETES|MARIADB|MONGO|MONGODB|MYSQL|NATS|` +
	`POSTGRES|POSTGRESQL|REDIS|VALKEY|ZOOKEEPER)_(\w+_)?` +
	`(URL|URI|DSN|ADDR|ADDRESS|HOSTS?|PORT|ENDPOINTS?|MASTER|CONTEXT|SSL|` +
	`USER|USERNAME|PASSWORD|PWD|AUTH|TOKEN|TOKEN_FILE|CREDS|NKEY|CA|CACERT|CERT|KEY))=`)

// The key and the region of a client of a temporary DynamoDB or S3, which accept any.
const (
	AWSKey    = "lockproof"
	AWSRegion = "us-east-1"
)

// withoutDefaults stop the clients that would look elsewhere if their variables were merely unset: in the
// user's home directory, or at the metadata service of a cloud.
var withoutDefaults = []string{
	"KUBECONFIG=" + os.DevNull, "AWS_CONFIG_FILE=" + os.DevNull, "AWS_SHARED_CREDENTIALS_FILE=" + os.DevNull,
	"AWS_EC2_METADATA_DISABLED=true", "AWS_ACCESS_KEY_ID=" + AWSKey, "AWS_SECRET_ACCESS_KEY=notasecret",
	"AWS_REGION=" + AWSRegion, "AWS_DEFAULT_REGION=" + AWSRegion,
}

// Environ returns the environment of an adapter, or of another client of the backend in a child process. If a
// name occurs twice, the later entry counts.
//
// A client of the user's server inherits every variable, since it may need the user's credentials. Any other
// inherits no address or credentials of a store. No client reaches its proxy by way of HTTP_PROXY.
func (k Kind) Environ() []string {
	environ := os.Environ()
	if k.Notice() == "" {
		environ = append(slices.DeleteFunc(environ, storeVariable.MatchString), withoutDefaults...)
	}
	direct := strings.Join(slices.DeleteFunc([]string{"127.0.0.1,localhost", os.Getenv("NO_PROXY"), os.Getenv("no_proxy")},
		func(hosts string) bool { return hosts == "" }), ",")
	return append(environ, "NO_PROXY="+direct, "no_proxy="+direct)
}
