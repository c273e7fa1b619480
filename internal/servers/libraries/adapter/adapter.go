// Package adapter has an adapter for each library in package libraries, written with the Go kit.
// Each uses its library as the documentation advises, and declares no promises. Begin with [Run].
package adapter

import (
	"fmt"
	"os"
	"runtime/debug"
	"strings"

	"github.com/lockproof/lockproof/adapters/go/lockproof"
	"github.com/lockproof/lockproof/internal/servers/libraries"
	"github.com/lockproof/lockproof/locktest/subject"
)

// Run serves the subject protocol for the clients of l until standard input ends, and exits.
// The argument defaults says whether [libraries.DefaultsFlag] was given.
func Run(l libraries.Library, defaults bool) {
	switch l.Name {
	case "lib:redsync":
		serve(l, "github.com/go-redsync/redsync/v4", defaults, redsyncAdapter)
	case "lib:redislock":
		serve(l, "github.com/bsm/redislock", defaults, redislockAdapter)
	case "lib:etcd-mutex":
		serve(l, "go.etcd.io/etcd/client/v3", defaults, etcdMutexAdapter)
	case "lib:pg-advisory":
		serve(l, "github.com/jackc/pgx/v5", defaults, pgAdvisoryAdapter)
	}
}

// serve runs an adapter for each client, under a name that has the version of the library's module.
func serve[L any](l libraries.Library, module string, defaults bool, newAdapter func(defaults bool) lockproof.Adapter[L]) {
	release := version(module)
	lockproof.RunMany(func() lockproof.Adapter[L] {
		a := newAdapter(defaults)
		a.Name = strings.TrimSpace(a.Name + " " + release)
		return validating(l, a)
	})
}

// validating returns a with a Connect that ends the process if l rejects the settings.
func validating[L any](l libraries.Library, a lockproof.Adapter[L]) lockproof.Adapter[L] {
	if connect := a.Connect; l.ValidateSettings != nil {
		a.Connect = func(env lockproof.Env) error {
			if err := l.ValidateSettings(subject.Settings(env.Settings)); err != nil {
				fmt.Fprintln(os.Stderr, err)
				os.Exit(1) // the kit would retry
			}
			return connect(env)
		}
	}
	return a
}

// version returns the version of a module that is linked into this program, or "".
func version(module string) string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, m := range info.Deps {
			if m.Path == module {
				return m.Version
			}
		}
	}
	return ""
}
