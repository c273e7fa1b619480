package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/cmd/internal/clientcmd"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/reference"
	"github.com/lockproof/lockproof/subjects/registry"
	"github.com/lockproof/lockproof/testbed"
)

// lockFlags select the lock and its backend.
type lockFlags struct {
	name    string
	backend string
	ttl     time.Duration
	renew   time.Duration
	// With usePublished, natslock runs with its published settings unless --ttl or --renew
	// is given. check records the decision in published.
	usePublished, published bool
}

func (f *lockFlags) register(fl *pflag.FlagSet, ttl time.Duration) {
	fl.StringVar(&f.name, "lock", reference.Name, "lock to measure (locksim list)")
	fl.StringVar(&f.backend, "backend", "nats", "store to measure on (locksim list)")
	fl.DurationVar(&f.ttl, "ttl", ttl, "lease length")
	fl.DurationVar(&f.renew, "renew", 0, "renewal interval (default ttl/3)")
}

// check validates the flags without starting a server.
func (f *lockFlags) check(cmd *cobra.Command) error {
	if f.ttl <= 0 {
		return fmt.Errorf("--ttl is %s and must be more than 0", f.ttl)
	}
	if cmd.Flags().Changed("renew") && f.renew <= 0 {
		return fmt.Errorf("--renew is %s and must be more than 0", f.renew)
	}
	if _, err := testbed.FindStore(f.backend); err != nil {
		return err
	}
	if _, err := registry.Find(f.name); err != nil {
		return err
	}
	f.published = f.name == "natslock" && f.usePublished && !cmd.Flags().Changed("ttl") && !cmd.Flags().Changed("renew")
	if f.name != reference.Name {
		return nil
	}
	// Let the lock validate its settings.
	_, err := lock.New(unusedStore{}, lock.Config{TTL: f.ttl, RenewEvery: f.renew})
	return err
}

// unusedStore is a store whose methods are never called.
type unusedStore struct{ lock.Store }

func (f *lockFlags) settings() subjects.Settings {
	if f.published {
		return bench.NATSLockSettings()
	}
	return subjects.Settings{TTL: f.ttl, RenewEvery: f.renew}
}

// open opens the lock's backend and sets c.
func (f *lockFlags) open(ctx context.Context, c *bench.Candidate) (closeAll func() error, err error) {
	command, err := clientcmd.Line(f.backend, f.name)
	if err != nil {
		return nil, err
	}
	*c, closeAll, err = bench.OpenCandidate(ctx, f.backend, f.name, f.settings())
	c.Command = command
	return closeAll, err
}
