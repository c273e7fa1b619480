package connect

import (
	"context"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/backends/nats"
	"github.com/lockproof/lockproof/lock"
)

// NATSVariable is the environment variable that holds comma-separated NATS URLs.
const NATSVariable = "NATS_URL"

var natsKind = Kind{
	Name: "nats", Server: "URLs separated by commas, with user and password if needed", Variable: NATSVariable,
	Namespace: `a key-value bucket; default "` + defaultNamespace + `"`, Open: openNATS,
}

func openNATS(ctx context.Context, o Options) (lock.Store, func(), error) {
	e := o.endpoint(NATSVariable)
	if e.Server == "" {
		return nil, nil, errNoServer("NATS", NATSVariable)
	}
	options := append(nats.ConnOptions(o.pingEvery()), natsgo.Timeout(e.connectTimeout()), natsgo.SetCustomDialer(e.dialer()))
	conn, err := nats.Connect(e.Server, options...)
	if err != nil {
		return nil, nil, err
	}
	js, err := jetstream.New(conn)
	if err != nil {
		conn.Close()
		return nil, nil, err
	}
	store, err := openOrCreate(o, func() (*nats.Store, error) {
		return nats.Open(ctx, js, nats.Config{Bucket: o.namespace(), Logger: o.Logger})
	}, func() error {
		return nats.CreateBucket(ctx, js, nats.BucketConfig{Bucket: o.namespace()})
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
