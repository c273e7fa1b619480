// Command tlacheck model-checks the lock's TLA+ specification in docs/spec with TLC. Run
// it from the root of the repository:
//
//	go run ./tools/tlacheck           what CI checks: two to three CPU minutes
//	go run ./tools/tlacheck -large    more calls at once, too
//
// The specification must keep its properties, and each deliberate bug must violate one.
// Results go to results/spec.md.
//
// The exit status is 0 if every result is as expected or Java is missing (which is
// reported), 1 for an unexpected result, and 3 if TLC could not run.
//
// Begin reading at the function run. models.go lists the models that are checked.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
	"time"

	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/internal/servers/require"
)

// errUnexpected means that a model's result is not the expected one.
var errUnexpected = errors.New("the protocol does not keep what it promises, or a broken rule was not noticed")

func main() {
	withLarge := flag.Bool("large", false, "check the large models, too, which takes several CPU minutes more")
	out := flag.String("out", "results", "where spec.md is written")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, *withLarge, *out)
	stop()
	missing := (*local.MissingError)(nil)
	switch {
	case err == nil:
	case errors.As(err, &missing) && !require.Required(missing.Server):
		fmt.Println("NOT CHECKED: the protocol in docs/spec:", missing.Detail+"; "+missing.Remedy)
	case errors.Is(err, errUnexpected):
		fmt.Fprintln(os.Stderr, "spec:", err)
		os.Exit(1)
	default:
		fmt.Fprintln(os.Stderr, "spec:", err)
		os.Exit(3)
	}
}

// checker runs TLC in the directory of the modules.
type checker struct{ java, jar, dir string }

func run(ctx context.Context, withLarge bool, out string) error {
	java, jar, err := local.TLC(ctx)
	if err != nil {
		return err
	}
	models := small()
	if withLarge {
		models = append(large(), models...)
	}
	dir, err := filepath.Abs(filepath.Join("docs", "spec"))
	if err != nil {
		return err
	}
	results, err := checkAll(ctx, &checker{java, jar, dir}, models)
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(out, "spec.md"), []byte(markdown(results)), 0o644); err != nil {
		return err
	}
	for _, r := range results {
		if !r.asExpected() {
			return errUnexpected
		}
	}
	return nil
}

// checkAll returns the results in the order of the models, and the first error.
func checkAll(ctx context.Context, t *checker, models []model) ([]*result, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	results := make([]*result, len(models))
	slots := make(chan struct{}, runtime.GOMAXPROCS(0))
	var wg sync.WaitGroup
	for i, m := range models {
		slots <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		wg.Go(func() {
			defer func() { <-slots }()
			start := time.Now()
			r, err := t.check(ctx, m)
			if err != nil {
				cancel(err)
				return
			}
			results[i] = r
			fmt.Printf("%-50s %-28s %9d states %6s\n", r.Name, r.conclusion(), r.States, time.Since(start).Round(time.Second))
		})
	}
	wg.Wait()
	return results, context.Cause(ctx)
}
