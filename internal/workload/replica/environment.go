package replica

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
)

// placeholder matches a placeholder, or what would be one but for the dollar sign of a shell's variable.
var placeholder = regexp.MustCompile(`\$?\{[a-z-]+\}`)

// serverPlaceholder matches the placeholders that say where the server is.
var serverPlaceholder = regexp.MustCompile(`\{(url|address|host|port|kubeconfig)\}`)

// reduced ends the error for a command that may have failed for lack of a variable.
const reduced = "\nnote: commands get a reduced environment and an empty HOME" +
	"\nnote: stores other than the backend are at the closed port " + closedAddress +
	"\nnote: pass a variable with --env NAME or --env NAME=VALUE"

// An environment is what a replica, or a command beside the replicas, is told about its world.
type environment struct {
	values    map[string]string // of the placeholders, by name
	variables []string          // of two with the same name, the later one counts
	// ports has the values of {free-port} in the last command, and variablePorts those in --env and then PORT.
	ports, variablePorts []string
}

// A site is what the environments of one probe have in common.
type site struct {
	app       *subjects.Application
	scenario  scenario.Scenario
	direct    subjects.Server // without any proxy
	lock, dir string
}

// newEnvironment returns the environment of a program that reaches the server as via says.
func (s *site) newEnvironment(name string, via subjects.Server) (*environment, error) {
	addresses, access := via.Addresses, via.Credentials
	dir, address := filepath.Join(s.dir, name), cmp.Or(addresses...)
	host, port, _ := net.SplitHostPort(address) // both are empty without a server
	e := &environment{values: map[string]string{
		"address": address, "addresses": strings.Join(addresses, ","), "host": host, "port": port, "user": access.User,
		"password": access.Password, "lock": s.lock, "namespace": via.Namespace, "name": name, "dir": dir,
		"shared": cmp.Or(via.Directory, s.dir), "kubeconfig": filepath.Join(dir, "kubeconfig"),
	}}
	tested := storeOf(s.scenario.Backend)
	e.values["url"] = e.expand(cmp.Or(tested.url, backend.TCPPrefix+"{address}"))
	e.variables = slices.Concat(inheritedVariables(), closedVariables(e.values["kubeconfig"]), s.proxiedVariables(addresses))
	home := filepath.Join(s.dir, "home") // shared, as it is by the processes of one user
	e.variables = append(e.variables, "HOME="+home)
	for _, variable := range slices.Concat(ownVariables, tested.variables, tested.settings) {
		e.variables = append(e.variables, e.expand(variable))
	}
	for name, value := range e.values {
		e.variables = append(e.variables, "LOCKSIM_"+strings.ToUpper(name)+"="+value)
	}
	for _, variable := range s.app.Env {
		if strings.Contains(variable, "=") {
			e.variables = append(e.variables, e.expand(variable))
		} else {
			e.variables = append(e.variables, variable+"="+s.proxied(os.Getenv(variable), addresses))
		}
	}
	e.variablePorts = slices.Concat(e.ports[1:], e.ports[:1])
	caFile := filepath.Join(dir, "ca.crt")
	config := kubeconfig(s.scenario.Backend, address, via.Namespace, caFile, access)
	err := errors.Join(os.MkdirAll(home, 0o700), os.Mkdir(dir, 0o700), os.WriteFile(e.values["kubeconfig"], config, 0o600))
	if err == nil && access.PEM != nil {
		err = os.WriteFile(caFile, []byte(access.PEM.Roots), 0o600)
	}
	return e, err
}

// ownVariables are set on every backend. An HTTP proxy, from --env or a .env file, must not get the requests for ours.
var ownVariables = []string{
	"HOSTNAME={name}", "POD_NAME={name}", "PORT={free-port}", "TERM=dumb", "NO_COLOR=1", "PAGER=cat",
	"NO_PROXY=127.0.0.1,localhost", "no_proxy=127.0.0.1,localhost",
}

// proxied returns text in which the address of each server is replaced by that of its proxy.
func (s *site) proxied(text string, addresses []string) string {
	for i, server := range s.direct.Addresses {
		spellings := regexp.QuoteMeta(server)
		if host, port, _ := net.SplitHostPort(server); host == "localhost" || host == "127.0.0.1" {
			spellings = `(?:localhost|127\.0\.0\.1):` + port
		}
		// Neither mydb:5432 nor db:54321 is db:5432.
		address := regexp.MustCompile(`(^|[^\w.-])` + spellings + `\b`)
		text = address.ReplaceAllString(text, "${1}"+addresses[i])
	}
	return text
}

// proxiedVariables returns the variables of this process that name a server, with its element of addresses in its place.
func (s *site) proxiedVariables(addresses []string) (variables []string) {
	for _, variable := range os.Environ() {
		if s.proxied(variable, make([]string, len(addresses))) != variable {
			variables = append(variables, s.proxied(variable, addresses))
		}
	}
	return variables
}

// expand replaces the placeholders in text. Any other word in braces stays as it is.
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

// command returns the words of a command with their placeholders replaced, and the variables for it.
func (e *environment) command(words ...string) (command, variables []string) {
	variables, e.ports = e.variables, nil
	line := strings.Join(words, " ") // a word may be a script
	if strings.Contains(line, "etcdctl") && strings.Contains(line, "--endpoints") {
		// It refuses to get its endpoints twice.
		variables = slices.DeleteFunc(slices.Clone(variables), func(v string) bool { return strings.HasPrefix(v, "ETCDCTL_ENDPOINTS=") })
	}
	for _, word := range words {
		command = append(command, e.expand(word))
	}
	return command, variables
}

// writePorts writes the ports of the last command, and then those of the variables, to the files port-1, port-2 and so on in
// {dir}. A placeholder could not tell them to a load that keeps running, since each start gets new ones.
func (e *environment) writePorts() (err error) {
	for i, port := range slices.Concat(e.ports, e.variablePorts) {
		err = errors.Join(err, os.WriteFile(filepath.Join(e.values["dir"], fmt.Sprint("port-", i+1)), []byte(port+"\n"), 0o600))
	}
	return err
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

// closedVariables returns the variables of all stores, with values that lead to closedAddress.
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

// CheckEnv returns an error if a passes on a variable of this process that is not set, or one that says where the
// store of the backend is. The user's value would lead the program past its proxy, to the user's own server.
func CheckEnv(a *subjects.Application, backendName string) error {
	for _, name := range a.Env {
		if strings.Contains(name, "=") {
			continue
		}
		for _, variable := range storeOf(backendName).variables {
			if strings.HasPrefix(variable, name+"=") && serverPlaceholder.MatchString(variable) {
				return fmt.Errorf("--env %s would lead the program to your own server; it gets %s without this flag", name, variable)
			}
		}
		if _, ok := os.LookupEnv(name); !ok {
			return fmt.Errorf("--env %s: no such variable is set; export it, or write NAME=VALUE", name)
		}
	}
	return nil
}
