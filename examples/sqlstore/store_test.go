package sqlstore

import (
	"context"
	"os"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest"
)

func TestStore(t *testing.T) {
	dsn := os.Getenv("MYSQL_DSN")
	config, err := mysql.ParseDSN(dsn)
	if dsn == "" || err != nil {
		t.Fatalf("set MYSQL_DSN, as in root:root@tcp(127.0.0.1:3306)/test; %v", err)
	}
	config.Logger = new(mysql.NopLogger) // the driver logs every broken connection
	locktest.Backend(t, config.Addr, func(ctx context.Context, address string) (lock.Store, error) {
		config := config.Clone()
		config.Addr = address
		return Open(ctx, config)
	})
}
