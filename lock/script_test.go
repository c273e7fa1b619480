package lock_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/sim"
)

// TestScripts runs the golden scripts in testdata/scripts in the simulator. A lease
// lasts 9 s and is renewed every 3 s, a request times out after 1 s, and every message
// takes 1 ms. The output has the result of each command (see lockCommands), every
// record that the store applies, every failed write and every lost lease.
//
//	lock until=20s [clients=2] [watch] [lag=0] [current] [fair] [OPTION...]
//	fault 2s +5s partition c0
//	n0 1s acquire job
//	n1 2s timeout=3s acquire job
//
// Each command runs in its own task. The options are:
//
//	trace        also print when each write arrives at the store
//	hooks, log   print the calls of the hooks, or the clients' logs
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata/scripts", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			s := newScript(t, d)
			defer s.w.Close()
			if err := s.w.Run(s.until); err != nil {
				t.Fatal(err)
			}
			s.printf("counters %s", nonZero(s.w.Counters()))
			return s.out.String()
		})
	})
}

type script struct {
	w       *sim.World
	out     strings.Builder
	until   time.Duration
	lockers map[string]*locker // by node and incarnation

	trace, hooks, log, fair bool
}

func (s *script) printf(format string, args ...any) {
	text := strings.ReplaceAll(fmt.Sprintf(format, args...), "\n", "; ")
	fmt.Fprintf(&s.out, "%-12v %s\n", s.w.Now().Round(time.Millisecond), text)
}

// parseArgs stores the arguments of a script in s and returns the world's settings.
func (s *script) parseArgs(t *testing.T, d *datadriven.TestData) sim.Config {
	c := sim.Config{Chooser: sim.NewRandom(1), Clients: 2}
	c.Latency = sim.LatencyConfig{Min: time.Millisecond, Max: time.Millisecond, Departure: 1}
	switches := map[string]*bool{
		"watch": &c.Store.Watch, "current": &c.Store.ConflictReturnsCurrent,
		"trace": &s.trace, "hooks": &s.hooks, "log": &s.log, "fair": &s.fair,
	}
	for _, a := range d.CmdArgs {
		switch value := strings.Join(a.Vals, ""); {
		case a.Key == "clients":
			a.Scan(t, 0, &c.Clients)
		case a.Key == "until":
			s.until = duration(t, value)
		case a.Key == "lag":
			c.Store.WatchLag = duration(t, value)
		case switches[a.Key] != nil:
			*switches[a.Key] = true
		default:
			d.Fatalf(t, "unknown argument %q", a.Key)
		}
	}
	return c
}

func newScript(t *testing.T, d *datadriven.TestData) *script {
	s := &script{lockers: map[string]*locker{}}
	c := s.parseArgs(t, d)
	var commands [][]string
	for line := range strings.Lines(d.Input) {
		words := strings.Fields(line)
		if words[0] != "fault" {
			commands = append(commands, words)
			continue
		}
		var f fault.Fault
		err := f.UnmarshalText([]byte(strings.Join(words[1:], " ")))
		if err != nil {
			d.Fatalf(t, "%v", err)
		}
		c.Plan = append(c.Plan, f)
	}
	var err error
	if s.w, err = sim.New(c); err != nil {
		d.Fatalf(t, "%v", err)
	}
	s.w.OnTamper(func(x sim.Tamper) { s.printf("tampered with %s", x.Key) })
	if s.trace {
		s.w.SetTrace(func(_ time.Duration, line string) {
			if strings.Contains(line, "arrive") && strings.Contains(line, "cas") {
				s.printf("  %s", line)
			}
		})
	}
	s.showWrites()
	for _, words := range commands {
		s.command(t, words)
	}
	return s
}

// stored returns the value of key without sending a request, or nil if there is none.
func (s *script) stored(key string) []byte {
	rec, _ := s.w.Peek(key)
	return rec.Value
}

func (s *script) command(t *testing.T, words []string) {
	var i int
	if _, err := fmt.Sscanf(words[0], "n%d", &i); err != nil {
		t.Fatalf("%q: %v", words, err)
	}
	n, at, rest := s.w.Node(i), duration(t, words[1]), words[2:]
	var timeout time.Duration
	if v, ok := strings.CutPrefix(rest[0], "timeout="); ok {
		timeout, rest = duration(t, v), rest[1:]
	}
	s.w.At(at, func() {
		n.Go(func() {
			ctx := context.Background()
			if timeout > 0 {
				var cancel context.CancelCauseFunc
				ctx, cancel = context.WithCancelCause(ctx)
				n.AtLocal(n.Runtime().Now()+timeout, func() { cancel(errors.New("timeout")) })
			}
			s.printf("%s %s: %s", n, strings.Join(rest, " "), s.lockCommand(ctx, t, n, rest))
		})
	})
}

