package replica

import (
	"cmp"
	"encoding/json"
	"errors"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/subjects"
)

// A store says how programs usually find a kind of server.
type store struct {
	url string
	// variables are NAME=VALUE, with placeholders.
	variables []string
}

var awsVariables = []string{
	"AWS_ENDPOINT_URL={url}", "LOCKPROOF_DYNAMODB_ENDPOINT={url}", "AWS_ACCESS_KEY_ID={user}", "AWS_SECRET_ACCESS_KEY={password}",
	"AWS_REGION=us-east-1", "AWS_DEFAULT_REGION=us-east-1",
}

// stores has the store of each backend, by the first word of its name.
var stores = map[string]store{
	"consul":     {"http://{address}", []string{"CONSUL_HTTP_ADDR={address}"}},
	"docstore":   {"http://{address}", []string{"FIRESTORE_EMULATOR_HOST={address}"}},
	"dynamodb":   {"http://{address}", awsVariables},
	"etcd":       {"http://{address}", []string{"ETCD_ENDPOINTS={address}", "ETCDCTL_ENDPOINTS={address}"}},
	"kubernetes": {"https://{address}", []string{"POD_NAMESPACE={namespace}"}},
	"mariadb":    {"mysql://{user}@{address}/{namespace}", []string{"DATABASE_URL={url}", "MYSQL_HOST={host}", "MYSQL_TCP_PORT={port}"}},
	"mongodb":    {"mongodb://{address}/?directConnection=true", []string{"MONGODB_URI={url}", "MONGO_URL={url}"}},
	"nats":       {"nats://{address}", []string{"NATS_URL={url}"}},
	"postgres": {"postgresql://{user}@{address}/postgres?sslmode=disable", []string{
		"DATABASE_URL={url}", "LOCKPROOF_POSTGRES_URL={url}", "PGHOST={host}", "PGPORT={port}", "PGUSER={user}", "PGDATABASE=postgres", "PGSSLMODE=disable",
	}},
	"redis":     {"redis://{address}/0", []string{"REDIS_URL={url}", "LOCKPROOF_REDIS_URL={url}", "REDIS_HOST={host}", "REDIS_PORT={port}"}},
	"s3":        {"http://{address}", awsVariables},
	"zookeeper": {"zk://{address}", []string{"ZOOKEEPER_HOSTS={address}"}},
}

// isInherited reports whether a replica may inherit a variable. None of those does that could lead it to a server of
// the user's. Without those of AWS it would go to AWS itself, so they are only ever replaced.
func isInherited(variable string) bool {
	name, _, _ := strings.Cut(variable, "=")
	for _, s := range stores {
		if !strings.HasPrefix(name, "AWS_") && slices.ContainsFunc(s.variables, func(v string) bool { return strings.HasPrefix(v, name+"=") }) {
			return false
		}
	}
	return !strings.HasPrefix(name, "KUBERNETES_SERVICE_") && name != "PGHOSTADDR" && name != "PGSERVICE"
}

// placeholder matches a placeholder, or what would be one but for the dollar sign of a shell's variable.
var placeholder = regexp.MustCompile(`\$?\{[a-z-]+\}`)

// An environment is what a replica, or a command beside the replicas, is told about its world.
type environment struct {
	values    map[string]string // of the placeholders, by name
	variables []string
}

// newEnvironment returns the environment of a program that reaches the servers of w at addresses.
func (w *world) newEnvironment(name string, addresses []string, access subjects.Credentials) (*environment, error) {
	dir, address := filepath.Join(w.dir.Path(), name), cmp.Or(addresses...)
	host, port, _ := net.SplitHostPort(address) // both are empty without a server
	e := &environment{values: map[string]string{
		"address": address, "addresses": strings.Join(addresses, ","), "host": host, "port": port, "user": access.User,
		"password": access.Password, "lock": w.lock, "namespace": w.namespace, "name": name, "dir": dir, "shared": w.dir.Path(),
		"kubeconfig": filepath.Join(dir, "kubeconfig"),
	}}
	kind, _, _ := strings.Cut(w.scenario.Backend, "-")
	e.values["url"] = e.expand(cmp.Or(stores[kind].url, backend.TCPPrefix+"{address}"))
	for _, variable := range os.Environ() {
		named := variable
		for i, server := range backend.Addresses(w.instance, 0) {
			named = strings.ReplaceAll(named, server, addresses[i])
		}
		if named != variable || isInherited(variable) {
			e.variables = append(e.variables, named)
		}
	}
	own := []string{"KUBECONFIG={kubeconfig}", "HOSTNAME={name}", "POD_NAME={name}", "PORT={free-port}", "TERM=dumb", "NO_COLOR=1", "PAGER=cat"}
	for _, variable := range slices.Concat(own, stores[kind].variables) {
		e.variables = append(e.variables, e.expand(variable))
	}
	for name, value := range e.values {
		e.variables = append(e.variables, "LOCKSIM_"+strings.ToUpper(name)+"="+value)
	}
	return e, errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(e.values["kubeconfig"], kubeconfig(address, w.namespace, access), 0o600))
}

