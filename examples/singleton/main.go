// Command singleton is a service that uses package election correctly: it works only while its context lasts.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/lockproof/lockproof/backends/redis"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/lock/election"
)

func main() {
	if err := run(); err != nil && !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	options, err := goredis.ParseURL(os.Getenv("REDIS_URL"))
	if err != nil {
		return err
	}
	options.ContextTimeoutEnabled = true
	client := goredis.NewClient(options)
	defer client.Close()
	store, err := redis.Open(ctx, client, redis.Config{})
	if err != nil {
		return err
	}
	defer store.Close()
	e, err := election.New(store, "ticker", election.Config{
		Lock:            lock.Config{Owner: os.Getenv("POD_NAME"), TTL: 3 * time.Second},
		ReleaseOnCancel: true,
	})
	if err != nil {
		return err
	}
	defer e.Close(context.Background())
	return e.Run(ctx, election.LeaderCallbacks{OnStartedLeading: tick, OnStoppedLeading: func() { log.Print("not leading") }})
}

func tick(ctx context.Context) {
	for ctx.Err() == nil {
		fmt.Println("tick")
		time.Sleep(100 * time.Millisecond)
	}
}
