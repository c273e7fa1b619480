//go:build sdk

package etcd

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/lockproof/lockproof/lock"
)

// fakeServer stands in for the client library, with one key and one watch.
type fakeServer struct {
	clientv3.KV
	clientv3.Watcher
	changes chan clientv3.WatchResponse
	alive   bool // whether it responds to progress requests
}

func (s *fakeServer) Watch(context.Context, string, ...clientv3.OpOption) clientv3.WatchChan {
	s.changes = make(chan clientv3.WatchResponse, 10)
	s.changes <- clientv3.WatchResponse{Created: true}
	return s.changes
}

func (s *fakeServer) RequestProgress(context.Context) error {
	if s.alive {
		s.changes <- clientv3.WatchResponse{Header: &etcdserverpb.ResponseHeader{Revision: 7}}
	}
	return nil
}

func (s *fakeServer) Get(context.Context, string, ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	return &clientv3.GetResponse{Header: &etcdserverpb.ResponseHeader{Revision: 7}, Kvs: []*mvccpb.KeyValue{{ModRevision: 5}}}, nil
}

// wait waits for a change after revision 5 and returns the duration and the error.
func wait(t *testing.T, s *fakeServer, then func()) (took time.Duration, err error) {
	t.Helper()
	client := clientv3.NewCtxClient(t.Context())
	client.KV, client.Watcher = s, s
	store, err := Open(t.Context(), client, Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	began, done := time.Now(), make(chan error, 1)
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	go func() {
		_, err := store.Wait(ctx, "k", "5")
		done <- err
	}()
	synctest.Wait()
	then()
	err = <-done
	return time.Since(began), err
}

func TestWaitFailsOnUnresponsiveServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if took, err := wait(t, &fakeServer{}, func() {}); took != idleTimeout || !errors.Is(err, lock.ErrUnavailable) {
			t.Errorf("after %v: %v", took, err)
		}
	})
}

func TestWaitSurvivesIdleKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if took, err := wait(t, &fakeServer{alive: true}, func() {}); took != time.Hour || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("after %v: %v", took, err)
		}
	})
}

// A canceled watch cannot deliver the changes that it missed.
func TestWaitFailsOnCanceledWatch(t *testing.T) {
	for says, last := range map[string]clientv3.WatchResponse{
		"compacted":         {Canceled: true, CompactRevision: 9},
		"permission denied": {Canceled: true, CancelReason: "etcdserver: permission denied"},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &fakeServer{alive: true}
			_, err := wait(t, s, func() { s.changes <- last })
			if !errors.Is(err, lock.ErrUnavailable) || !strings.Contains(err.Error(), says) {
				t.Errorf("%s: %v", says, err)
			}
		})
	}
}

func TestWaitFailsOnClosedClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &fakeServer{alive: true}
		if _, err := wait(t, s, func() { close(s.changes) }); !errors.Is(err, lock.ErrUnavailable) {
			t.Error(err)
		}
	})
}
