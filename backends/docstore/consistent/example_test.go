package consistent_test

import (
	"context"
	"log"

	gocloud "gocloud.dev/docstore"

	"github.com/lockproof/lockproof/backends/docstore"
	"github.com/lockproof/lockproof/backends/docstore/consistent"
)

// The program must also import the driver, gocloud.dev/docstore/awsdynamodb/v2.
func ExampleDynamoDB() {
	ctx := context.Background()
	coll, err := gocloud.OpenCollection(ctx, "dynamodb://locks?partition_key=ID")
	if err != nil {
		log.Fatal(err)
	}
	store, err := docstore.Open(ctx, coll, docstore.Config{BeforeRead: consistent.DynamoDB})
	if err != nil {
		log.Fatal(err)
	}
	_ = store // pass it to lock.New
}
