package replica

// This file tells a command where its server is. A replica, the set-up command and the load learn
// the server's address in two ways: from placeholders in their command lines, such as {url} and
// {port}, and from environment variables, such as REDIS_URL. Only a few variables are inherited from
// this process, so that an application does not reach one of the user's own servers by accident.
//
// The placeholder {free-port} has no fixed value. Each occurrence becomes an unused TCP port, so
// that replicas which listen on a port do not collide.

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/locktest/subject"
)

// placeholder matches a placeholder such as {url}. It also matches a shell variable such as ${url},
// including the dollar sign, so that expand can tell the two apart and leave the shell variable
// alone.
var placeholder = regexp.MustCompile(`\$?\{[a-z-]+\}`)

// serverPlaceholder matches the placeholders that say where the server is.
var serverPlaceholder = regexp.MustCompile(`\{(url|address|host|port|kubeconfig)\}`)

// EnvironmentNote is appended to the error message for a command that may have failed because it does
// not get the user's usual environment variables.
const EnvironmentNote = "\nnote: commands get a reduced environment and an empty HOME" +
	"\nnote: stores other than the backend are at the closed port " + closedAddress +
	"\nnote: pass a variable with --env NAME or --env NAME=VALUE"

// An environment has the values of the placeholders and the environment variables for a command. Each
// replica has its own environment, and the set-up command shares one with the load.
type environment struct {
	// values maps the name of a placeholder, without its braces, to its value.
	values map[string]string
	// variables has the environment variables as NAME=VALUE. If a name occurs twice, the later entry
	// counts.
	variables []string
	// ports has the ports that the expand method has chosen for {free-port}, in order. After a call
	// of environment.command, it has only the ports of that call's command line.
	ports []string
	// variablePorts has the ports that were chosen for {free-port} in the environment variables.
	// Those for the user's --env flags come first. The last is the value of the variable PORT, which
	// every command gets.
	variablePorts []string
}

// A site is where a probe takes place: its server, its lock and its directory. All environments of
// the probe are made from the same site.
type site struct {
	app       *subjects.Application
	scenario  scenario.Scenario
	direct    subject.Server // how to reach the server without any proxy
	lock      string         // the value of {lock}: a random name for this probe's lock
	dir       string         // the probe's temporary directory
	variables []string       // see Hooks.Variables
}

// ForAnyProbe rewrites a regular expression that was derived from this probe's requests, so that it
// matches the requests of later probes too. The rewriting is needed because each probe has its own
// values of the placeholders {lock} and {namespace}. For example, "SET lock-123456789" becomes
// `SET lock-\d+`.
func (g *Group) ForAnyProbe(pattern string) string {
	return strings.NewReplacer(g.lock, `lock-\d+`, g.direct.Namespace, `lockproof-\w+`).Replace(pattern)
}

