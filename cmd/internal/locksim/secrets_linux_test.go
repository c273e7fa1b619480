package locksim

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/slow"
)

// canary is in every part of the secrets of exportCanaries, and nowhere else.
const canary = "QZQ"

// exportCanaries sets secret variables, and writes each to a file of its name in the directory that it
// returns. The variable key is not named like a secret. The test continues in another directory, which is empty.
func exportCanaries(t *testing.T) (dir string) {
	dir = t.TempDir()
	t.Chdir(t.TempDir())
	pem := func(body string) string {
		return "-----BEGIN PRIVATE KEY-----\n" + body + "\n-----END PRIVATE KEY-----"
	}
	for name, secret := range map[string]string{
		"SIGNING_PRIVATE_KEY": pem(strings.Repeat("QZQa", 16) + "\nQZQ="), "API_TOKEN": "QZQ." + strings.Repeat("QZQb", 80),
		"ID_TOKEN": strings.Repeat("QZQ1", 8), "key": pem("QZQcQZQc\nQZQd"),
	} {
		t.Setenv(name, secret)
		if err := os.WriteFile(dir+"/"+name, []byte(secret), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// startAgreeableServer starts a server that answers each line with OK, as Redis would, and returns its address.
func startAgreeableServer(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go func() {
				defer conn.Close()
				for lines := bufio.NewScanner(conn); lines.Scan(); {
					fmt.Fprint(conn, "+OK\r\n")
				}
			}()
		}
	}()
	return l.Addr().String()
}

func TestSecretsOfAnApplicationStayOutOfReports(t *testing.T) {
	slow.Test(t)
	program := "cd " + exportCanaries(t) + `; cat SIGNING_PRIVATE_KEY; echo; cat key; echo; exec 3<>/dev/tcp/{host}/{port}
		while echo "tick $(cat API_TOKEN) $GIVEN_TOKEN"; do
			echo "SET leader $(cat API_TOKEN) $(cat ID_TOKEN) $GIVEN_TOKEN PX 2000" >&3; read -r <&3; sleep 0.1
		done`
	server := "tcp://" + startAgreeableServer(t)
	args := []string{
		"probe", "--backend", server, "--work", "^tick", "--out", "run", "--json", "r.json", "--junit", "r.xml",
		"--verbose", "--env", "GIVEN_TOKEN=QZQgiven", "--", "bash", "-c", program,
	}
	if code := wantNoSecret(t, canary, args...); code != exitViolation {
		t.Fatalf("exit code %d", code)
	}
	wantRejected(t, "--env GIVEN_TOKEN: no such variable", "replay", "run/1", "--allow-exec", "--backend", server)
	t.Setenv("GIVEN_TOKEN", "QZQother")
	if code := wantNoSecret(t, canary, "replay", "run/1", "--allow-exec", "--backend", server); code != exitViolation {
		t.Errorf("exit code %d of the replay", code)
	}
}

func TestSecretsStayOutOfLastOutput(t *testing.T) {
	dir := exportCanaries(t)
	const fill = "head -c %d /dev/zero | tr '\\0' ."
	scripts := []string{
		"cat SIGNING_PRIVATE_KEY >&2; seq 6 >&2",                                     // the last lines begin inside the key
		"cat key >&2; seq 6 >&2",                                                     // and so inside an unknown one
		"cat API_TOKEN >&2; " + fmt.Sprintf(fill, 8180) + " >&2",                     // the last bytes begin inside the token
		fmt.Sprintf(fill, 990) + "; cat API_TOKEN; echo",                             // a stray line is cut
		fmt.Sprintf(fill, 32760) + "; cat API_TOKEN; echo",                           // a line is longer than the buffer
		`echo "{\"type\":\"ok\",\"id\":1,\"typo\":\"$(cat API_TOKEN)\"}"; read -r _`, // an invalid message is quoted
	}
	server := "tcp://" + startAgreeableServer(t)
	for i, script := range scripts {
		file := fmt.Sprintf("%s/%d.sh", dir, i)
		if err := os.WriteFile(file, []byte("cd "+dir+"; "+script+"; exit 1"), 0o600); err != nil {
			t.Fatal(err)
		}
		wantNoSecret(t, canary, "probe", "--backend", server, "--json", "r.json", "--work", "tick", "--setup", "sh "+file, "--", "true")
		wantNoSecret(t, canary, "probe", "--backend", server, "--json", "r.json", "--subject", "exec:sh "+file)
	}
}
