package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/pflag"

	userstores "github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/internal/child"
	"github.com/lockproof/lockproof/internal/resultfile"
	"github.com/lockproof/lockproof/internal/statefile"
	"github.com/lockproof/lockproof/testbed/servers"
)

// sweepServerFlags say which server a sweep is on.
type sweepServerFlags struct{ server, dir string }

func (f *sweepServerFlags) register(fl *pflag.FlagSet) {
	fl.StringVar(&f.server, "server", "", "URLs of a NATS server with JetStream, separated by commas (default NATS_URL, or one of its own)")
	fl.StringVar(&f.dir, "dir", filepath.Join(".lockproof", "sweeps"), "folder of its own server")
}

// sweepConnection returns the settings of a connection that outlives a restart of the server. After some five
// minutes it gives up, so that no worker is left over when the server has gone for good.
func sweepConnection() []nats.Option {
	return append(userstores.NATSOptions(5*time.Second), nats.ReconnectWait(250*time.Millisecond), nats.MaxReconnects(1200))
}

// sweepServer is a connection to the server of a sweep.
type sweepServer struct {
	conn *nats.Conn
	url  string        // of a server that the user named
	dir  string        // of an embedded server
	own  *servers.NATS // nil: it is not of this process
	// borrowed: another locksim runs it, for as long as its own sweep takes.
	borrowed bool
	// flags are how another locksim in this folder finds the server.
	flags string
}

func (s *sweepServer) close() {
	s.conn.Close()
	if s.own != nil {
		_ = s.own.Stop() // the folder is kept, so nothing can fail
	}
}

// sweepUse is what a command wants of the server in a folder.
type sweepUse int

const (
	joinServer   sweepUse = iota // only if it runs
	openServer                   // start it if it has been there before
	createServer                 // start it in any case
)

// connect connects to the server that was named, or to that of the folder.
func (f *sweepServerFlags) connect(ctx context.Context, use sweepUse) (*sweepServer, error) {
	if url := f.server; url != "" || servers.NATSURL() != "" {
		if url == "" {
			url = servers.NATSURL()
		}
		conn, err := userstores.ConnectNATS(url, sweepConnection()...)
		return &sweepServer{conn: conn, url: url}, err
	}
	return f.own(ctx, use)
}

// own connects to the server of the folder. Its port is in a file: it stays the same, so that workers find
// the server again, and no second one can start in the same folder.
func (f *sweepServerFlags) own(ctx context.Context, use sweepUse) (*sweepServer, error) {
	s := &sweepServer{dir: f.dir}
	if f.dir != filepath.Join(".lockproof", "sweeps") {
		s.flags = " --dir " + f.dir
	}
	path := filepath.Join(f.dir, portFile)
	if _, err := os.Stat(path); err != nil && use != createServer {
		return nil, errors.New("no NATS server is named, and none runs here; set NATS_URL, or give --server")
	}
	if err := checkServerDir(f.dir); err != nil {
		return nil, err
	}
	err := statefile.Update(path, func(old []byte) ([]byte, error) {
		port := 0
		if old != nil {
			var err error
			if port, err = strconv.Atoi(strings.TrimSpace(string(old))); err != nil {
				return nil, fmt.Errorf("%s does not have the port of a server; remove it", path)
			}
			if s.conn, err = connectEmbedded("nats://127.0.0.1:"+strconv.Itoa(port), f.dir); err == nil {
				s.borrowed = true
				return old, nil
			}
		}
		if use == joinServer {
			return nil, fmt.Errorf("no NATS server is named, and that of %s does not run; set NATS_URL, or give --server", f.dir)
		}
		// The old token may be known to others: the folder may be a copy, or another user may
		// have listened on the port. So the new one is written only once the port is ours.
		token := rand.Text()
		var err error
		if s.own, err = servers.StartNATS(ctx, servers.NATSConfig{Port: port, StoreDir: f.dir, Token: token}); err != nil {
			return nil, err
		}
		if err := statefile.Replace(filepath.Join(f.dir, tokenFile), []byte(token), 0o600); err != nil {
			return nil, err
		}
		url := s.own.URL()
		return []byte(url[strings.LastIndexByte(url, ':')+1:] + "\n"), nil
	})
	if err == nil && s.conn == nil {
		s.conn, err = connectEmbedded(s.own.URL(), f.dir)
	}
	if err != nil && s.own != nil {
		err = errors.Join(err, s.own.Stop())
	}
	return s, err
}

