package history_test

import (
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/lockproof/lockproof/history"
)

func ExampleWrite() {
	h := history.Events{
		{At: 0, Client: 0, Op: history.OpAcquire, Phase: history.Invoke, Lock: "orders"},
		{At: 1_200_000, Client: 0, Op: history.OpAcquire, Phase: history.OK, Lock: "orders", Token: 7, Grant: 1},
	}
	p := history.Params{TTL: 10 * time.Second, Promises: history.Promises{ShortestLease: 9 * time.Second, Tokens: true}}
	if err := history.Write(os.Stdout, p, h); err != nil {
		fmt.Println(err)
	}
	// Output:
	// {"schema":"lockproof.history/v2","events":2,"ttl":"10s","promises":{"shortest_lease":"9s","release":"nothing","tokens":true}}
	// {"at":0,"client":0,"process":0,"op":"acquire","phase":"invoke","lock":"orders"}
	// {"at":1200000,"client":0,"process":0,"op":"acquire","phase":"ok","lock":"orders","token":7,"grant":1}
}

func ExampleRead() {
	p, h, err := history.Read(strings.NewReader(`{"schema":"lockproof.history/v2","ttl":"10s"}
{"at":0,"client":0,"process":0,"op":"acquire","phase":"invoke","lock":"orders"}
{"at":2000000,"client":0,"process":0,"op":"acquire","phase":"ok","lock":"orders","grant":1}
`))
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println("ttl", p.TTL)
	for _, e := range h {
		fmt.Println(e)
	}
	// Output:
	// ttl 10s
	// 0s c0 acquire invoke orders
	// 2ms c0 acquire ok orders (grant 1)
}
