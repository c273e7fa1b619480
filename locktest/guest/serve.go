package guest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"runtime"
	"sync"
	"time"

	"github.com/lockproof/lockproof/live"
	"github.com/lockproof/lockproof/sim/wasi/network"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/protocol"
)

// server answers the requests of the harness.
type server struct {
	subject subjects.Subject
	clock   *live.Clock
	env     subjects.Env
	skew    protocol.ClockSkew // of clock

	writing sync.Mutex
	out     io.Writer

	opened chan struct{} // closed when locker is set
	locker subjects.Locker

	mu      sync.Mutex
	calls   map[int64]context.CancelFunc // acquires in progress
	leases  map[int64]*held
	openErr error // of the last attempt to open the lock
}

// serve answers requests until in ends. Its goroutines end with the process.
func serve(subject subjects.Subject, in io.Reader, out io.Writer) error {
	began := time.Now()
	reading, shared := protocol.Monotonic()
	s := &server{
		subject: subject, out: out, opened: make(chan struct{}),
		calls: map[int64]context.CancelFunc{}, leases: map[int64]*held{},
	}
	now := func() time.Duration {
		if shared {
			reading, _ := protocol.Monotonic()
			return reading
		}
		return time.Since(began)
	}
	s.clock = live.NewClock(now, live.ClockConfig{Wall: time.Duration(began.UnixNano()) - reading})
	lines := protocol.NewLineReader(in)
	for {
		line, err := lines.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		r, err := protocol.DecodeRequest(line)
		if err != nil {
			return fmt.Errorf("a line on standard input is not of the subject protocol: %w", err)
		}
		s.handle(r)
	}
}

// say writes an answer with one call.
func (s *server) say(a protocol.Response) {
	line, err := protocol.Encode(a)
	if err != nil {
		a = protocol.Response{Type: protocol.Error, ID: a.ID, Message: err.Error()}
		line, _ = protocol.Encode(a)
	}
	s.writing.Lock()
	_, err = s.out.Write(line)
	s.writing.Unlock()
	if err != nil {
		os.Exit(0) // the harness is gone
	}
}

// handle answers a request, at once or from a goroutine that ends with the answer.
func (s *server) handle(r protocol.Request) {
	switch r.Type {
	case protocol.Describe:
		s.say(s.describe(r))
	case protocol.Init:
		s.say(s.init(r))
	case protocol.Clock:
		s.setClock(r.Clock)
		s.say(protocol.Response{Type: protocol.OK, ID: r.ID})
	case protocol.Check:
		s.say(s.check(r))
	case protocol.Cancel:
		s.mu.Lock()
		cancel := s.calls[r.ID]
		s.mu.Unlock()
		if cancel != nil {
			cancel()
		}
	case protocol.Acquire:
		ctx, cancel := context.WithCancel(context.Background())
		s.mu.Lock()
		s.calls[r.ID] = cancel
		s.mu.Unlock()
		go s.acquire(ctx, r)
	case protocol.Renew:
		go func() { s.say(s.renew(r)) }()
	case protocol.Release:
		go func() { s.say(s.release(r)) }()
	case protocol.Close:
		go func() { s.say(s.close(r)) }()
	default:
		s.say(protocol.Response{Type: protocol.Error, ID: r.ID, Message: fmt.Sprintf("unknown request %q", r.Type), Definite: true})
	}
}

func (s *server) describe(r protocol.Request) protocol.Response {
	if r.Settings == nil {
		return protocol.Response{Type: protocol.Error, ID: r.ID, Message: "there are no settings"}
	}
	promises, err := s.subject.PromisesFor(settings(*r.Settings)).MarshalJSON()
	if err != nil {
		return protocol.Response{Type: protocol.Error, ID: r.ID, Message: err.Error()}
	}
	can := []protocol.Capability{protocol.CanRenew, protocol.CanClose}
	if s.subject.SharedMode {
		can = append(can, protocol.CanShare)
	}
	if !s.subject.RealServer {
		can = append(can, protocol.CanSetClock)
	}
	if s.subject.BucketTTL {
		can = append(can, protocol.NeedsExpiry)
	}
	return protocol.Response{
		Type: protocol.OK, ID: r.ID, Protocol: protocol.Version, Name: s.subject.Name, Promises: promises, Can: can,
	}
}

func settings(s protocol.Settings) subjects.Settings {
	return subjects.Settings{
		TTL: time.Duration(s.TTL), RenewEvery: time.Duration(s.RenewEvery), PollEvery: time.Duration(s.PollEvery),
		RequestTimeout: time.Duration(s.RequestTimeout), MaxClockDriftPPM: s.MaxClockDriftPPM,
	}
}

// init opens the lock in the background.
func (s *server) init(r protocol.Request) protocol.Response {
	a := protocol.Response{Type: protocol.OK, ID: r.ID, Protocol: protocol.Version}
	if r.Settings == nil || s.env.Runtime != nil {
		return protocol.Response{Type: protocol.Error, ID: r.ID, Message: "init comes once, with settings"}
	}
	s.env = subjects.Env{
		Client: r.Client, Owner: r.Owner, Runtime: live.NewRuntime(s.clock), Monotonic: s.clock.Monotonic, Wall: s.clock.Wall,
		Settings: settings(*r.Settings), Observe: observer{s}, Fail: fail,
	}
	if r.Server != nil {
		config, err := tlsConfig(r.Server.TLS)
		if err != nil {
			return protocol.Response{Type: protocol.Error, ID: r.ID, Message: err.Error()}
		}
		s.env.Server = subjects.Server{
			Address: r.Server.Address, Namespace: r.Server.Namespace, Lifetime: context.Background(), Dial: dialer(r.Server.Address),
			Credentials: subjects.Credentials{User: r.Server.User, Password: r.Server.Password, Token: r.Server.Token, TLS: config, PEM: r.Server.TLS},
		}
	}
	go s.open()
	return a
}

// dialer returns a function that always connects to one address.
func dialer(to string) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, _, _ string) (net.Conn, error) {
		return network.Dial(ctx, "tcp", to)
	}
}

// fail ends the program, because the lock cannot be tested.
func fail(err error) {
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}

// Opening a lock is tried again after openAgain, and given up after openFor or some leases: a
// server is not cut off for so long. In the simulator it can be, for a whole run.
const (
	openAgain  = 100 * time.Millisecond
	openFor    = 15 * time.Second
	openForSim = time.Hour
)

func (s *server) open() {
	patience := max(openFor, 15*s.env.Settings.TTL)
	if runtime.GOOS == "wasip1" {
		patience = openForSim
	}
	for began := time.Now(); ; {
		locker, err := s.subject.New(s.env)
		if err == nil {
			s.locker = locker
			close(s.opened)
			return
		}
		s.mu.Lock()
		s.openErr = err
		s.mu.Unlock()
		if time.Since(began) > patience {
			fail(fmt.Errorf("the lock could not be opened: %w", err))
		}
		time.Sleep(openAgain)
	}
}

// notOpened says why an acquire did not reach the lock.
func (s *server) notOpened() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.openErr == nil {
		return "cancelled before the lock was opened"
	}
	return "the lock could not be opened: " + s.openErr.Error()
}

// setClock changes the clock of Env.Runtime and the wall clock.
func (s *server) setClock(to *protocol.ClockSkew) {
	if to == nil {
		return
	}
	s.clock.SetRate(to.RatePPM)
	s.clock.AddOffset(time.Duration(to.Wall - s.skew.Wall))
	s.skew = *to
}
