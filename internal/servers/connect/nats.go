package connect

import (
	"context"
	"errors"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/backends/nats"
	"github.com/lockproof/lockproof/lock"
)

// NATSVariable is the environment variable that holds comma-separated NATS URLs.
const NATSVariable = "NATS_URL"

var natsBackend = Backend{
	Name: "nats", Server: "URLs separated by commas, with user and password if needed", Variable: NATSVariable,
	Namespace: `a key-value bucket; default "` + defaultNamespace + `"`, Open: openNATS,
}

func openNATS(ctx context.Context, o Options) (lock.Store, func(), error) {
	e := o.endpoint(NATSVariable)
	if e.Server == "" {
		return nil, nil, errNoServer("NATS", NATSVariable)
	}
	// The client library takes no context for connecting, and its Close blocks while it waits for
	// the greeting of a server that hangs. Closing the socket interrupts both.
	dialer := newTrackingDialer(e.dialer())
	stop := context.AfterFunc(ctx, dialer.closeAll)
	options := append(nats.ConnOptions(o.pingEvery()), natsgo.Timeout(e.connectTimeout()), natsgo.SetCustomDialer(dialer))
	conn, err := nats.Connect(e.Server, options...)
	var store *nats.Store
	if err == nil {
		store, err = openBucket(ctx, conn, o)
	}
	closeStore := func() {
		dialer.closeAll()
		conn.Close()
		if store != nil {
			store.Close()
		}
	}
	if !stop() {
		err = errors.Join(lock.CauseOf(ctx), err)
	}
	if err != nil {
		closeStore()
		return nil, nil, err
	}
	return store, closeStore, nil
}

func openBucket(ctx context.Context, conn *natsgo.Conn, o Options) (*nats.Store, error) {
	js, err := jetstream.New(conn)
	if err != nil {
		return nil, err
	}
	return openOrCreate(o, func() (*nats.Store, error) {
		return nats.Open(ctx, js, nats.Config{Bucket: o.namespace(), AllowUnsafe: o.AllowUnsafe, Logger: o.Logger})
	}, func() error {
		return nats.CreateBucket(ctx, js, nats.BucketConfig{Bucket: o.namespace()})
	})
}
