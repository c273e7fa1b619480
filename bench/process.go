package bench

import (
	"context"
	"fmt"
	"time"

	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/live"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/program"
	"github.com/lockproof/lockproof/subjects/protocol"
)

// serverInfo returns what a client in another process needs to connect to t.
func serverInfo(ctx context.Context, t backend.Instance, container string, client int) (subjects.Server, error) {
	connection, err := t.Connect(ctx, client, "")
	if err != nil {
		return subjects.Server{}, fmt.Errorf("client c%d: %w", client, err)
	}
	defer connection.Close()
	return subjects.Server{Address: t.Address(client), Namespace: container, Credentials: connection.Access}, nil
}

// openProcess is like Open but starts a separate process, whose requests are not traced.
func (c Candidate) openProcess(ctx context.Context, o ClientOptions) (*Client, error) {
	server, err := c.serverInfo(ctx, o.Number)
	if err != nil {
		return nil, err
	}
	process, err := live.StartProcess(c.Command)
	if err != nil {
		return nil, fmt.Errorf("client c%d: %w", o.Number, err)
	}
	boot, _ := protocol.Monotonic() // the clock the process reports times on, if available
	start := time.Now()
	runtime := live.NewRuntime(live.NewClock(func() time.Duration { return time.Since(start) }, live.ClockConfig{Now: boot}))
	env := subjects.Env{
		Client: o.Number, Owner: fmt.Sprintf("c%d", o.Number), Server: server, Settings: c.Settings,
		Runtime: runtime, Monotonic: runtime.Now, Observe: nopObserver{},
	}
	return &Client{
		Locker: program.Start(env, process, nil).Locker(), Now: runtime.Now, Kill: process.Kill, Stop: process.Stop,
		Close: func() {
			process.Kill()
			runtime.Kill(live.ErrKilled)
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
			defer cancel()
			_ = runtime.Wait(ctx)
		},
	}, nil
}
