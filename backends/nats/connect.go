package nats

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	natsgo "github.com/nats-io/nats.go"
)

// defaultPingEvery lets a client leave a dead server, and a cluster then elect a leader, before
// a lease with the default TTL ends.
const defaultPingEvery = 1500 * time.Millisecond

// ConnOptions returns the connection settings that a lock depends on: detect a dead
// server quickly, reconnect forever, and never buffer requests while disconnected.
// They also keep the client library from printing errors to stderr.
func ConnOptions(pingEvery time.Duration) []natsgo.Option {
	return append(reconnectOptions(pingEvery), natsgo.ErrorHandler(func(*natsgo.Conn, *natsgo.Subscription, error) {}))
}

func reconnectOptions(pingEvery time.Duration) []natsgo.Option {
	return []natsgo.Option{
		natsgo.MaxReconnects(-1), natsgo.ReconnectWait(20 * time.Millisecond), natsgo.ReconnectBufSize(-1),
		natsgo.ReconnectJitter(natsgo.DefaultReconnectJitter, natsgo.DefaultReconnectJitter), // with TLS it is 1s
		natsgo.Timeout(2 * pingEvery), natsgo.PingInterval(pingEvery), natsgo.MaxPingsOutstanding(2),
	}
}

// Connect connects to url with the given options and [EnvCredentials]. Unless the options say
// otherwise, it leaves a dead server within seconds, reconnects forever and buffers nothing. With the
// client library's own defaults, a connection stays with a dead server for minutes, and closes for
// good after an outage of two.
func Connect(url string, options ...natsgo.Option) (*natsgo.Conn, error) {
	credentials, err := EnvCredentials()
	if err != nil {
		return nil, err
	}
	conn, err := natsgo.Connect(url, slices.Concat(reconnectOptions(defaultPingEvery), options, credentials, []natsgo.Option{natsgo.Name("lockproof")})...)
	if errors.Is(err, natsgo.ErrAuthorization) {
		err = fmt.Errorf("%w; put user and password in the URL or in NATS_USER and NATS_PASSWORD, or set NATS_CREDS to a file", err)
	}
	if err != nil {
		return nil, fmt.Errorf("nats: %w", err) // omit the URL, which may contain a password
	}
	return conn, nil
}

// EnvCredentials returns options for the environment variables that the nats CLI reads:
// NATS_USER, NATS_PASSWORD, NATS_CREDS, NATS_NKEY, NATS_CA, NATS_CERT and NATS_KEY.
func EnvCredentials() ([]natsgo.Option, error) {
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