// The entries in the folder of an embedded server.
const (
	portFile  = "port"
	tokenFile = "token"
	dataDir   = "jetstream" // named by the server
)

// checkServerDir refuses links and pipes in the folder of an embedded server, which may be a
// copy. The server would write through a link, and a client would send any file as its token.
func checkServerDir(dir string) error {
	check := func(path string, entry fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist): // not yet, or a running server removed it
			return nil
		case err == nil && !entry.IsDir() && !entry.Type().IsRegular():
			return fmt.Errorf("%s is %w; remove it", path, resultfile.ErrNotRegular)
		}
		return err
	}
	return errors.Join(filepath.WalkDir(filepath.Join(dir, tokenFile), check), filepath.WalkDir(filepath.Join(dir, dataDir), check))
}

// connectEmbedded connects to the server of a folder. It reads the token again for each
// reconnect, because a restarted server has a new one.
func connectEmbedded(url, dir string) (*nats.Conn, error) {
	const maxToken = 1 << 10
	token := func() string {
		b, _ := resultfile.ReadFile(filepath.Join(dir, tokenFile), maxToken) // the server refuses ""
		return string(b)
	}
	return nats.Connect(url, append(sweepConnection(), nats.TokenHandler(token), nats.IgnoreAuthErrorAbort())...)
}

// untilEOF waits until r ends, and then cancels.
func untilEOF(r io.Reader, cancel context.CancelFunc) {
	_, _ = io.Copy(io.Discard, r)
	cancel()
}

// sweepWorkers are the workers of locksim sweep start --local.
type sweepWorkers struct {
	ctx     context.Context // the life of the workers
	args    []string
	url     string
	stderr  io.Writer
	fail    context.CancelCauseFunc
	running sync.WaitGroup
}

// startSweepWorkers starts processes that work on a sweep until ctx ends. One that is killed is replaced;
// one that ends with an error is the end of the sweep here, with fail.
func startSweepWorkers(ctx context.Context, n, parallel int, server *sweepServer, sweep string, stderr io.Writer, fail context.CancelCauseFunc) (*sweepWorkers, error) {
	w := &sweepWorkers{ctx: ctx, args: []string{"sweep", "worker", "--child", "--name", sweep, "--workers", strconv.Itoa(parallel)}, url: server.url, stderr: stderr, fail: fail}
	if server.dir != "" {
		w.args = append(w.args, "--dir", server.dir)
	}
	for range n {
		if err := w.start(); err != nil {
			fail(err)
			w.wait()
			return nil, err
		}
	}
	return w, nil
}

func (w *sweepWorkers) start() error {
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("--local: %w", err)
	}
	cmd := exec.Command(self, w.args...)
	cmd.Env = append(os.Environ(), "NATS_URL="+w.url) // it may have a password, which everybody sees in arguments
	cmd.Stderr = w.stderr
	input, err := cmd.StdinPipe()
	if err != nil {
		return fmt.Errorf("--local: %w", err)
	}
	release := context.AfterFunc(w.ctx, func() { _ = input.Close() })
	w.running.Add(1)
	err = child.Start(cmd, func(err error) {
		defer w.running.Done()
		release()
		var exit *exec.ExitError
		switch {
		case err == nil || w.ctx.Err() != nil:
		case errors.As(err, &exit) && !exit.Exited():
			err = w.start()
			if err != nil {
				w.fail(err)
			}
		default:
			w.fail(fmt.Errorf("a worker ended: %w", err)) // it has said why
		}
	})
	if err != nil {
		release()
		w.running.Done()
		return fmt.Errorf("--local: %w", err)
	}
	return nil
}

func (w *sweepWorkers) wait() { w.running.Wait() }
