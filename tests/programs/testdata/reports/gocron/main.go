// Command scheduler runs a job once a second, under a lock that its replicas share.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	redislock "github.com/go-co-op/gocron-redis-lock/v2"
	"github.com/go-co-op/gocron/v2"
	"github.com/redis/go-redis/v9"
)

func report() {
	period := time.Now().Unix()
	fmt.Printf("begin t%d\n", period)
	time.Sleep(300 * time.Millisecond)
	fmt.Printf("end t%d\n", period)
}

func run(ctx context.Context) error {
	options, err := redis.ParseURL(os.Getenv("REDIS_URL"))
	if err != nil {
		return err
	}
	locker, err := redislock.NewRedisLocker(redis.NewClient(options), redislock.WithTries(1), redislock.WithExpiry(2*time.Second))
	if err != nil {
		return err
	}
	scheduler, err := gocron.NewScheduler(gocron.WithDistributedLocker(locker))
	if err != nil {
		return err
	}
	if _, err := scheduler.NewJob(gocron.DurationJob(time.Second), gocron.NewTask(report), gocron.WithName("report")); err != nil {
		return err
	}
	scheduler.Start()
	<-ctx.Done()
	return scheduler.Shutdown()
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx)
	stop()
	if err != nil {
		log.Fatal(err)
	}
}
