package lockbench

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/internal/workload/bench"
)

const peersHelp = `Peers rates each subject against the first: on the same backend, with the same
ttl, in alternating rounds. Apart from the ttl, a lib: subject keeps its
library's defaults.

Beside the times it shows the round trips until a free lock is granted (trips),
and the requests of all clients for each grant, with the release (reqs).

A single subject is rated against the reference lock, and so are the backend's
usual libraries if you name none. Libraries that serve their waiters in order,
as etcd's Mutex does, are rated against reference/fair, since order has a price.

--max-regression needs two subjects or more, with the old version first. Peers
then exits with 1 if a time or a number of requests is worse than the first
subject's by more than that, and with 2 if the noise is too great to say. It
measures only the acquire and the release of a free lock, unless you give
--cases, and takes more rounds while the answer is open.`

func peersCommand() *cobra.Command {
	f := targetFlags{defaults: true}
	var faults faultFlags
	var c bench.PeersConfig
	var names []string
	cmd := &cobra.Command{
		Use:   "peers",
		Short: "Compare locks, or two versions of one",
		Long:  peersHelp,
		Example: `  lockbench peers --backend etcd
  lockbench peers --subject reference --subject reference/fair
  lockbench peers --backend redis --subject 'exec:python3 adapter.py'
  lockbench peers --subject exec:./old --subject exec:./new --max-regression 10%`,
		Args: cli.Args(),
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			c.Faults, err = faults.one(cmd)
			if err := cmp.Or(err, cli.Positive(cmd, "ttl", "renew", "clients", "samples"), lookup.CheckBackend(f.backend)); err != nil {
				return err
			}
			if c.MaxRegression > 0 && len(names) < 2 {
				return errors.New("--max-regression needs at least two subjects: give --subject for the old version, and then for the new one")
			}
			f.subject, f.peers = choosePeers(f.backend, names)
			if len(f.peers) > 1 && isReference(f.subject) && !f.hasStore() {
				f.subject, f.peers = f.peers[0], f.peers[1:]
			}
			if len(f.peers) == 0 {
				return fmt.Errorf("backend %s has no built-in peer; name one with --subject", f.backend)
			}
			f.processes = f.canRunProcesses() // so that no lock saves the cost of being a process
			for _, name := range f.peers {
				peer, err := f.find(cmd.Context(), name)
				if err != nil {
					return err
				}
				c.Peers = append(c.Peers, peer)
			}
			return measure(cmd, &f, &c, &c.Target, bench.Peers)
		},
	}
	fl := cmd.Flags()
	f.register(fl)
	f.registerLease(fl)
	faults.registerSingle(fl, bench.Conditions()...)
	fl.StringArrayVar(&names, "subject", nil, "lock to compare, may be repeated: "+subjectUsage+" (default: the built-in peers of the backend)")
	fl.Var(&percentage{fraction: &c.MaxRegression}, "max-regression", "fail if a subject is worse than the first by more than this, such as 10%")
	listVar(fl, &c.Cases, word[bench.Case], "cases", "what to measure: uncontended, release, hand-off, burst, failover (default all but release)")
	fl.IntVar(&c.Clients, "clients", bench.DefaultClients, "number of clients for hand-off and burst")
	fl.IntVar(&c.Samples, "samples", bench.DefaultSamples, "acquires to time per lock and case, in ten rounds; more also give more failovers")
	return cmd
}

func isReference(name string) bool { return name == reference.Name || name == reference.Fair().Name }

// choosePeers returns the lock to compare with, and its peers, given the values of --subject.
func choosePeers(backend string, given []string) (first string, peers []string) {
	switch {
	case len(given) > 1:
		return given[0], given[1:]
	case len(given) == 0:
		given = lookup.Peers(backend)
	case isReference(given[0]):
		return given[0], lookup.Peers(backend)
	}
	return lookup.Counterpart(given), given
}

// percentage is a flag whose value is a positive fraction, written in percent.
type percentage struct {
	fraction *float64
	text     string
}

func (p *percentage) Type() string   { return "percent" }
func (p *percentage) String() string { return p.text }

// Set demands the percent sign, because 0.1 could mean 10% as well as 0.1%.
func (p *percentage) Set(text string) error {
	const most = 10_000
	number, signed := strings.CutSuffix(text, "%")
	v, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
	if !signed || err != nil || !(v > 0 && v <= most) {
		return errors.New("want a percentage above 0% and up to 10000%, such as 10%")
	}
	*p.fraction, p.text = v/100, text
	return nil
}
