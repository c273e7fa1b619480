//go:build sdk

package postgres_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/lockproof/lockproof/backends/postgres"
	"github.com/lockproof/lockproof/lock"
)

// The program owns the pool.
func ExampleOpen() {
	ctx := context.Background()
	pool, err := pgxpool.New(ctx, os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	defer pool.Close()
	if err := postgres.CreateTable(ctx, pool, "locks"); err != nil {
		log.Fatal(err)
	}
	store, err := postgres.Open(ctx, pool, postgres.Config{Table: "locks"})
	if err != nil {
		log.Fatal(err)
	}
	defer store.Close()
	if err := work(ctx, store); err != nil {
		log.Print(err)
	}
	// On a server it prints: the lock is ours, with token 1
}

func work(ctx context.Context, store lock.Store) error {
	locks, err := lock.New(store, lock.Config{Owner: "worker 7"})
	if err != nil {
		return err
	}
	return locks.Do(ctx, "nightly report", func(_ context.Context, lease *lock.Lease) error {
		fmt.Println("the lock is ours, with token", lease.Token())
		return nil
	})
}

// CreateTable is safe to call on every start.
func ExampleCreateTable() {
	ctx := context.Background()
	pool, err := pgxpool.New(ctx, os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	defer pool.Close()
	if err := postgres.CreateTable(ctx, pool, "jobs.locks"); err != nil {
		log.Fatal(err)
	}
}

// A program with migrations can create the table in one of them.
func ExampleSchema() {
	sql, err := postgres.Schema("jobs.locks")
	fmt.Println(sql, err)
	// Output:
	// CREATE TABLE IF NOT EXISTS "jobs"."locks" (
	// 	key      bytea PRIMARY KEY,
	// 	revision text  NOT NULL,
	// 	value    bytea NOT NULL
	// ) WITH (fillfactor = 50) <nil>
}
