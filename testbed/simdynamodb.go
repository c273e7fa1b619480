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

var simDynamoDBKind = backend.Simulated("dynamodb", "a fake DynamoDB in the simulator",
	func(context.Context) (*backend.Service, error) {
		return &backend.Service{
			Description: "DynamoDB in memory", Hosts: simulatedHosts(1), Port: simDynamoDBPort, Start: startSimDynamoDB,
			Access: subjects.Credentials{User: "lockproof", Password: "lockproof"},
		}, nil
	})

const (
	simDynamoDBPort = 8000 // as DynamoDB Local
	// simDynamoDBKey is the default partition key of backends/dynamodb.
	simDynamoDBKey = "key"
)

// startSimDynamoDB starts a server with one table. As on the real service, writes survive
// restarts.
func startSimDynamoDB(n *sim.Node, o backend.Options, failed func(error)) (ready func() bool) {
	if err := o.RejectExpiry("dynamodb"); err != nil {
		failed(err)
	}
	w := n.World()
	db := fakedynamodb.New(fakedynamodb.Config{
		Now: w.Now, Unsupported: failed,
		Behind: func() time.Duration {
			// Half of the reads go to an up-to-date replica.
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

// dynamoDBRequests classifies a request as a read or a write.
func dynamoDBRequests(b []byte) fault.Ops {
	for _, name := range []string{"GetItem", "BatchGetItem", "Query", "Scan", "DescribeTable", "ListTables"} {
		if bytes.Contains(b, []byte("DynamoDB_20120810."+name+"\r\n")) {
			return fault.Reads
		}
	}
	return fault.Writes
}
