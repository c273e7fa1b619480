// Command peers benchmarks the reference lock against other lock libraries on the same
// servers and writes a lockbench result. `lockbench peers` builds and runs it; to use all
// of its flags, run:
//
//	GOWORK=off go run -C bench/peers . [flags]
//
// It is a separate module so that no other module depends on those libraries. Progress
// goes to standard error if that is a terminal.
package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/bench/peers/etcdpeer"
	"github.com/lockproof/lockproof/bench/peers/kubepeer"
	"github.com/lockproof/lockproof/bench/peers/natspeer"
	"github.com/lockproof/lockproof/bench/peers/pgpeer"
	"github.com/lockproof/lockproof/bench/peers/redispeer"
	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/internal/redact"
)

// Exit codes, as in lockbench.
const (
	exitOK          = 0
	exitInterrupted = 2
	exitCannotRun   = 3
)

// kind is a server with its peers.
type kind struct {
	name  string
	start func(ctx context.Context, ttl time.Duration) (*bench.PeerServer, error)
}

func kinds() []kind {
	return []kind{{"nats", natspeer.Peers}, {"etcd", etcdpeer.Peers}, {"redis", redispeer.Peers}, {"postgres", pgpeer.Peers}, {"kubernetes", kubepeer.Peers}}
}

// settings are the command's flags.
type settings struct {
	servers  string
	file     string
	ttl      time.Duration
	quiet    bool
	required bool
	options  bench.PeersConfig
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

func parse(args []string, errors io.Writer) (settings, error) {
	var s settings
	var names []string
	for _, k := range kinds() {
		names = append(names, k.name)
	}
	flags := flag.NewFlagSet("peers", flag.ContinueOnError)
	flags.SetOutput(errors)
	flags.StringVar(&s.servers, "servers", strings.Join(names, ","), "servers to compare on, comma-separated")
	flags.StringVar(&s.file, "json", "-", "write the result to this `file`, - for standard output")
	flags.DurationVar(&s.ttl, "ttl", 3*time.Second, "ttl where all use the same settings: whole seconds, at least 2")
	flags.BoolVar(&s.quiet, "quiet", false, "no progress on standard error")
	flags.BoolVar(&s.required, "all", false, "fail if a server is not installed, instead of skipping it")
	flags.IntVar(&s.options.Rounds, "rounds", 10, "number of rounds; every lock is measured in each")
	flags.IntVar(&s.options.Operations, "operations", 20, "acquires of a free lock by each library in a round")
	flags.IntVar(&s.options.HandOffs, "handoffs", 8, "hand-offs of each library in a round")
	flags.Func("clients", "numbers of clients that pass a lock around, comma-separated (default 2,8)", func(list string) (err error) {
		s.options.Clients, err = numbers(list)
		return err
	})
	flags.DurationVar(&s.options.HandOffTime, "handoff-time", time.Second, "how long each library has for its hand-offs in a round")
	flags.IntVar(&s.options.Failovers, "failovers", 12, "holders of each library that are crashed")
	if err := flags.Parse(args); err != nil {
		return s, err
	}
	if flags.NArg() > 0 {
		return s, fmt.Errorf("unexpected argument %q", flags.Arg(0))
	}
	return s, s.validate()
}

func numbers(list string) (all []int, err error) {
	for part := range strings.SplitSeq(list, ",") {
		n, err := strconv.Atoi(strings.TrimSpace(part))
		if err != nil {
			return nil, fmt.Errorf("%q is not a number", part)
		}
		all = append(all, n)
	}
	return all, nil
}

func (s settings) validate() error {
	if s.ttl < 2*time.Second || s.ttl > time.Minute || s.ttl%time.Second != 0 {
		return fmt.Errorf("-ttl %s must be whole seconds, from 2 to 60: etcd and Kubernetes support no others", s.ttl)
	}
	o := s.options
	if o.Rounds < 1 || o.Operations < 1 || o.HandOffs < 1 || o.Failovers < 1 || o.HandOffTime <= 0 {
		return fmt.Errorf("-rounds, -operations, -handoffs, -handoff-time and -failovers must be above 0")
	}
	_, err := s.kinds()
	return err
}

// kinds returns the servers selected by -servers.
func (s settings) kinds() ([]kind, error) {
	var chosen []kind
	for name := range strings.SplitSeq(s.servers, ",") {
		found := false
		for _, k := range kinds() {
			if k.name == strings.TrimSpace(name) {
				chosen, found = append(chosen, k), true
			}
		}
		if !found {
			return nil, fmt.Errorf("-servers %q: unknown server %q", s.servers, name)
		}
	}
	return chosen, nil
}

func run(ctx context.Context, args []string, out, errs io.Writer) int {
	s, err := parse(args, errs)
	if errors.Is(err, flag.ErrHelp) {
		return exitOK
	}
	if err == nil {
		var chosen []kind
		if chosen, err = s.kinds(); err == nil {
			result, measureErr := measure(ctx, s, chosen, strings.Join(args, " "), progress(s, errs))
			if err = write(result, s.file, out); err == nil {
				err = measureErr
			}
		}
	}
	switch {
	case err == nil:
		return exitOK
	case ctx.Err() != nil:
		_, _ = fmt.Fprintln(errs, "interrupted; the result is partial")
		return exitInterrupted
	}
	_, _ = fmt.Fprintln(errs, "peers:", err)
	return exitCannotRun
}

// progress returns a function that overwrites the status line, if errs is a terminal.
func progress(s settings, errs io.Writer) func(string) {
	file, ok := errs.(*os.File)
	if !ok || s.quiet {
		return func(string) {}
	}
	if info, err := file.Stat(); err != nil || info.Mode()&os.ModeCharDevice == 0 {
		return func(string) {}
	}
	return func(line string) { _, _ = fmt.Fprintf(file, "\r\x1b[K%s", line) }
}

// measure benchmarks each server in turn. A server that is not installed becomes a note,
// unless -all is set. The result is valid even on error.
func measure(ctx context.Context, s settings, chosen []kind, args string, show func(string)) (*result.Result, error) {
	result := result.New(result.Peers)
	result.Command = strings.TrimSpace("GOWORK=off go run -C bench/peers . " + args)
	result.Notes = []string{"all clients run in one process; a crash closes the client's connections permanently"}
	o := s.options
	o.Progress = show
	defer show("")
	for _, k := range chosen {
		show(k.name + ": starting")
		server, err := k.start(ctx, s.ttl)
		var missing interface{ Missing() bool }
		if errors.As(err, &missing) && missing.Missing() && !s.required {
			result.Notes = append(result.Notes, fmt.Sprintf("not measured on %s: %s", k.name, redact.String(err.Error())))
			continue
		}
		if err != nil {
			result.Incomplete = true
			return result, err
		}
		result.Notes = append(append(result.Notes, k.name+": "+redact.String(server.Description)), server.Notes...)
		cells, err := bench.MeasurePeers(ctx, server, o)
		result.Cells = append(result.Cells, cells...)
		if err := errors.Join(err, server.Stop()); err != nil {
			result.Incomplete = true
			result.Notes = append(result.Notes, "ended early: "+redact.String(err.Error()))
			return result, err
		}
	}
	return result, nil
}

// write validates the result and writes it to file, or to out for "-".
func write(result *result.Result, file string, out io.Writer) error {
	if err := result.Validate(); err != nil {
		return err
	}
	var text bytes.Buffer
	if err := result.Write(&text); err != nil {
		return err
	}
	if file == "-" {
		_, err := out.Write(text.Bytes())
		return err
	}
	return os.WriteFile(file, text.Bytes(), 0o644)
}
