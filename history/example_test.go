package history_test

import (
	"fmt"
	"os"

	"github.com/lockproof/lockproof/history"
)

func ExampleWrite() {
	h := history.Events{
		{At: 0, Client: 0, Op: history.OpAcquire, Phase: history.Invoke, Lock: "orders"},
		{At: 1_200_000, Client: 0, Op: history.OpAcquire, Phase: history.OK, Lock: "orders", Token: 7, Grant: 1},
	}
	if err := history.Write(os.Stdout, history.Params{TTL: 10e9, Promises: history.Promises{ShortestLease: 9e9, Tokens: true}}, h); err != nil {
		fmt.Println(err)
	}
	// Output:
	// {"schema":"lockproof.history/v2","events":2,"ttl":"10s","promises":{"shortest_lease":"9s","release":"nothing","tokens":true}}
	// {"at":0,"client":0,"process":0,"op":"acquire","phase":"invoke","lock":"orders"}
	// {"at":1200000,"client":0,"process":0,"op":"acquire","phase":"ok","lock":"orders","token":7,"grant":1}
}
