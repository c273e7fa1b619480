package locksim

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/redact"
)

// maxRandomSeed bounds the seeds that --seed random draws. It is large enough that two runs hardly
// ever share a seed. It is small enough that no number of seeds overflows, and that programs which
// read JSON numbers as floating point get the seed exactly.
const maxRandomSeed = 999_999_999_999

// seedFlag is the value of --seed: a number that was given, or one that was drawn for "random".
type seedFlag struct {
	first uint64
	drawn bool
}

func (s *seedFlag) register(fl *pflag.FlagSet, usage string) {
	s.first = 1
	fl.Var(s, "seed", usage)
}

// Set implements pflag.Value.
func (s *seedFlag) Set(text string) error {
	if text == "random" {
		*s = seedFlag{first: 1 + rand.Uint64N(maxRandomSeed), drawn: true}
		return nil
	}
	n, err := strconv.ParseUint(text, 0, 64)
	if err != nil {
		return fmt.Errorf(`must be "random" or a number from 0 to %d`, uint64(math.MaxUint64))
	}
	*s = seedFlag{first: n}
	return nil
}

// String implements pflag.Value. It always returns the number, so that a command line made of the
// flags repeats the run.
func (s *seedFlag) String() string { return strconv.FormatUint(s.first, 10) }

// Type implements pflag.Value.
func (*seedFlag) Type() string { return "N|random" }

// announce prints a seed that was drawn, so that even a run that is killed can be repeated, and has
// out report that command too. Call it once it is certain that lockproof-full will not take over,
// since that would draw another seed.
func (s *seedFlag) announce(cmd *cobra.Command, out *output) {
	if !s.drawn {
		return
	}
	out.repeat = redact.String(cli.CommandLine(cmd))
	fmt.Fprintf(out.stderr, "drew seed %d\nrepeat: %s\n\n", s.first, humanize.Line(out.repeat))
}