// expand replaces the placeholders in text. Any other word in braces stays as it is.
func (e *environment) expand(text string) string {
	return placeholder.ReplaceAllStringFunc(text, func(match string) string {
		if match == "{free-port}" {
			return freePort()
		}
		if value, ok := e.values[match[1:len(match)-1]]; ok {
			return value
		}
		return match
	})
}

// command returns the words of a command with their placeholders replaced, and the variables for it.
func (e *environment) command(words ...string) (command, variables []string) {
	variables = e.variables
	if filepath.Base(words[0]) == "etcdctl" && slices.ContainsFunc(words, func(w string) bool { return strings.HasPrefix(w, "--endpoints") }) {
		// It refuses to get its endpoints twice.
		variables = slices.DeleteFunc(slices.Clone(variables), func(v string) bool { return strings.HasPrefix(v, "ETCDCTL_ENDPOINTS=") })
	}
	for _, word := range words {
		command = append(command, e.expand(word))
	}
	return command, variables
}

// freePort returns a port on which nothing listens now, or 0, which asks a program to choose one.
func freePort() string {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		return "0"
	}
	defer l.Close()
	return strconv.Itoa(l.Addr().(*net.TCPAddr).Port)
}

// kubeconfig returns a file whose only cluster is at address. A server without TLS gets one too, or a program would
// read the user's.
func kubeconfig(address, namespace string, access subjects.Credentials) []byte {
	type object = map[string]any
	cluster := object{"server": (&url.URL{Scheme: "http", Host: address}).String()}
	if access.PEM != nil {
		cluster = object{"server": "https://" + address, "certificate-authority-data": []byte(access.PEM.Roots)}
	}
	named := func(kind string, value object) []object { return []object{{"name": "locksim", kind: value}} }
	file, _ := json.Marshal(object{ // these types cannot fail
		"apiVersion": "v1", "kind": "Config", "current-context": "locksim",
		"clusters": named("cluster", cluster), "users": named("user", object{"token": access.Token}),
		"contexts": named("context", object{"cluster": "locksim", "user": "locksim", "namespace": namespace}),
	})
	return file
}

// secretsOf returns a Redactor for the secrets in the environment, and in the commands of a. A placeholder is none.
func secretsOf(a *subjects.Application) *redact.Redactor {
	secrets := redact.FromProcess()
	lines := append([]string{a.Setup, a.Load, ""}, a.Command...) // a word may be a script
	for _, word := range a.Command {
		if strings.Contains(word, " ") {
			word = `"` + word + `"`
		}
		lines[2] += word + " "
	}
	for _, line := range lines {
		secrets.AddCommand(placeholder.ReplaceAllString(line, redact.Mask))
	}
	return secrets
}

// WithoutSecrets returns a copy of a for reports, in which redact.Mask replaces each secret.
func WithoutSecrets(a *subjects.Application) *subjects.Application {
	secrets := secretsOf(a)
	mask := func(text string) string {
		// Without its placeholders as secrets, the text may have none.
		if bare := placeholder.ReplaceAllString(text, redact.Mask); secrets.String(bare) == bare {
			return text
		}
		return secrets.String(text)
	}
	shown := &subjects.Application{Work: a.Work, Setup: mask(a.Setup), Load: mask(a.Load)}
	for _, word := range a.Command {
		shown.Command = append(shown.Command, mask(word))
	}
	return shown
}
