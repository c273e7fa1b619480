package random_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/internal/workload/random"
)

// Real backends are passed in: one from package backend or from package servers.
func ExampleRun() {
	s := scenario.Scenario{
		Backend: "memory", Clients: 2, TTL: scenario.Duration(200 * time.Millisecond), Duration: scenario.Duration(time.Second), LivenessTTLs: 3,
	}.WithDefaults()
	r, err := random.Run(context.Background(), reference.Subject(), s, backend.Memory())
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(r.Scenario.Subject, "on", r.Server)
	// Output: reference on in-process memory store
}
