//go:build !lite

package servers

import (
	"context"
	"errors"
	"net"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/lockproof/lockproof/internal/tempdir"
)

// RestartableDynamoDB is a DynamoDB whose process can be killed and started again with its tables, if it is a child
// process.
type RestartableDynamoDB struct {
	tables *tempdir.Dir // nil if they are the server's own business
	server atomic.Pointer[DynamoDB]
}

// StartRestartableDynamoDB is StartDynamoDB for a server that is to be stopped and started. A DynamoDB Local keeps
// its tables in files then, in memory where the system has such a place: on a disk each write takes 20 ms.
func StartRestartableDynamoDB(ctx context.Context) (*RestartableDynamoDB, error) {
	k, config := &RestartableDynamoDB{}, DynamoDBConfig{}
	if CanRestartDynamoDB(ctx) {
		var err error
		if k.tables, err = tempdir.In("/dev/shm", "tables"); err != nil {
			k.tables, err = tempdir.New("tables")
		}
		if err != nil {
			return nil, err
		}
		config.Dir = k.tables.Path()
	}
	server, err := StartDynamoDB(ctx, config)
	if err != nil {
		return nil, errors.Join(err, k.remove())
	}
	k.server.Store(server)
	return k, nil
}

// CanRestartDynamoDB predicts Restarts of the server that StartRestartableDynamoDB would return.
func CanRestartDynamoDB(ctx context.Context) bool {
	_, noDocker := dynamoDBImage.source(ctx)
	return DynamoDBEndpoint() == "" && noDocker != nil
}

// Server is the server of now. Its endpoint remains the same.
func (k *RestartableDynamoDB) Server() *DynamoDB { return k.server.Load() }

// CanRestart reports whether Shutdown and Start may be called.
func (k *RestartableDynamoDB) CanRestart() bool { return k.tables != nil }

// Shutdown kills the process.
func (k *RestartableDynamoDB) Shutdown() error { return k.Server().Stop() }

// Start starts another process on the same port and tables, after Shutdown.
func (k *RestartableDynamoDB) Start(ctx context.Context) error {
	_, port, err := net.SplitHostPort(strings.TrimPrefix(k.Server().Endpoint(), "http://"))
	if err != nil {
		return err
	}
	config := DynamoDBConfig{Dir: k.tables.Path()}
	if config.Port, err = strconv.Atoi(port); err != nil {
		return err
	}
	server, err := StartDynamoDB(ctx, config)
	if err == nil {
		k.server.Store(server)
	}
	return err
}

// Stop ends the server for good, with its tables, and leaves the user's own alone.
func (k *RestartableDynamoDB) Stop() error { return errors.Join(k.Server().Stop(), k.remove()) }

func (k *RestartableDynamoDB) remove() error {
	if k.tables == nil {
		return nil
	}
	return k.tables.Remove()
}
