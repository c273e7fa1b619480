// Command migrate applies one migration with goose, under goose's session lock.
package main

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"os"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/lock"
)

func main() {
	if err := migrate(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func migrate(ctx context.Context) error {
	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL"))
	if err != nil {
		return err
	}
	defer db.Close()
	// A waiter asks every second instead of every five, for the same five minutes.
	locker, err := lock.NewPostgresSessionLocker(lock.WithLockTimeout(1, 300))
	if err != nil {
		return err
	}
	provider, err := goose.NewProvider(goose.DialectPostgres, db, nil,
		goose.WithSessionLocker(locker),
		goose.WithGoMigrations(goose.NewGoMigration(1, &goose.GoFunc{RunTx: up}, nil)))
	if err != nil {
		return err
	}
	_, err = provider.Up(ctx)
	return err
}

func up(ctx context.Context, tx *sql.Tx) error {
	fmt.Println("migration begins")
	if _, err := tx.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS widgets (id integer PRIMARY KEY)"); err != nil {
		return err
	}
	time.Sleep(500 * time.Millisecond)
	fmt.Println("migration ends")
	return nil
}
