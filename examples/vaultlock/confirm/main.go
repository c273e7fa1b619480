//go:build unix

// Command confirm shows, without Lockproof and without a wrong clock, that Vault's lock on
// DynamoDB can be taken back by a process that has released it:
//
//	go run -C examples/vaultlock ./confirm http://127.0.0.1:8000
//
// The argument is the address of DynamoDB Local. Process A takes some locks, releases them and
// is paused. B takes them and is killed. When B's leases have expired, A resumes. A lease later, C
// waits for the locks. Unlock has not stopped A's renewals, which also overwrite an expired lease.
// A's reads are a little slower than its writes, so the read with which it would notice B finds
// A's own name again. A goes on renewing, and C gets nothing. As a control, A is then killed.
package main

import (
	"crypto/rand"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/vault/physical/dynamodb"
	"github.com/hashicorp/vault/sdk/physical"
)

const (
	locks = 10
	wait  = 4 * dynamodb.DynamoDBLockTTL
)

func main() {
	switch len(os.Args) {
	case 2:
		confirm(os.Args[1], "confirm-"+rand.Text())
	case 4: // a child, with the table and its name
		acquire(open(os.Args[1], os.Args[2]), os.Args[3], os.Args[3] == "A")
		fmt.Println("done")
		time.Sleep(time.Hour)
	default:
		log.Fatal("usage: confirm URL")
	}
}

func confirm(endpoint, table string) {
	backend := open(endpoint, table)
	a := start(slowReads(endpoint), table, "A")
	check(a.Signal(syscall.SIGSTOP))
	check(start(endpoint, table, "B").Kill())
	time.Sleep(dynamodb.DynamoDBLockTTL + time.Second)
	check(a.Signal(syscall.SIGCONT))
	time.Sleep(dynamodb.DynamoDBLockTTL)
	fmt.Printf("While A runs, C gets %d of %d locks within %s.\n", acquire(backend, "C", true), locks, wait)
	check(a.Kill())
	fmt.Printf("After A was killed, C gets %d of %d.\n", acquire(backend, "C", true), locks)
}

// slowReads returns the URL of a proxy that delays each GetItem by a second.
func slowReads(endpoint string) string {
	target, err := url.Parse(endpoint)
	check(err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.ErrorLog = log.New(io.Discard, "", 0) // requests are canceled when A is killed
	return httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.Header.Get("X-Amz-Target"), ".GetItem") {
			time.Sleep(time.Second)
		}
		proxy.ServeHTTP(w, r)
	})).URL
}

// start starts a child, and waits until it has had all locks.
func start(args ...string) *os.Process {
	cmd := exec.Command(os.Args[0], args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	check(err)
	check(cmd.Start())
	_, err = fmt.Fscanln(out, new(string))
	check(err)
	return cmd.Process
}

func open(endpoint, table string) physical.HABackend {
	backend, err := dynamodb.NewDynamoDBBackend(map[string]string{
		"endpoint": endpoint, "table": table, "ha_enabled": "true", "access_key": "confirm", "secret_key": "confirm",
	}, hclog.NewNullLogger())
	check(err)
	return backend.(physical.HABackend)
}

// acquire waits for all locks at once, and returns how many it got.
func acquire(backend physical.HABackend, owner string, release bool) int32 {
	giveUp := make(chan struct{})
	time.AfterFunc(wait, func() { close(giveUp) })
	var got atomic.Int32
	var all sync.WaitGroup
	for i := range locks {
		all.Go(func() {
			lock, err := backend.LockWith(fmt.Sprint("lock-", i), owner)
			check(err)
			lost, err := lock.Lock(giveUp)
			check(err)
			if lost != nil {
				got.Add(1)
			}
			if release {
				check(lock.Unlock())
			}
		})
	}
	all.Wait()
	return got.Load()
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
