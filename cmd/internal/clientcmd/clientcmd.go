// Package clientcmd implements the hidden command with which locksim and lockbench run one
// lock client as a child process, so that it can be paused and killed. The child speaks
// the subject protocol (docs/reference/subject-protocol.md).
package clientcmd

import (
	"os"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/registry"
	"github.com/lockproof/lockproof/locktest/subject"
)

// Name is the name of the command.
const Name = "client"

// Line returns the command line that starts this program as a client of a subject on a backend.
func Line(backend, subject string) ([]string, error) {
	self, err := os.Executable()
	return []string{self, Name, backend, subject}, err
}

// New returns the command, which connects to one of kinds.
func New(kinds []backend.Kind) *cobra.Command {
	return &cobra.Command{
		Use: Name + " BACKEND SUBJECT", Hidden: true, Args: cobra.ExactArgs(2),
		Short: "Run one lock client (internal)",
		RunE: func(cmd *cobra.Command, args []string) error {
			// Undo cli.Main. The parent keeps only the end of this process's output, so a trace of all
			// goroutines would hide the message of a panic.
			debug.SetTraceback("single")
			kind, err := backend.Find(kinds, args[0])
			if err != nil {
				return err
			}
			s, err := registry.Find(args[1])
			if err != nil {
				return err
			}
			open := s.New
			s.New = func(env subject.Env) (subject.Locker, error) {
				o := backend.Options{PingEvery: env.Settings.TTL / 2}
				if s.BucketTTL {
					o.Expiry = env.Settings.TTL
				}
				store, _, err := kind.Attach(cmd.Context(), env.Server, o)
				if err != nil {
					return nil, err
				}
				raw, ok := store.(subject.RawStore)
				if !ok {
					raw = subjects.CASOnly(store)
				}
				env.Store = raw
				return open(env)
			}
			return serve(s, os.Stdin, os.Stdout)
		},
	}
}
