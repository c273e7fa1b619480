package locksim

import (
	"cmp"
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
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	natsstore "github.com/lockproof/lockproof/backends/nats"
	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/live/child"
	"github.com/lockproof/lockproof/internal/safefile"
	"github.com/lockproof/lockproof/internal/servers/local"
)

// defaultSweepDir has a slash on every system, so that help is the same on all.
const defaultSweepDir = ".lockproof/sweeps"

// sweepServerFlags select the server of a sweep.
type sweepServerFlags struct{ url, dir string }

// addTo adds the flags to cmd, and makes it call choose before it runs.
func (f *sweepServerFlags) addTo(cmd *cobra.Command) {
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		return f.choose(cmd.Context(), cmd.Flags().Changed("child"))
	}
	fl := cmd.Flags()
	fl.StringVar(&f.url, "server", "", "comma-separated URLs of a NATS server with JetStream (default "+local.NATSVariable+", or an embedded server)")
	fl.StringVar(&f.dir, "dir", defaultSweepDir, "data directory of the embedded server")
}

// files returns the files of the embedded server that no result may overwrite.
func (f *sweepServerFlags) files() []string {
	return []string{filepath.Join(f.dir, portFile), filepath.Join(f.dir, tokenFile)}
}

// sweepConnectOptions returns options for a connection that survives a server restart. It
// gives up after about five minutes, so that workers exit if the server is gone for good.
func sweepConnectOptions() []nats.Option {
	return append(natsstore.ConnOptions(5*time.Second), nats.ReconnectWait(250*time.Millisecond), nats.MaxReconnects(1200))
}

// sweepServer is a connection to the server of a sweep.
type sweepServer struct {
	conn     *nats.Conn
	url      string      // set for an external server
	dir      string      // set for an embedded server
	embedded *local.NATS // nil unless this process runs the server
	// borrowed reports that another locksim runs the embedded server, until its own sweep ends.
	borrowed bool
	// flags are the arguments with which a worker finds the server.
	flags string
}

func (s *sweepServer) close() {
	s.conn.Close()
	if s.embedded != nil {
		_ = s.embedded.Stop() // the data directory is kept, so nothing can fail
	}
}

// serverMode says when a command may start the embedded server.
type serverMode int

const (
	joinServer   serverMode = iota // never
	openServer                     // if its data directory exists
	createServer                   // always
)

// choose settles which server has the queue, and names it if it is the user's.
// From then on, probes get servers of their own: workers that shared one would take each other's locks.
func (f *sweepServerFlags) choose(ctx context.Context, quiet bool) error {
	if f.url = cmp.Or(f.url, local.NATSURL()); f.url != "" && !quiet {
		cli.StatusOf(ctx).PrintOnce(backend.ServerNotice(f.url))
	}
	return lookup.UseOwnServers()
}

// connect connects to the external server if choose has found one, and otherwise to the embedded one.
func (f *sweepServerFlags) connect(ctx context.Context, mode serverMode) (*sweepServer, error) {
	if f.url != "" {
		conn, err := natsstore.Connect(f.url, sweepConnectOptions()...)
		return &sweepServer{conn: conn, url: f.url}, err
	}
	return f.connectLocal(ctx, mode)
}

