package nats

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	natsgo "github.com/nats-io/nats.go"
)

// ConnOptions returns the connection settings that a lock depends on: detect a dead
// server quickly, reconnect forever, and never buffer requests while disconnected.
func ConnOptions(pingEvery time.Duration) []natsgo.Option {
	return []natsgo.Option{
		natsgo.MaxReconnects(-1), natsgo.ReconnectWait(20 * time.Millisecond), natsgo.ReconnectBufSize(-1),
		natsgo.ReconnectJitter(natsgo.DefaultReconnectJitter, natsgo.DefaultReconnectJitter), // with TLS it is 1s
		natsgo.Timeout(2 * pingEvery), natsgo.PingInterval(pingEvery), natsgo.MaxPingsOutstanding(2),
		// The default handler prints to stderr. Requests in flight return the error anyway.
		natsgo.ErrorHandler(func(*natsgo.Conn, *natsgo.Subscription, error) {}),
	}
}

// Connect connects to url with the given options and [EnvCredentials].
func Connect(url string, options ...natsgo.Option) (*natsgo.Conn, error) {
	credentials, err := EnvCredentials()
	if err != nil {
		return nil, err
	}
	conn, err := natsgo.Connect(url, slices.Concat(options, credentials, []natsgo.Option{natsgo.Name("lockproof")})...)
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