// newEnvironment returns the environment of a command. The name argument, such as "replica-0" or
// "load", is the value of {name}. via says how the command reaches the server.
// newEnvironment also creates the command's own directory, {dir}, and writes a kubeconfig file
// there.
func (s *site) newEnvironment(name string, via subject.Server) (*environment, error) {
	addresses := via.Addresses
	access := via.Credentials
	dir := filepath.Join(s.dir, name)
	address := cmp.Or(addresses...)
	host, port, _ := net.SplitHostPort(address) // host and port are empty if there is no server
	e := &environment{values: map[string]string{
		"address":    address,
		"addresses":  strings.Join(addresses, ","),
		"host":       host,
		"port":       port,
		"user":       access.User,
		"password":   access.Password,
		"lock":       s.lock,
		"namespace":  via.Namespace,
		"name":       name,
		"dir":        dir,
		"shared":     cmp.Or(via.Directory, s.dir),
		"kubeconfig": filepath.Join(dir, "kubeconfig"),
	}}
	if ttl := s.app.TTL.D(); ttl > 0 {
		// A bare number suits most programs. One that wants a unit can be given {ttl}s.
		e.values["ttl"] = strconv.FormatFloat(float64(ttl.Milliseconds())/1000, 'f', -1, 64)
		e.values["ttl-ms"] = strconv.FormatInt(ttl.Milliseconds(), 10)
	}
	tested := storeOf(s.scenario.Backend)
	e.values["url"] = e.expand(cmp.Or(tested.url, backend.TCPPrefix+"{address}"))

	// Later variables override earlier ones. So the variables of all stores first point at a closed
	// port, and then those of the store under test are set to its real address.
	e.variables = slices.Concat(inheritedVariables(), closedVariables(e.values["kubeconfig"]), s.proxiedVariables(addresses))
	// All commands of the probe share one HOME, as the processes of one user do.
	home := filepath.Join(s.dir, "home")
	e.variables = append(e.variables, "HOME="+home)
	for _, variable := range slices.Concat(ownVariables, tested.variables, tested.settings, s.variables) {
		e.variables = append(e.variables, e.expand(variable))
	}
	for name, value := range e.values {
		e.variables = append(e.variables, "LOCKSIM_"+strings.ToUpper(strings.ReplaceAll(name, "-", "_"))+"="+value)
	}
	// The user's --env flags come last. A bare NAME passes on the variable of this process.
	for _, variable := range s.app.Env {
		if strings.Contains(variable, "=") {
			e.variables = append(e.variables, e.expand(variable))
		} else {
			e.variables = append(e.variables, variable+"="+s.proxied(os.Getenv(variable), addresses))
		}
	}
	// Save the ports that e.expand has chosen above. The first is that of the variable PORT, because
	// ownVariables were expanded first. Move it to the end, because writePorts numbers the ports in
	// order, and the numbers should begin with the ports that the user asked for.
	e.variablePorts = slices.Concat(e.ports[1:], e.ports[:1])

	// Create the directories and files that the variables refer to.
	if err := errors.Join(os.MkdirAll(home, 0o700), os.Mkdir(dir, 0o700)); err != nil {
		return e, err
	}
	return e, writeKubeconfig(e.values["kubeconfig"], s.scenario.Backend, via)
}

// ownVariables are set for every command, whatever the backend. They give each replica a name and a
// port of its own, and ask for plain output.
//
// NO_PROXY is set because the user's --env flags or a .env file may set HTTP_PROXY. An HTTP client
// would then send its requests there, and not to the local address that it was given. The SDKs of
// AWS would ask the metadata service for the host's own credentials.
var ownVariables = []string{
	"HOSTNAME={name}", "POD_NAME={name}", "PORT={free-port}", "TERM=dumb", "NO_COLOR=1", "PAGER=cat",
	"AWS_EC2_METADATA_DISABLED=true", "NO_PROXY=127.0.0.1,localhost", "no_proxy=127.0.0.1,localhost",
}

// proxied returns text with each s.direct.Addresses[i] replaced by addresses[i]. For a replica, that
// replaces the address of each server by the address of its proxy. The hosts localhost and 127.0.0.1
// count as the same.
func (s *site) proxied(text string, addresses []string) string {
	for i, server := range s.direct.Addresses {
		spellings := regexp.QuoteMeta(server)
		if host, port, _ := net.SplitHostPort(server); host == "localhost" || host == "127.0.0.1" {
			spellings = `(?:localhost|127\.0\.0\.1):` + port
		}
		// Match only a whole address: db:5432 must not match in mydb:5432 or in db:54321.
		address := regexp.MustCompile(`(^|[^\w.-])` + spellings + `\b`)
		text = address.ReplaceAllString(text, "${1}"+addresses[i])
	}
	return text
}

// proxiedVariables returns the environment variables of this process that contain the address of a
// server under test, rewritten as by proxied. An application that finds the server through a variable
// of its own thus reaches the server through its proxy.
func (s *site) proxiedVariables(addresses []string) (variables []string) {
	for _, variable := range os.Environ() {
		// To find out whether the variable contains a server's address, replace each such address by
		// "" and see whether the variable changes. Replacing by the addresses parameter would not
		// always show a change: the load has no proxy, so it is given the servers' own addresses.
		if s.proxied(variable, make([]string, len(addresses))) != variable {
			variables = append(variables, s.proxied(variable, addresses))
		}
	}
	return variables
}

