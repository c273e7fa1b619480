// A leader that is elected by etcd's concurrency package, and publishes a schedule in etcd.
//
// The program never trusts its own belief that it leads. Each write is a transaction that succeeds only if the key
// with which it won the election still exists. That key is older than those of all other candidates, and nobody else
// wins before it is gone. So etcd refuses every write of a former leader, however late, and no clock is involved.
// After a refusal the replica stands again, with a new lease.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

const (
	prefix       = "/scheduler/election"
	leaseSeconds = 2
	timeout      = time.Second
)

// term waits to be elected, and then leads until it is deposed or ctx ends.
func term(ctx context.Context, client *clientv3.Client, name string) error {
	grantCtx, cancel := context.WithTimeout(ctx, timeout)
	lease, err := client.Grant(grantCtx, leaseSeconds)
	cancel()
	if err != nil {
		return fmt.Errorf("grant: %w", err)
	}
	session, err := concurrency.NewSession(client, concurrency.WithLease(lease.ID), concurrency.WithTTL(leaseSeconds))
	if err != nil {
		return fmt.Errorf("session: %w", err)
	}
	defer session.Close() // revokes the lease, and with it the key

	// A candidate whose lease has ended has lost its place in the queue.
	campaignCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		<-session.Done()
		cancel()
	}()
	election := concurrency.NewElection(session, prefix)
	if err := election.Campaign(campaignCtx, name); err != nil {
		return fmt.Errorf("campaign: %w", err)
	}
	log.Print("elected")

	leading := clientv3.Compare(clientv3.CreateRevision(election.Key()), "=", election.Rev())
	for round := 1; ctx.Err() == nil; round++ {
		writeCtx, cancel := context.WithTimeout(ctx, timeout)
		reply, err := client.Txn(writeCtx).
			If(leading).
			Then(clientv3.OpPut("/scheduler/plan", fmt.Sprintf("%s round %d", name, round))).
			Commit()
		cancel()
		if err != nil {
			log.Print("publish: ", err)
		} else if !reply.Succeeded {
			return errors.New("deposed")
		}
		time.Sleep(200 * time.Millisecond)
	}
	return nil
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	client, err := clientv3.New(clientv3.Config{
		Endpoints:            strings.Split(os.Getenv("ETCD_ENDPOINTS"), ","),
		DialKeepAliveTime:    10 * time.Second,
		DialKeepAliveTimeout: 2 * time.Second,
	})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	// A campaign that is cancelled resigns without a time limit, which must not hold up the exit.
	context.AfterFunc(ctx, func() { time.AfterFunc(2*timeout, func() { os.Exit(0) }) })

	name := fmt.Sprint("scheduler-", os.Getpid())
	for ctx.Err() == nil {
		if err := term(ctx, client, name); err != nil {
			log.Print(err)
			time.Sleep(200 * time.Millisecond)
		}
	}
}
