package connect

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/backends/nats"
	"github.com/lockproof/lockproof/lock"
)

var natsKind = Kind{
	Name: "nats", Server: "URLs separated by commas, with user and password if needed", Variable: "NATS_URL",
	Container: `a key-value bucket; default "` + defaultContainer + `"`, Open: openNATS,
}

// NATSOptions are the settings of a connection that a lock depends on: it notices soon
// that the server is gone, never gives up, and keeps no request back to send it late.
func NATSOptions(pingEvery time.Duration) []natsgo.Option {
	return []natsgo.Option{
		natsgo.MaxReconnects(-1), natsgo.ReconnectWait(20 * time.Millisecond), natsgo.ReconnectBufSize(-1),
		natsgo.Timeout(2 * pingEvery), natsgo.PingInterval(pingEvery), natsgo.MaxPingsOutstanding(2),
		// What was under way reports that the connection broke; the default prints it too.
		natsgo.ErrorHandler(func(*natsgo.Conn, *natsgo.Subscription, error) {}),
	}
}

func openNATS(ctx context.Context, o Options) (lock.Store, func(), error) {
	o = o.complete("NATS_URL")
	if o.Server == "" {
		return nil, nil, errors.New("no NATS server is named; set NATS_URL, or give --server")
	}
	conn, err := ConnectNATS(o.Server, NATSOptions(o.PingEvery)...)
	if err != nil {
		return nil, nil, err
	}
	js, err := jetstream.New(conn)
	if err != nil {
		conn.Close()
		return nil, nil, err
	}
	store, err := openOrCreate(o, func() (*nats.Store, error) {
		return nats.Open(ctx, js, nats.Config{Bucket: o.Container})
	}, func() error {
		return nats.CreateBucket(ctx, js, nats.BucketConfig{Bucket: o.Container})
	})
	if err != nil {
		conn.Close()
		return nil, nil, err
	}
	return store, func() {
		conn.Close()
		store.Close()
	}, nil
}

// ConnectNATS connects to a server with the credentials that the environment names.
func ConnectNATS(server string, options ...natsgo.Option) (*natsgo.Conn, error) {
	credentials, err := NATSCredentials()
	if err != nil {
		return nil, err
	}
	conn, err := natsgo.Connect(server, slices.Concat(options, credentials, []natsgo.Option{natsgo.Name("lockproof")})...)
	if errors.Is(err, natsgo.ErrAuthorization) {
		err = fmt.Errorf("%w; user and password are part of the address or of NATS_USER and NATS_PASSWORD, and NATS_CREDS names a file", err)
	}
	if err != nil {
		return nil, fmt.Errorf("nats: %w", err) // without the URL, which may have a password
	}
	return conn, nil
}

// NATSCredentials reads the variables that the command nats reads.
func NATSCredentials() ([]natsgo.Option, error) {
	var options []natsgo.Option
	if user := os.Getenv("NATS_USER"); user != "" {
		if password := os.Getenv("NATS_PASSWORD"); password != "" {
			options = append(options, natsgo.UserInfo(user, password))
		} else {
			options = append(options, natsgo.Token(user))
		}
	}
	if file := os.Getenv("NATS_CREDS"); file != "" {
		options = append(options, natsgo.UserCredentials(file))
	}
	if file := os.Getenv("NATS_NKEY"); file != "" {
		key, err := natsgo.NkeyOptionFromSeed(file)
		if err != nil {
			return nil, fmt.Errorf("NATS_NKEY: %w", err)
		}
		options = append(options, key)
	}
	if file := os.Getenv("NATS_CA"); file != "" {
		options = append(options, natsgo.RootCAs(file))
	}
	if file := os.Getenv("NATS_CERT"); file != "" {
		options = append(options, natsgo.ClientCert(file, os.Getenv("NATS_KEY")))
	}
	return options, nil
}