// expand replaces the placeholders in text by their values. Each {free-port} gets a new port, which
// is appended to e.ports. A word in braces that is not a known placeholder stays as it is.
func (e *environment) expand(text string) string {
	return placeholder.ReplaceAllStringFunc(text, func(match string) string {
		if match == "{free-port}" {
			e.ports = append(e.ports, freePort())
			return e.ports[len(e.ports)-1]
		}
		if value, ok := e.values[match[1:len(match)-1]]; ok {
			return value
		}
		return match
	})
}

// command returns the words of a command line with their placeholders replaced, and the environment
// variables with which to start the command. Every call chooses a new port for each {free-port} in
// the words. The ports in the variables stay the same, because newEnvironment has chosen them once.
func (e *environment) command(words ...string) (command, variables []string) {
	variables = e.variables
	e.ports = nil
	line := strings.Join(words, " ")
	// etcdctl exits with an error if it gets its endpoints from both a flag and a variable. Search
	// the whole line for the flag, because one word may be a shell script that calls etcdctl.
	if strings.Contains(line, "etcdctl") && strings.Contains(line, "--endpoints") {
		variables = slices.DeleteFunc(slices.Clone(variables), func(v string) bool {
			return strings.HasPrefix(v, "ETCDCTL_ENDPOINTS=")
		})
	}
	for _, word := range words {
		command = append(command, e.expand(word))
	}
	return command, variables
}

// writePorts writes e.ports, and then e.variablePorts, to the files port-1, port-2 and so on in
// {dir}. A load that sends requests to the replicas reads their ports from these files. A
// placeholder would not do, because the ports in a replica's command line change at each restart,
// while the load keeps running.
func (e *environment) writePorts() (err error) {
	for i, port := range slices.Concat(e.ports, e.variablePorts) {
		err = errors.Join(err, os.WriteFile(filepath.Join(e.values["dir"], fmt.Sprint("port-", i+1)), []byte(port+"\n"), 0o600))
	}
	return err
}

// freePort returns a TCP port on which nothing listens now. If it cannot find one, it returns "0",
// which asks an application to choose a port itself.
func freePort() string {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		return "0"
	}
	defer l.Close()
	return strconv.Itoa(l.Addr().(*net.TCPAddr).Port)
}

// closedVariables returns the variables of all known stores, with values that lead to closedAddress.
// An application that uses a second store, besides the one under test, then fails to connect to it,
// instead of reaching the user's own server. kubeconfigFile is the value for KUBECONFIG.
func closedVariables(kubeconfigFile string) (variables []string) {
	e := &environment{values: map[string]string{
		"address": closedAddress, "host": closedHost, "port": closedPort,
		"user": "locksim", "password": "locksim", "namespace": "locksim", "kubeconfig": kubeconfigFile,
	}}
	for _, kind := range slices.Sorted(maps.Keys(stores)) {
		e.values["url"] = e.expand(stores[kind].url)
		for _, variable := range stores[kind].variables {
			variables = append(variables, e.expand(variable))
		}
	}
	return variables
}

// CheckEnv checks the flags of the form --env NAME, which pass a variable of this process on to the
// application. It returns an error if the variable is not set, or if it is one of the variables that
// tell an application where the backend's server is, such as REDIS_URL on Redis. The user's value of
// that variable would lead the application past its proxy, to the user's own server.
func CheckEnv(a *subjects.Application, backendName string) error {
	for _, name := range a.Env {
		if strings.Contains(name, "=") {
			continue
		}
		for _, variable := range storeOf(backendName).variables {
			if strings.HasPrefix(variable, name+"=") && serverPlaceholder.MatchString(variable) {
				return fmt.Errorf("--env %s would lead the program to your own server; it gets %s without this flag",
					name, variable)
			}
		}
		if _, ok := os.LookupEnv(name); !ok {
			return fmt.Errorf("--env %s: no such variable is set; export it, or write NAME=VALUE", name)
		}
	}
	return nil
}
