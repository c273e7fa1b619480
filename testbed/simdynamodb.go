package testbed

import (
	"bytes"
	"context"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/sim/httpserver"
	"github.com/lockproof/lockproof/subjects"
	fakedynamodb "github.com/lockproof/lockproof/testbed/fake/dynamodb"
)

var simDynamoDBKind = backend.Simulated("dynamodb", "a DynamoDB in the simulator, for locks that are programs for WASI",
	func(context.Context) (*backend.Service, error) {
		return &backend.Service{
			Description: "DynamoDB in memory", Hosts: simulatedHosts(1), Port: simDynamoDBPort, Start: startSimDynamoDB,
			Access: subjects.Credentials{User: "lockproof", Password: "lockproof"},
		}, nil
	})

const (
	simDynamoDBPort = 8000 // that of DynamoDB Local
	// simDynamoDBKey is what backends/dynamodb calls the partition key by default.
	simDynamoDBKey = "key"
)

// startSimDynamoDB starts a server with one table. What was written outlasts every restart, as the service promises.
func startSimDynamoDB(n *sim.Node, o backend.Options, failed func(error)) (ready func() bool) {
	if err := o.RejectExpiry("dynamodb"); err != nil {
		failed(err)
	}
	w := n.World()
	db := fakedynamodb.New(fakedynamodb.Config{
		Now: w.Now, Unsupported: failed,
		Behind: func() time.Duration {
			// Some copies are as new as the one that is written to.
			if w.Choose("dynamodb/copy", 2) == 0 {
				return 0
			}
			return time.Duration(w.Choose("dynamodb/behind", uint64(fakedynamodb.MaxBehind)+1))
		},
	})
	if err := db.CreateTable(o.Namespace, simDynamoDBKey); err != nil {
		failed(err)
	}
	httpserver.Start(n, simDynamoDBPort, db, dynamoDBRequests)
	return func() bool { return n.Listening(simDynamoDBPort) }
}

// dynamoDBRequests tells what a client asks for.
func dynamoDBRequests(b []byte) fault.Ops {
	for _, name := range []string{"GetItem", "Query", "Scan", "DescribeTable", "ListTables"} {
		if bytes.Contains(b, []byte("DynamoDB_20120810."+name+"\r\n")) {
			return fault.Reads
		}
	}
	return fault.Writes
}
