package fence_test

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/lock/fence"
)

func ExampleGuard() {
	ctx := context.Background()
	client, _ := lock.New(memory.New(), lock.Config{})
	defer client.Close(ctx)

	var guard fence.Guard
	balance := 100
	withdraw := func(lease *lock.Lease) error {
		return guard.Do(lease.Token(), func() error { balance -= 10; return nil })
	}
	first, _ := client.Acquire(ctx, "account")
	fmt.Println(withdraw(first))
	_ = first.Release(ctx)

	second, _ := client.Acquire(ctx, "account")
	fmt.Println(withdraw(second))
	fmt.Println(withdraw(first)) // as if the first holder had been paused
	fmt.Println(balance)
	// Output:
	// <nil>
	// <nil>
	// stale fencing token 1: token 2 has been seen
	// 80
}

// In an SQL database, the token is checked in the transaction that uses the data.
func ExampleTable() {
	var (
		ctx   = context.Background()
		db    *sql.DB     // of PostgreSQL or SQLite
		lease *lock.Lease // of the lock "account"
	)
	tokens := fence.Table("fencing_tokens")
	if err := tokens.Create(ctx, db); err != nil {
		return
	}
	_ = tokens.Do(ctx, db, "account", lease.Token(), func(tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "UPDATE accounts SET balance = balance - 10 WHERE id = 7")
		return err
	})
}
