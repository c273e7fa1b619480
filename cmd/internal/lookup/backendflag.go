package lookup

import (
	"github.com/spf13/pflag"

	"github.com/lockproof/lockproof/internal/executor/scenario"
)

// BackendVar defines the flag --backend. It also accepts "simulator", which is what reports call that backend.
func BackendVar(fl *pflag.FlagSet, name *string, byDefault, usage string) {
	*name = byDefault
	fl.Var((*backendFlag)(name), "backend", usage)
}

type backendFlag string

func (b *backendFlag) Type() string   { return "string" }
func (b *backendFlag) String() string { return string(*b) }

func (b *backendFlag) Set(name string) error {
	if name == "simulator" {
		name = scenario.BackendSim
	}
	*b = backendFlag(name)
	return nil
}
