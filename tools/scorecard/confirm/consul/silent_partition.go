//go:build ignore

// A holder's packets are dropped. Its session expires and B acquires the lock, but its channel stays open.
package main

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"log"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	"github.com/hashicorp/consul/api"
)

// A link passes on no request and no reply once it is cut.
type link struct{ cut atomic.Bool }

func (l *link) RoundTrip(r *http.Request) (reply *http.Response, err error) {
	if !l.cut.Load() {
		reply, err = http.DefaultTransport.RoundTrip(r)
	}
	if l.cut.Load() {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	return reply, err
}

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}

// lock returns nil if it has waited in vain for 30s.
func lock(key string, l *link) (lost <-chan struct{}) {
	client := must(api.NewClient(&api.Config{Address: cmp.Or(os.Getenv("SERVER"), "localhost:8500"), HttpClient: &http.Client{Transport: l}}))
	options := &api.LockOptions{Key: key, SessionTTL: "10s", LockDelay: time.Second, LockTryOnce: true, LockWaitTime: 30 * time.Second}
	return must(must(client.LockOpts(options)).Lock(nil))
}

// run reports whether B acquires A's lock, and whether A is told within 20s of that.
func run(cut bool) (taken, told bool) {
	key, a := rand.Text(), new(link)
	lost := lock(key, a)
	a.cut.Store(cut)
	taken = lock(key, new(link)) != nil
	if taken {
		time.Sleep(20 * time.Second)
	}
	select {
	case <-lost:
		return taken, true
	default:
		return taken, false
	}
}

func main() {
	control := make(chan bool)
	go func() { taken, told := run(false); control <- !taken && !told }()
	if taken, told := run(true); !<-control || !taken || told {
		fmt.Printf("not reproduced: the control failed, or B acquired the lock (%v) and A was told (%v)\n", taken, told)
		return
	}
	fmt.Println("control: while A was connected, it kept the lock and B did not get it")
	fmt.Println("reproduced: B had held the lock for two session TTLs, and A's channel was still open")
}
