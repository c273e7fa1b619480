package lookup

import (
	"fmt"
	"io"
	"sync"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/subjects"
)

// tellUnmatched returns a subjects.Application.Unmatched that writes a notice to w. It writes one for each
// flag, however many runs report it. The notice begins with the name of the command.
func tellUnmatched(w io.Writer, command string) func(flag string, output []string) {
	var told sync.Map
	return func(flag string, output []string) {
		if _, again := told.LoadOrStore(flag, true); again {
			return
		}
		printed := "The program has printed no line."
		if len(output) > 0 {
			printed = "The program last printed:"
		}
		missing := "No line or request has matched " + flag + " yet; still waiting."
		if flag == subjects.WorkVariable {
			missing = "No task has called the URL in " + flag + " yet; still waiting. For an unmodified program, give --work or --task."
		}
		notice := humanize.Wrap(fmt.Sprintf("%s: %s %s", command, missing, printed), cli.Width)
		for _, line := range output {
			notice += "\n" + humanize.Shorten("  "+humanize.Line(line), cli.Width)
		}
		fmt.Fprintln(w, notice)
	}
}