// connectLocal connects to the embedded server, starting it if mode allows. The port is
// stored in a file, so that workers find the server after a restart and no second server
// can start in the same directory.
func (f *sweepServerFlags) connectLocal(ctx context.Context, mode serverMode) (*sweepServer, error) {
	s := &sweepServer{dir: f.dir}
	if f.dir != defaultSweepDir {
		s.flags = " --dir " + f.dir
	}
	path := filepath.Join(f.dir, portFile)
	if _, err := os.Stat(path); err != nil && mode != createServer {
		return nil, errors.New("no NATS server; set " + local.NATSVariable + " or --server")
	}
	if err := checkServerDir(f.dir); err != nil {
		return nil, err
	}
	err := safefile.Update(path, func(old []byte) ([]byte, error) {
		port := 0
		if old != nil {
			var err error
			if port, err = strconv.Atoi(strings.TrimSpace(string(old))); err != nil {
				return nil, fmt.Errorf("%s does not contain a port number; remove it", path)
			}
			if s.conn, err = dialEmbedded("nats://127.0.0.1:"+strconv.Itoa(port), f.dir); err == nil {
				s.borrowed = true
				return old, nil
			}
		}
		if mode == joinServer {
			return nil, fmt.Errorf("no NATS server: the embedded one in %s is not running; set %s or --server", f.dir, local.NATSVariable)
		}
		// The old token may be compromised: the directory may be a copy, or another user
		// may have listened on the port. Write the new one only after binding the port.
		token := rand.Text()
		var err error
		if s.embedded, err = local.StartNATS(ctx, local.NATSConfig{Port: port, StoreDir: f.dir, Token: token}); err != nil {
			return nil, err
		}
		if err := safefile.Replace(filepath.Join(f.dir, tokenFile), []byte(token), 0o600); err != nil {
			return nil, err
		}
		url := s.embedded.URL()
		return []byte(url[strings.LastIndexByte(url, ':')+1:] + "\n"), nil
	})
	if err == nil && s.conn == nil {
		s.conn, err = dialEmbedded(s.embedded.URL(), f.dir)
	}
	if err != nil && s.embedded != nil {
		err = errors.Join(err, s.embedded.Stop())
	}
	return s, err
}

// The entries in the data directory of an embedded server.
const (
	portFile  = "port"
	tokenFile = "token"
	dataDir   = "jetstream" // named by the server
)

// checkServerDir rejects symlinks and pipes in the data directory, which may be an
// untrusted copy. The server would write through a link, and a client would send any file
// as its token.
func checkServerDir(dir string) error {
	check := func(path string, entry fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist): // not created yet, or removed by a running server
			return nil
		case err == nil && !entry.IsDir() && !entry.Type().IsRegular():
			return fmt.Errorf("%s is %w; remove it", path, safefile.ErrNotRegular)
		}
		return err
	}
	return errors.Join(filepath.WalkDir(filepath.Join(dir, tokenFile), check), filepath.WalkDir(filepath.Join(dir, dataDir), check))
}

// dialEmbedded connects to an embedded server. It rereads the token on each reconnect,
// because a restarted server has a new one.
func dialEmbedded(url, dir string) (*nats.Conn, error) {
	const maxToken = 1 << 10
	token := func() string {
		b, _ := safefile.ReadFile(filepath.Join(dir, tokenFile), maxToken) // the server rejects an empty token
		return string(b)
	}
	return nats.Connect(url, append(sweepConnectOptions(), nats.TokenHandler(token), nats.IgnoreAuthErrorAbort())...)
}

// workerGrace is how long a worker may take to stop its servers, before it is killed.
const workerGrace = 30 * time.Second

// runWorker runs a worker process of --local until it exits or ctx is done. One that is killed is replaced.
func (s *sweepServer) runWorker(ctx context.Context, args []string, stderr io.Writer) error {
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("--local: %w", err)
	}
	if s.dir != "" {
		args = append([]string{"--dir", s.dir}, args...)
	}
	for {
		cmd := exec.CommandContext(ctx, self, append([]string{"sweep", "worker", "--child"}, args...)...)
		cmd.Env = append(os.Environ(), local.NATSVariable+"="+s.url) // not an argument: ps would show its password
		cmd.Stderr = stderr
		input, err := cmd.StdinPipe()
		if err != nil {
			return fmt.Errorf("--local: %w", err)
		}
		cmd.Cancel, cmd.WaitDelay = input.Close, workerGrace
		exited := make(chan error, 1)
		if err := child.Start(cmd, func(err error) { exited <- err }); err != nil {
			return fmt.Errorf("--local: %w", err)
		}
		if err = <-exited; err == nil || ctx.Err() != nil {
			return nil
		}
		if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.Exited() || cli.Crashed(exit.ProcessState) {
			return fmt.Errorf("a worker exited: %w", err) // it has printed the reason
		}
	}
}
