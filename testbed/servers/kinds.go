package servers

import (
	"context"
	"fmt"
	"strings"

	"github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/internal/redact"
)

// Kind is a kind of server that this package finds, fetches and starts.
type Kind struct {
	// Name is what LOCKPROOF_REQUIRE and `locksim servers get` call it.
	Name string
	// Variable is the environment variable that names a server of the user's
	// own.
	Variable string
	// Source says in a few words what the start function would use now: a server
	// of the user's own, one in Docker, a child process. It starts nothing. If
	// there is none of these, the error is a *MissingError with the remedy.
	Source func(ctx context.Context) (string, error)
	// Optional: it cannot be had on every machine, so that who asks for
	// everything is not refused for lack of it.
	Optional bool
	// Get fetches or builds what is missing; nil where there is nothing that
	// could be fetched. progress is told of each step, one line at a time.
	Get func(ctx context.Context, progress func(line string)) error
}

// Kinds lists the kinds of servers.
func Kinds() []Kind {
	return append([]Kind{{Name: "nats", Variable: connect.NATSVariable, Source: natsSource}}, sdkKinds()...)
}

// FindKind returns the kind of that name.
func FindKind(name string) (Kind, error) {
	var names []string
	for _, k := range Kinds() {
		if k.Name == name {
			return k, nil
		}
		names = append(names, k.Name)
	}
	return Kind{}, fmt.Errorf("unknown server %q; there are %s", name, strings.Join(names, ", "))
}

// named says that a variable of the environment decides.
func named(variable, value string) string { return variable + "=" + redact.String(value) }

func natsSource(context.Context) (string, error) {
	if url := NATSURL(); url != "" {
		return named(connect.NATSVariable, url), nil
	}
	return "embedded in this process", nil
}
