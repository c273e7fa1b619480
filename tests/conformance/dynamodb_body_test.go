//go:build sdk

package conformance_test

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/lockproof/lockproof/backends/dynamodb"
)

// late forces an ordering that occurs occasionally on a loaded host: the response
// arrives, and the SDK finishes with the request, before the goroutine that wrote
// the request sees that the write is complete.
type late struct {
	ctx      context.Context
	finished chan struct{} // the SDK closed the request's body
	resumed  chan struct{} // the writing goroutine has resumed
	dropped  chan struct{} // the connection was closed
	finish   sync.Once
	resume   sync.Once
	drop     sync.Once
}

// lateConn is a connection with that ordering.
type lateConn struct {
	net.Conn
	*late
}

func (c lateConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if bytes.HasPrefix(p, []byte("{")) { // the body, which is written separately
		select {
		case <-c.finished:
		case <-c.ctx.Done():
		}
		c.resume.Do(func() { close(c.resumed) })
	}
	return n, err
}

// Read holds back the rest of the response until the writing goroutine has had time
// to close the connection.
func (c lateConn) Read(p []byte) (int, error) {
	select {
	case <-c.finished:
		select {
		case <-c.resumed:
		case <-c.ctx.Done():
		}
		select {
		case <-c.dropped:
		case <-time.After(200 * time.Millisecond):
		}
	default:
	}
	return c.Conn.Read(p)
}

func (c lateConn) Close() error {
	c.drop.Do(func() { close(c.dropped) })
	return c.Conn.Close()
}

// Do sends a request on a new connection.
func (l *late) Do(r *http.Request) (*http.Response, error) {
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := (&net.Dialer{}).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return lateConn{conn, l}, nil
	}}
	body := watched{r.Body, l}
	if to, ok := r.Body.(io.WriterTo); ok {
		r.Body = watchedTo{body, to}
	} else {
		r.Body = body
	}
	return transport.RoundTrip(r)
}

// watched is a request body that signals when it is closed. watchedTo also
// implements io.WriterTo, like the original.
type (
	watched struct {
		io.ReadCloser
		*late
	}
	watchedTo struct {
		watched
		io.WriterTo
	}
)

func (w watched) Close() error {
	err := w.ReadCloser.Close()
	w.finish.Do(func() { close(w.finished) })
	return err
}

// The SDK closes a request body as soon as a response arrives. The goroutine that
// is still writing the body then gets an error and closes the connection while the
// response is being read.
func TestDynamoDBResponseBeforeRequestWriteCompletes(t *testing.T) {
	needLocalDynamoDB(t)
	store, client, table := freshDynamoDB(t)
	value := bytes.Repeat([]byte{0xff, 0, 1, 2}, 16<<10) // too large for one read
	if _, err := store.CompareAndSwap(t.Context(), "k", "", value); err != nil {
		t.Fatal(err)
	}
	delayed := func(o *sdk.Options) {
		o.HTTPClient = &late{
			ctx: t.Context(), finished: make(chan struct{}), resumed: make(chan struct{}), dropped: make(chan struct{}),
		}
	}
	proxied := openDynamoDB(t, sdk.New(client.Options(), delayed), dynamodb.Config{Table: table, Unchecked: true})
	record, err := proxied.Get(t.Context(), "k")
	if err != nil || !bytes.Equal(record.Value, value) {
		t.Fatalf("%d bytes, %v", len(record.Value), err)
	}
	// A driver of docstore uses the client directly.
	if _, err := sdk.New(client.Options(), delayed, dynamodb.SendOnce).Scan(t.Context(), &sdk.ScanInput{TableName: &table}); err != nil {
		t.Error(err)
	}
}
