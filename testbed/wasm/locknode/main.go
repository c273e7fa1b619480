//go:build wasip1

// Command locknode is the reference lock on a NATS key-value bucket, including backends/nats
// and nats.go, as a WebAssembly subject.
package main

import (
	"context"
	"log/slog"
	"net"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/backends/nats"
	"github.com/lockproof/lockproof/locktest/guest"
	"github.com/lockproof/lockproof/testbed/wasm/locknode/node"
)

func main() { node.Run(dial) }

type dialer struct{ env guest.Env }

// Dial implements nats.CustomDialer.
func (d dialer) Dial(network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), d.env.Settings.TTL/2)
	defer cancel()
	return d.env.Server.Dial(ctx, network, address)
}

func dial(env guest.Env) (*nats.Store, error) {
	ttl := env.Settings.TTL
	conn, err := natsgo.Connect("nats://"+env.Server.Address, append(nats.ConnOptions(ttl/2),
		natsgo.SetCustomDialer(dialer{env}), natsgo.Name(env.Owner), natsgo.IgnoreDiscoveredServers())...)
	if err != nil {
		return nil, err
	}
	js, err := jetstream.New(conn)
	if err == nil {
		ctx, cancel := context.WithTimeout(context.Background(), ttl)
		defer cancel()
		var store *nats.Store
		if store, err = nats.Open(ctx, js, nats.Config{Bucket: env.Server.Namespace, Logger: slog.New(slog.DiscardHandler)}); err == nil {
			return store, nil
		}
	}
	conn.Close()
	return nil, err
}