func nonZero(c sim.Counters) string {
	var out []string
	for field := range strings.FieldsSeq(strings.Trim(fmt.Sprintf("%+v", c), "{}")) {
		name, value, _ := strings.Cut(field, ":")
		switch name {
		case "Events", "Switches", "Tasks", "Choices":
			continue
		}
		if value != "0" {
			out = append(out, field)
		}
	}
	return strings.Join(out, " ")
}

func duration(t *testing.T, s string) time.Duration {
	t.Helper()
	v, err := time.ParseDuration(s)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// locker is the lock client of one incarnation of a node's process.
type locker struct {
	client *lock.Client
	leases map[string]*lock.Lease
}

// locker returns the lock client of the process that runs on n now.
func (s *script) locker(t *testing.T, n *sim.Node) *locker {
	id := fmt.Sprint(n, " ", n.Incarnation())
	if s.lockers[id] == nil {
		err := s.open(n, lock.Config{
			Owner: n.String(), TTL: 9 * time.Second, RenewEvery: 3 * time.Second,
			RequestTimeout: time.Second, PollEvery: time.Second,
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return s.lockers[id]
}

// open gives the process that runs on n a new client.
func (s *script) open(n *sim.Node, cfg lock.Config) error {
	cfg.Runtime = n.Runtime()
	cfg.WallClock = func() time.Time { return time.Unix(1e9, 0).Add(s.w.Now()) }
	cfg.Fair = s.fair
	if s.hooks {
		cfg.Hooks = s.printedHooks(n)
	}
	if s.log {
		cfg.Logger = s.printedLog(n)
	}
	c, err := lock.New(scriptStore{n.Store(), s, n}, cfg)
	if err != nil {
		return err
	}
	s.lockers[fmt.Sprint(n, " ", n.Incarnation())] = &locker{client: c, leases: map[string]*lock.Lease{}}
	return nil
}

// showWrites prints each record as the store applies it.
func (s *script) showWrites() {
	s.w.OnWrite(func(w sim.Write) {
		late := ""
		if w.Late {
			late = ", late"
		}
		s.printf("store applies %s%s: %s", s.w.Node(w.Client), late, recordText(w.Key, s.stored(w.Key)))
	})
}

// recordText describes the record of a lock, a ticket or a reader.
func recordText(key string, value []byte) string {
	var r struct {
		Token, Beat uint64
		Holder      *struct{ Owner string }
		Readers     []string
	}
	if len(value) == 0 {
		return kindOf(key) + "removed"
	}
	if err := json.Unmarshal(value, &r); err != nil {
		return err.Error()
	}
	text := kindOf(key) + "free"
	if r.Holder != nil {
		text = kindOf(key) + "held by " + r.Holder.Owner
	}
	if len(r.Readers) > 0 {
		text = strings.Replace(text, "free", "open", 1) + fmt.Sprintf(", readers %d", len(r.Readers))
	}
	if !lock.IsAuxiliary(key) {
		text += fmt.Sprintf(", token %d", r.Token)
	}
	return text + fmt.Sprintf(", beat %d", r.Beat)
}

// kindOf returns "ticket 7 " or "reader's key " for such a key, and "" for that of a lock.
func kindOf(key string) string {
	switch parts := strings.Split(key, "/"); parts[0] {
	case "lockproof-queue":
		number, _, _ := strings.Cut(parts[2], "-")
		return "ticket " + strings.TrimLeft(number, "0") + " "
	case "lockproof-readers":
		return "reader's key "
	}
	return ""
}

// scriptStore prints the writes that fail.
type scriptStore struct {
	sim.ClientStore
	s *script
	n *sim.Node
}

func (s scriptStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	rev, err := s.ClientStore.CompareAndSwap(ctx, key, old, value)
	switch {
	case errors.Is(err, lock.ErrConflict):
		s.s.printf("%s %swrite failed: conflict", s.n, kindOf(key))
	case err != nil && ctx.Err() != nil:
		s.s.printf("%s %swrite has no answer", s.n, kindOf(key))
	case err != nil:
		s.s.printf("%s %swrite failed: %v", s.n, kindOf(key), err)
	}
	return rev, err
}

// printedHooks are hooks that show their calls.
func (s *script) printedHooks(n *sim.Node) lock.Hooks {
	return lock.Hooks{
		Waiting:    func(held *lock.HeldError) { s.printf("%s hook Waiting: %+v", n, *held) },
		Granted:    func(l *lock.Lease) { s.printf("%s hook Granted: %s", n, l.Name()) },
		Lost:       func(l *lock.Lease, err *lock.LostError) { s.printf("%s hook Lost: %s: %v", n, l.Name(), err) },
		RenewStart: func(l *lock.Lease) { s.printf("%s hook RenewStart: %s", n, l.Name()) },
		RenewEnd:   func(l *lock.Lease, err error) { s.printf("%s hook RenewEnd: %s: %v", n, l.Name(), err) },
	}
}

// printedLog is a logger whose lines the script shows.
func (s *script) printedLog(n *sim.Node) *slog.Logger {
	return slog.New(slog.NewTextHandler(logLines{s, n}, &slog.HandlerOptions{
		Level: slog.LevelDebug,
		ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey {
				return slog.Attr{} // of the real clock
			}
			return a
		},
	}))
}

type logLines struct {
	s *script
	n *sim.Node
}

func (l logLines) Write(line []byte) (int, error) {
	l.s.printf("%s logs %s", l.n, strings.TrimSpace(string(line)))
	return len(line), nil
}

// lockCommands returns the commands of a lock client. OPTIONS are any of shared, mode=M, limit=5s,
// manual, delete and warn=2s. An argument may be quoted as a Go string without spaces.
//
//	n0 1s open ttl=5s renew=1s timeout=1s poll=1s drift=10000 skew=1s owner=O
//	                                 a new client with these settings and no others
//	n0 1s acquire job OPTIONS        n0 1s try job OPTIONS
//	n0 1s any a,b OPTIONS            whose lease is called a,b
//	n0 1s do job 5s OPTIONS          work under the lock for 5 s
//	n0 1s renew job                  n0 1s ensure job 5s
//	n0 1s valid job                  n0 1s release job
//	n0 1s data job TEXT              n0 1s attributes job KEY=VALUE ...
//	n0 1s inspect job                n0 1s info job            all that Inspect returns
//	n0 2s force job                  n0 1s close
//	n0 1s put job RECORD             n0 1s record job          bypassing the lock
func lockCommands() map[string]func(*lockCall) string {
	return map[string]func(*lockCall) string{
		"open": (*lockCall).open, "close": (*lockCall).close,
		"acquire": (*lockCall).acquire, "try": (*lockCall).acquire, "any": (*lockCall).any, "do": (*lockCall).do,
		"renew":   func(c *lockCall) string { return errorText(c.lease().Renew(c.ctx), "ok") },
		"release": func(c *lockCall) string { return errorText(c.lease().Release(c.ctx), "ok") },
		"ensure":  func(c *lockCall) string { return errorText(c.lease().Ensure(c.ctx, duration(c.t, c.args[1])), "ok") },
		"valid":   (*lockCall).valid, "data": (*lockCall).data, "attributes": (*lockCall).attributes,
		"force":   (*lockCall).force,
		"inspect": (*lockCall).inspect, "info": (*lockCall).info, "put": (*lockCall).put,
		"record": func(c *lockCall) string { return string(c.s.stored(c.args[0])) },
	}
}

// lockCall is one execution of a command.
type lockCall struct {
	s       *script
	t       *testing.T
	n       *sim.Node
	ctx     context.Context
	command string
	args    []string
	*locker
}

func (s *script) lockCommand(ctx context.Context, t *testing.T, n *sim.Node, words []string) string {
	c := &lockCall{s: s, t: t, n: n, ctx: ctx, command: words[0], args: slices.Clone(words[1:])}
	for i, arg := range c.args {
		c.args[i] = unquoted(arg)
	}
	run := lockCommands()[c.command]
	if run == nil {
		t.Fatalf("unknown command %q", words)
	}
	if c.command != "open" {
		c.locker = s.locker(t, n)
	}
	return run(c)
}

func unquoted(text string) string {
	if plain, err := strconv.Unquote(text); err == nil {
		return plain
	}
	return text
}

func errorText(err error, otherwise string) string {
	if err != nil {
		return err.Error()
	}
	return otherwise
}

// lease returns the node's lease of the lock that the command names first.
func (c *lockCall) lease() *lock.Lease {
	l := c.leases[c.args[0]]
	if l == nil {
		c.t.Fatalf("%s has no lease: %s %q", c.n, c.command, c.args)
	}
	return l
}

func (c *lockCall) open() string {
	var cfg lock.Config
	for _, arg := range c.args {
		name, value, _ := strings.Cut(arg, "=")
		switch name {
		case "owner":
			cfg.Owner = unquoted(value)
		case "drift":
			cfg.MaxClockDriftPPM, _ = strconv.ParseInt(value, 10, 64)
		default:
			setting := map[string]*time.Duration{
				"ttl": &cfg.TTL, "renew": &cfg.RenewEvery, "timeout": &cfg.RequestTimeout, "poll": &cfg.PollEvery, "skew": &cfg.MaxClockSkew,
			}[name]
			if setting == nil {
				c.t.Fatalf("unknown setting %q", arg)
			}
			*setting = duration(c.t, value)
		}
	}
	return errorText(c.s.open(c.n, cfg), "ok")
}

func (c *lockCall) close() string { return errorText(c.client.Close(c.ctx), "ok") }

// options reads the options of an acquire.
func (c *lockCall) options(words []string) []lock.Option {
	var options []lock.Option
	for _, word := range words {
		name, value, _ := strings.Cut(word, "=")
		switch name {
		case "shared":
			options = append(options, lock.WithMode(lock.Shared))
		case "mode":
			options = append(options, lock.WithMode(lock.Mode(value)))
		case "manual":
			options = append(options, lock.WithManualRenewal())
		case "delete":
			options = append(options, lock.WithDeleteOnRelease())
		case "limit":
			options = append(options, lock.WithWaitLimit(duration(c.t, value)))
		case "warn":
			options = append(options, lock.WithWarning(duration(c.t, value), func(l *lock.Lease) {
				c.s.printf("%s is warned: %s is valid for %v", c.n, l.Name(), l.Remaining().Round(time.Millisecond))
			}))
		default:
			c.t.Fatalf("unknown option %q", word)
		}
	}
	return options
}

func (c *lockCall) acquire() string {
	acquire := c.client.Acquire
	if c.command == "try" {
		acquire = c.client.TryAcquire
	}
	return c.granted(acquire(c.ctx, c.args[0], c.options(c.args[1:])...))
}

func (c *lockCall) any() string {
	names := strings.FieldsFunc(c.args[0], func(r rune) bool { return r == ',' })
	return c.granted(c.client.AcquireAny(c.ctx, names, c.options(c.args[1:])...))
}

// granted keeps the lease, and reports when it is lost.
func (c *lockCall) granted(lease *lock.Lease, err error) string {
	if err != nil {
		return err.Error()
	}
	c.leases[c.args[0]] = lease
	c.n.Go(func() {
		const forever = 1000 * time.Hour
		_ = c.n.Runtime().Sleep(lease.Context(), forever)
		if err := context.Cause(lease.Context()); errors.Is(err, lock.ErrLost) {
			c.s.printf("%s %v", c.n, err)
		}
	})
	if c.command == "any" {
		return fmt.Sprintf("%s granted, token %d", lease.Name(), lease.Token())
	}
	return fmt.Sprintf("granted, token %d", lease.Token())
}

func (c *lockCall) do() string {
	err := c.client.Do(c.ctx, c.args[0], func(ctx context.Context, l *lock.Lease) error {
		c.s.printf("%s begins, token %d", c.n, l.Token())
		return c.n.Runtime().Sleep(ctx, duration(c.t, c.args[1]))
	}, c.options(c.args[2:])...)
	return errorText(err, "ok")
}

func (c *lockCall) valid() string {
	l := c.lease()
	return fmt.Sprintf("%t, for %v", l.Valid(), l.Remaining().Round(time.Millisecond))
}

// data sets the data of the lock, or returns it.
func (c *lockCall) data() string {
	l := c.lease()
	if len(c.args) > 1 {
		l.SetData([]byte(strings.Join(c.args[1:], " ")))
	}
	return fmt.Sprintf("%q", l.Data())
}

// attributes sets the attributes of the lock, or returns them.
func (c *lockCall) attributes() string {
	l := c.lease()
	if len(c.args) > 1 {
		attributes := map[string]string{}
		for _, arg := range c.args[1:] {
			name, value, _ := strings.Cut(arg, "=")
			attributes[name] = value
		}
		l.SetAttributes(attributes)
	}
	return fmt.Sprint(l.Attributes())
}

// force inspects the lock and removes its holders.
func (c *lockCall) force() string {
	info, err := c.client.Inspect(c.ctx, c.args[0])
	if err == nil {
		err = c.client.ForceRelease(c.ctx, info)
	}
	return errorText(err, "ok")
}

func (c *lockCall) inspect() string {
	info, err := c.client.Inspect(c.ctx, c.args[0])
	if err == nil && info.Held() {
		return fmt.Sprintf("held by %s, token %d", info.Holders[0].Owner, info.Token)
	}
	return errorText(err, fmt.Sprintf("free, token %d", info.Token))
}

func (c *lockCall) info() string {
	info, err := c.client.Inspect(c.ctx, c.args[0])
	return errorText(err, fmt.Sprintf("%+v", info))
}

// put writes a record directly, as an operator or another program would.
func (c *lockCall) put() string {
	_, err := c.n.Store().Put(c.ctx, c.args[0], []byte(strings.Join(c.args[1:], " ")))
	return errorText(err, "ok")
}
