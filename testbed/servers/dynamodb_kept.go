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

// KeptDynamoDB is a DynamoDB whose process can be killed and started again with its tables, if it is a child
// process.
type KeptDynamoDB struct {
	tables *tempdir.Dir // nil if they are the server's own business
	server atomic.Pointer[DynamoDB]
}

// StartKeptDynamoDB is StartDynamoDB for a server that is to be stopped and started. A DynamoDB Local keeps
// its tables in files then, in memory where the system has such a place: on a disk each write takes 20 ms.
func StartKeptDynamoDB(ctx context.Context) (*KeptDynamoDB, error) {
	k, config := &KeptDynamoDB{}, DynamoDBConfig{}
	if DynamoDBWillRestart(ctx) {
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

// DynamoDBWillRestart predicts Restarts of the server that StartKeptDynamoDB would return.
func DynamoDBWillRestart(ctx context.Context) bool {
	_, noDocker := dynamoDBImage.source(ctx)
	return DynamoDBEndpoint() == "" && noDocker != nil
}

// Server is the server of now. Its endpoint remains the same.
func (k *KeptDynamoDB) Server() *DynamoDB { return k.server.Load() }

// Restarts reports whether Shutdown and Start may be called.
func (k *KeptDynamoDB) Restarts() bool { return k.tables != nil }

// Shutdown kills the process.
func (k *KeptDynamoDB) Shutdown() error { return k.Server().Stop() }

// Start starts another process on the same port and tables, after Shutdown.
func (k *KeptDynamoDB) Start(ctx context.Context) error {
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
func (k *KeptDynamoDB) Stop() error { return errors.Join(k.Server().Stop(), k.remove()) }

func (k *KeptDynamoDB) remove() error {
	if k.tables == nil {
		return nil
	}
	return k.tables.Remove()
}
