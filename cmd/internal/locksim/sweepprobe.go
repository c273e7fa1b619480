package locksim

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/cmd/internal/fleet"
	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/workload/replica"
)

// sweepProbeFlags are --probe, and the arguments of locksim probe that it adds to a command of a sweep.
type sweepProbeFlags struct {
	probeFlags
	enabled bool
}

// addTo adds the flags to cmd. Those named in common are also valid without --probe, and those of cmd in seedsOnly only without it.
func (f *sweepProbeFlags) addTo(cmd *cobra.Command, common, seedsOnly []string) {
	f.register(pflag.NewFlagSet("probe", pflag.ContinueOnError))
	f.set.VisitAll(func(flag *pflag.Flag) { flag.Hidden = !slices.Contains(common, flag.Name) })
	cmd.Flags().AddFlagSet(f.set)
	cmd.Flags().BoolVar(&f.enabled, "probe", false, "run probes in place of seeds; takes the arguments of locksim probe")
	cmd.Args = func(cmd *cobra.Command, args []string) (err error) {
		cmd.Flags().Visit(func(flag *pflag.Flag) {
			if f.enabled && slices.Contains(seedsOnly, flag.Name) {
				err = fmt.Errorf("--%s is for seeds, and cannot be combined with --probe", flag.Name)
			} else if !f.enabled && flag.Hidden && f.set.Lookup(flag.Name) != nil {
				err = fmt.Errorf("--%s needs --probe", flag.Name)
			}
		})
		switch {
		case !f.enabled:
			return cmp.Or(err, cli.Args()(cmd, args))
		case strings.HasPrefix(f.backend, backend.TCPPrefix):
			return errors.New("each worker starts servers of its own, so --backend must be a name from locksim list")
		}
		return cmp.Or(err, f.application.Args(cmd, args))
	}
}

// spec returns what the coordinator and the workers must agree on: the subject with its files, the backend and the lease.
func (f *sweepProbeFlags) spec(ctx context.Context) (fleet.Spec, error) {
	id, err := cli.Identify()
	if err != nil {
		return fleet.Spec{}, err
	}
	s := f.scenario()
	text := fmt.Sprintf("%s on %s, ttl %s", strings.Join(s.Subjects(), " with "), s.Backend, s.TTL)
	if f.processes {
		text += ", in processes"
	}
	if f.application.Given() {
		settings, err := json.Marshal(replica.WithoutSecrets(&f.application.Application))
		if err != nil {
			return fleet.Spec{}, err
		}
		text += ", " + string(settings)
	}
	spec := fleet.NewProbeSpec(text, fleet.Build{Version: id.Source, Binary: id.Binary})
	if words := f.programWords(ctx, id); len(words) > 0 {
		spec.Files = fleet.DigestProgram(words)
	}
	return spec, nil
}

// programWords returns the words of all commands of the subjects, with the variables by which those find their code.
func (f *sweepProbeFlags) programWords(ctx context.Context, id cli.Identity) []string {
	a := f.application
	words := slices.Concat(subjectFiles(f.subject, f.other), a.Command)
	if len(words) > 0 {
		words = append(slices.Concat(words, a.Env), a.Setup, a.Load, os.Getenv("PYTHONPATH"), os.Getenv("CLASSPATH"))
	}
	// The adapters of libraries are in another program, which can change by itself unless a version pins the source.
	isLibrary := func(name string) bool { return strings.HasPrefix(name, scenario.LibraryPrefix) }
	if id.Source != cli.Version() && slices.ContainsFunc(f.scenario().Subjects(), isLibrary) {
		full, _ := lookup.FindFull(ctx) // looking up the subject reports an error
		words = append(words, full)
	}
	return words
}

// startProbes is locksim sweep start --probe.
func (f *sweepStartFlags) startProbes(cmd *cobra.Command) error {
	p := &f.probes
	c, out, err := p.open(cmd, f.server.files()...)
	if err != nil {
		return err
	}
	defer out.close()
	if _, err := p.lookUp(cmd.Context()); err != nil { // before a command with a password is stored on the server
		return err
	}
	spec, err := p.spec(cmd.Context())
	if err != nil {
		return err
	}
	f.name = cmp.Or(f.name, defaultSweepName(probeFolderName(p.scenario()), spec))
	return f.serve(cmd.Context(), spec, append([]string{"--probe"}, p.arguments()...), out.stderr, func(ctx context.Context, remote *fleet.Sweep) error {
		done, _, err := remote.Count(ctx)
		if err != nil {
			return err
		}
		p.notes = []string{"the workers of a sweep played the probes, with the libraries that are installed on their machines"}
		if done > 0 {
			p.notes = append(p.notes, "the sweep was resumed with "+humanize.Counted(done, "stored result"))
			fmt.Fprintf(out.stderr, "resuming with %s; to start afresh, run: locksim sweep stop --name %s\n",
				humanize.Counted(done, "stored result"), f.name)
		}
		return remote.Coordinate(ctx, func(workers *fleet.Coordinator) error {
			c.Remote = workers
			return p.probeAll(cmd.Context(), c, out)
		})
	})
}

// probePrefetch lets a worker go on while some probes wait for a server of their own, or for a quieter host.
const probePrefetch = 8

// work has w play probes, if its sweep is for the subject of the flags.
func (f *sweepProbeFlags) work(ctx context.Context, w *fleet.Worker, joined func()) (err error) {
	own, err := f.spec(ctx)
	if err != nil {
		return err
	}
	if theirs := w.Sweep.Spec.Probes; theirs != own.Probes {
		return fmt.Errorf("sweep %s is for %s; this worker is for %s", w.Sweep.Name, cmp.Or(theirs, "simulated seeds"), own.Probes)
	}
	if w.Sweep.Spec.Files != own.Files {
		return fmt.Errorf("cannot join sweep %s: the files of the program differ from those with which it was started", w.Sweep.Name)
	}
	player := explore.NewWorker()
	defer func() { err = errors.Join(err, player.Close()) }()
	if err := f.addSubjects(ctx, player); err != nil {
		return err
	}
	w.Run, w.Prefetch = player.Play, probePrefetch
	joined()
	return w.Work(ctx, own.Build)
}
