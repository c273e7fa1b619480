//go:build sdk

package main

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/lockproof/lockproof/cmd/internal/cli/clitest"
	"github.com/lockproof/lockproof/cmd/internal/lockbench"
	"github.com/lockproof/lockproof/cmd/internal/locksim"
)

func TestMain(m *testing.M) {
	testscript.Main(m, map[string]func(){
		"locksim":        func() { os.Exit(locksim.Main(os.Args[1:])) },
		"lockbench":      func() { os.Exit(lockbench.Main(os.Args[1:])) },
		"lockproof-full": main,
		"leader":         leader,
	})
}

// TestScript runs the scripts in testdata/script.
func TestScript(t *testing.T) { testscript.Run(t, clitest.ScriptParams()) }

// maxPackages keeps the first build of a program to about three CPU minutes.
const maxPackages = 420

// What is slow to compile belongs in this program.
func TestOtherProgramsAreSmall(t *testing.T) {
	// Of protobuf, only the wire format is small. All else in that module imports its reflection.
	large := regexp.MustCompile(`(?m)^(k8s\.io|google\.golang\.org/(api|grpc|protobuf/reflect)|go\.etcd\.io|` +
		`github\.com/(aws|redis|jackc|moby|testcontainers))/.*`)
	for _, program := range []string{"../locksim", "../lockbench"} {
		out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", program).Output()
		if err != nil {
			t.Fatal(err)
		}
		if n := strings.Count(string(out), "\n"); n > maxPackages {
			t.Errorf("%s compiles %d packages, more than %d", program, n, maxPackages)
		}
		if found := large.Find(out); found != nil {
			t.Errorf("%s links %s", program, found)
		}
	}
}
