//go:build sdk

package container

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/client"
	"github.com/testcontainers/testcontainers-go"
	"go.uber.org/goleak"

	"github.com/lockproof/lockproof/internal/live/child"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/slow"
)

const (
	// containerHelperVariable makes this test binary start a server and wait to be killed.
	containerHelperVariable = "LOCKPROOF_TEST_START_CONTAINER"
)

// testEngine returns a client of the machine's engine, if it has the image of
// DynamoDB Local. Without them, the test is skipped in no time.
func testEngine(t *testing.T) *dockerClient {
	t.Helper()
	slow.Test(t)
	engine, err := dynamoDBImage.engine(t.Context())
	require.Server(t, "docker", err)
	t.Cleanup(func() { engine.Close() })
	require.Server(t, "docker", dynamoDBImage.present(t.Context(), engine))
	return engine
}

// waitRemoved waits until the engine knows no such container.
func waitRemoved(t *testing.T, engine *dockerClient, id string) {
	t.Helper()
	for end := time.Now().Add(waitTimeout); time.Now().Before(end); time.Sleep(containerPoll) {
		if _, err := engine.ContainerInspect(t.Context(), id, client.ContainerInspectOptions{}); errdefs.IsNotFound(err) {
			return
		}
	}
	t.Fatal("still there: " + id)
}

// inOwnProcess reports whether this process was started for the test t. Otherwise it runs t in a new process, with
// more variables. Testcontainers searches for the engine only once in each process.
func inOwnProcess(t *testing.T, variables ...string) bool {
	t.Helper()
	const marker = "LOCKPROOF_TEST_OWN_PROCESS"
	if os.Getenv(marker) != "" {
		return true
	}
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(append(os.Environ(), marker+"=1", local.DockerVariable+"="), variables...)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
	return false
}

func TestDockerEngineMissing(t *testing.T) {
	const socket = "/nonexistent/docker.sock"
	if !inOwnProcess(t, "DOCKER_HOST=unix://"+socket) {
		return
	}
	if engine, err := dynamoDBImage.engine(t.Context()); err == nil {
		_ = engine.Close()
		t.Skip("testcontainers has found this host's engine")
	}
	for docker, want := range map[string]string{"off": local.DockerVariable, "": socket, "require": socket} {
		t.Setenv(local.DockerVariable, docker)
		_, err := dynamoDBImage.startContainer(t.Context())
		missing, ok := errors.AsType[*local.MissingError](err)
		if !ok || missing.Server != "dynamodb" || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("want one line of a MissingError with %q, got %v", want, err)
		}
		if err := dynamoDBImage.pull(t.Context(), func(string) {}); !local.IsMissing(err) {
			t.Errorf("want a MissingError, got %v", err)
		}
	}
}

func TestDockerVariableIsValidated(t *testing.T) {
	t.Setenv("LOCKPROOF_DOCKER", "perhaps")
	if _, err := orDocker(t.Context(), dynamoDBImage.start, dynamoDBImage.start); err == nil || local.IsMissing(err) || !strings.Contains(err.Error(), "perhaps") {
		t.Errorf("want an error that names the value, got %v", err)
	}
}

func TestDockerIsLocalHost(t *testing.T) {
	for host, want := range map[string]bool{
		"unix:///var/run/docker.sock": true, "npipe:////./pipe/docker_engine": true,
		"tcp://localhost:2375": true, "tcp://127.0.0.1:2375": true, "tcp://[::1]:2375": true,
		"tcp://docker:2375": false, "tcp://10.0.0.1:2376": false, "ssh://me@there": false, "%": false,
	} {
		if got := isLocalHost(host); got != want {
			t.Errorf("%s: %v", host, got)
		}
	}
}

