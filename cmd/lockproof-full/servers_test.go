//go:build sdk

package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/lockproof/lockproof/cmd/internal/cli/clitest"
	"github.com/lockproof/lockproof/internal/servers/decoy"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/slow"
)

func TestCommandsLeaveUsersServersAlone(t *testing.T) { runBesideDecoy(t, "embedded") }

func TestCommandsLeaveUsersServersAloneOnEveryStore(t *testing.T) {
	slow.Test(t)
	for _, name := range []string{"dynamodb", "kubernetes", "redis", "postgres", "etcd", "mongodb"} {
		server, _ := local.FindKind(local.Kinds(), name)
		_, err := server.Find(t.Context())
		require.Available(t, name, err)
	}
	runBesideDecoy(t, "installed")
}

// runBesideDecoy runs a script of testdata/servers while the usual variables of all stores name a decoy.
func runBesideDecoy(t *testing.T, script string) {
	params := clitest.ScriptParams()
	params.Dir, params.Files = "", []string{filepath.Join("testdata", "servers", script+".txtar")}
	setUp := params.Setup
	params.Setup = func(env *testscript.Env) error {
		decoy.Set(t, env.Setenv)
		if cache, err := os.UserCacheDir(); err == nil { // it has the installed servers
			env.Setenv("XDG_CACHE_HOME", cache)
		}
		return setUp(env)
	}
	testscript.Run(t, params)
}