func TestDockerIsTheFallback(t *testing.T) {
	noEngine := &local.MissingError{Server: "x", Detail: "no engine", Remedy: "start Docker"}
	noJava := &local.MissingError{Server: "x", Detail: "no java", Remedy: "install java"}
	broken := errors.New("broken")
	for _, c := range []struct {
		variable      string
		child, docker error
		want          string
	}{
		{"", nil, nil, "child"},
		{"", broken, nil, "broken"},
		{"", noJava, nil, "docker"},
		{"", noJava, broken, "broken"},
		{"", noJava, noEngine, "servers: x: no java, and no engine; install java; or start Docker"},
		{"off", noJava, noEngine, noJava.Error()},
		{"require", nil, nil, "docker"},
		{"require", nil, noEngine, noEngine.Error()},
	} {
		t.Setenv("LOCKPROOF_DOCKER", c.variable)
		got, err := orDocker(t.Context(),
			func(context.Context) (string, error) { return "child", c.child },
			func(context.Context) (string, error) { return "docker", c.docker })
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestContainerIsOnLoopbackAndIsRemoved(t *testing.T) {
	engine := testEngine(t)
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	c, err := dynamoDBImage.startContainer(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	id := c.started.GetContainerID()
	inspected, err := engine.ContainerInspect(t.Context(), id, client.ContainerInspectOptions{})
	if err != nil {
		t.Fatal(err)
	}
	host, config := inspected.Container.HostConfig, inspected.Container.Config
	if host.Privileged || !host.AutoRemove || config.Labels[containerLabel] != "dynamodb" {
		t.Errorf("privileged %v, removed %v, labels %v", host.Privileged, host.AutoRemove, config.Labels)
	}
	for port, bindings := range inspected.Container.NetworkSettings.Ports {
		for _, b := range bindings {
			if b.HostIP.String() != "127.0.0.1" || "127.0.0.1:"+b.HostPort != c.address {
				t.Errorf("port %s is at %s:%s, want %s", port, b.HostIP, b.HostPort, c.address)
			}
		}
	}
	for range 2 {
		if err := c.stop(); err != nil {
			t.Error(err)
		}
	}
	if _, err := engine.ContainerInspect(t.Context(), id, client.ContainerInspectOptions{}); !errdefs.IsNotFound(err) {
		t.Errorf("after stop: %v", err)
	}
	if conn, err := net.Dial("tcp", c.address); err == nil {
		conn.Close()
		t.Error("something still listens at " + c.address)
	}
}

// Images that the engine lacks are skipped. `docker compose -f docker/compose.yml pull` gets
// them all.
func TestEachImageStarts(t *testing.T) {
	testEngine(t)
	for _, i := range images() {
		t.Run(i.server, func(t *testing.T) {
			c, err := i.startContainer(t.Context())
			if local.IsMissing(err) {
				t.Skip(err)
			} else if err != nil {
				t.Fatal(err)
			}
			conn, err := net.Dial("tcp", c.address)
			if err != nil {
				t.Error(err)
			} else {
				conn.Close()
			}
			if err := c.stop(); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestContainerDiesWithItsParent(t *testing.T) {
	if os.Getenv(containerHelperVariable) != "" {
		c, err := dynamoDBImage.startContainer(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		fmt.Println("container " + c.started.GetContainerID())
		select {} // until killed
	}
	engine := testEngine(t)
	parent := exec.Command(os.Args[0], "-test.run=^TestContainerDiesWithItsParent$", "-test.v")
	parent.Env = append(os.Environ(), containerHelperVariable+"=1")
	var stderr child.Tail
	parent.Stderr = &stderr
	stdout, err := parent.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := parent.Start(); err != nil {
		t.Fatal(err)
	}
	var id, output string
	for lines := bufio.NewScanner(stdout); id == "" && lines.Scan(); {
		output += lines.Text() + "\n"
		_, id, _ = strings.Cut(lines.Text(), "container ")
	}
	if err := parent.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = parent.Wait() // it was killed
	if id == "" {
		t.Fatalf("the parent did not start a container:\n%s%s", output, stderr.String())
	}
	waitRemoved(t, engine, id)
	if stderr.String() != "" || strings.Count(output, "\n") != 2 {
		t.Errorf("besides the test's own lines, it wrote:\n%s%s", output, stderr.String())
	}
}

func TestContainerEndsWhenItsServerDoes(t *testing.T) {
	engine := testEngine(t)
	c, err := dynamoDBImage.startContainer(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := c.stop(); err != nil {
			t.Error(err)
		}
	}()
	if status, _, err := c.started.Exec(t.Context(), []string{"/bin/sh", "-c", "kill -KILL $(pidof java)"}); err != nil || status != 0 {
		t.Skipf("the image has no pidof: %d, %v", status, err)
	}
	waitRemoved(t, engine, c.started.GetContainerID())
}

func TestContainerEarlyExitReportsOutput(t *testing.T) {
	testEngine(t)
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	i := dynamoDBImage
	i.command = []string{"-no-such-option"}
	for _, line := range []string{"", "never logged"} {
		if i.readyLine = line; line != "" {
			i.readyPath = "" // waits for the line instead
		}
		_, err := i.startContainer(t.Context())
		if !errors.Is(err, errContainerEnded) || !strings.Contains(err.Error(), "no-such-option") || !strings.Contains(err.Error(), "LOCKPROOF_DOCKER=off") {
			t.Errorf("want what the server output, and the switch, got %v", err)
		}
	}
}

func TestContainerStartEndsWithItsContext(t *testing.T) {
	engine := testEngine(t)
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	i := dynamoDBImage
	i.readyPath, i.readyLine = "", "never logged"
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	enough := errors.New("enough")
	id := make(chan string, 1)
	go func() {
		id <- awaitContainer(t, engine)
		cancel(enough)
	}()
	if _, err := i.startContainer(ctx); !errors.Is(err, enough) {
		t.Errorf("want the cause, got %v", err)
	}
	waitRemoved(t, engine, <-id)
	if _, err := i.startContainer(ctx); !errors.Is(err, enough) || local.IsMissing(err) {
		t.Errorf("want the cause, got %v", err)
	}
}

// awaitContainer waits for a container of this test binary to run.
func awaitContainer(t *testing.T, engine *dockerClient) (id string) {
	for end := time.Now().Add(waitTimeout); time.Now().Before(end); time.Sleep(containerPoll) {
		list, err := engine.ContainerList(t.Context(), client.ContainerListOptions{
			Filters: make(client.Filters).Add("label", containerLabel, "org.testcontainers.sessionId="+testcontainers.SessionID()),
		})
		if err == nil && len(list.Items) > 0 {
			return list.Items[0].ID
		}
	}
	t.Error("no container was started")
	return ""
}

func TestImageMissing(t *testing.T) {
	testEngine(t)
	i := dynamoDBImage
	i.reference = "127.0.0.1:1/lockproof/none:1.0.0" // nothing listens on port 1
	if _, err := i.startContainer(t.Context()); !local.IsMissing(err) || !strings.Contains(err.Error(), "docker pull "+i.reference) {
		t.Errorf("want a MissingError with the command, got %v", err)
	}
	var output []string
	if err := i.pull(t.Context(), func(line string) { output = append(output, line) }); !local.IsMissing(err) || !strings.Contains(err.Error(), "cannot pull "+i.reference) {
		t.Errorf("want a MissingError with the reason, got %v", err)
	}
	if len(output) != 1 || !strings.Contains(output[0], i.reference) {
		t.Errorf("progress was %q", output)
	}
	if err := dynamoDBImage.pull(t.Context(), func(line string) { t.Error("progress: " + line) }); err != nil {
		t.Errorf("of an image that is there: %v", err)
	}
}
