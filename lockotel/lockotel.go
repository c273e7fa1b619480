// Package lockotel reports a lock client's activity as OpenTelemetry metrics:
//
//	hooks, err := lockotel.Hooks(otel.GetMeterProvider(), lockotel.Config{})
//	client, err := lock.New(store, lock.Config{Hooks: hooks})
//
// The instruments are (durations in seconds):
//
//	lock.grants            counter    locks that were granted
//	lock.held              gauge      leases that are held now
//	lock.waiters           gauge      acquires that are in progress now
//	lock.resets            counter    grants whose token was no greater than the client's last
//	lock.waits             counter    acquires that found the lock held
//	lock.wait.duration     histogram  of an acquire, by lock.outcome: ok, held, failed
//	lock.conflicts         counter    writes that lost to another client's
//	lock.lost              counter    leases that ended without a release, by lock.reason
//	lock.renewals          counter    renewals, by lock.outcome: ok, lost, unknown
//	lock.renewal.duration  histogram  from the request of a renewal to its result
//	lock.hold.duration     histogram  from a grant to the end of its lease
//
// The gauges are up-down counters. Alert on any reset or lost lease, and on slow renewals: a renewal
// retries until it succeeds or the lease ends, so its duration shows an outage first.
package lockotel

import (
	"context"
	"errors"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/lockproof/lockproof/lock"
)

// Config holds the settings of Hooks. The zero value works.
type Config struct {
	// Names adds the lock's name to every measurement, as lock.name. Leave it off if
	// there are many names: each adds a time series.
	Names bool
}

// instruments holds the metrics that the hooks record.
type instruments struct {
	cfg                                     Config
	grants, waits, conflicts, lost, renewed metric.Int64Counter
	resets                                  metric.Int64Counter
	held, waiters                           metric.Int64UpDownCounter
	wait, renewal, hold                     metric.Float64Histogram

	mu       sync.Mutex
	renewing map[*lock.Lease]time.Time // when the renewal in progress began
}

// Hooks returns hooks for lock.Config that record metrics. One set of hooks can serve
// any number of clients. Errors come from the provider.
func Hooks(provider metric.MeterProvider, cfg Config) (lock.Hooks, error) {
	meter := provider.Meter("github.com/lockproof/lockproof/lockotel")
	i := &instruments{cfg: cfg, renewing: map[*lock.Lease]time.Time{}}
	var errs [11]error
	i.grants, errs[0] = meter.Int64Counter("lock.grants", metric.WithDescription("Locks that were granted."))
	i.waits, errs[1] = meter.Int64Counter("lock.waits", metric.WithDescription("Acquires that found the lock held."))
	i.lost, errs[2] = meter.Int64Counter("lock.lost", metric.WithDescription("Leases that ended without a release."))
	i.renewed, errs[3] = meter.Int64Counter("lock.renewals", metric.WithDescription("Renewals of leases."))
	i.renewal, errs[4] = meter.Float64Histogram("lock.renewal.duration", metric.WithUnit("s"),
		metric.WithDescription("Time until the result of a renewal."))
	i.hold, errs[5] = meter.Float64Histogram("lock.hold.duration", metric.WithUnit("s"),
		metric.WithDescription("Time from a grant to the end of its lease."))
	i.wait, errs[6] = meter.Float64Histogram("lock.wait.duration", metric.WithUnit("s"),
		metric.WithDescription("Time until the result of an acquire."))
	i.conflicts, errs[7] = meter.Int64Counter("lock.conflicts", metric.WithDescription("Writes that lost to another."))
	i.resets, errs[8] = meter.Int64Counter("lock.resets", metric.WithDescription("Times that a fencing token went back."))
	i.held, errs[9] = meter.Int64UpDownCounter("lock.held", metric.WithDescription("Leases that are held."))
	i.waiters, errs[10] = meter.Int64UpDownCounter("lock.waiters", metric.WithDescription("Acquires in progress."))
	return lock.Hooks{
		Acquiring: i.acquiring, Waiting: i.waiting, Waited: i.waited, Conflict: i.conflict, Granted: i.granted, Lost: i.lose,
		RenewStart: i.renewStart, RenewEnd: i.renewEnd, Reset: i.reset,
	}, errors.Join(errs[:]...)
}

func (i *instruments) attributes(name string, more ...attribute.KeyValue) metric.MeasurementOption {
	if i.cfg.Names {
		more = append(more, attribute.String("lock.name", name))
	}
	return metric.WithAttributes(more...)
}

func (i *instruments) acquiring(name string) {
	i.waiters.Add(context.Background(), 1, i.attributes(name))
}

func (i *instruments) reset(err *lock.ResetError) {
	i.resets.Add(context.Background(), 1, i.attributes(err.Name))
}

func (i *instruments) waiting(held *lock.HeldError) {
	i.waits.Add(context.Background(), 1, i.attributes(held.Name))
}

func (i *instruments) waited(name string, d time.Duration, err error) {
	i.waiters.Add(context.Background(), -1, i.attributes(name))
	outcome := "failed"
	switch {
	case err == nil:
		outcome = "ok"
	case errors.Is(err, lock.ErrHeld):
		outcome = "held"
	}
	i.wait.Record(context.Background(), d.Seconds(), i.attributes(name, attribute.String("lock.outcome", outcome)))
}

func (i *instruments) conflict(name string) {
	i.conflicts.Add(context.Background(), 1, i.attributes(name))
}

func (i *instruments) granted(l *lock.Lease) {
	i.grants.Add(l.Context(), 1, i.attributes(l.Name()))
	i.held.Add(l.Context(), 1, i.attributes(l.Name()))
	began := time.Now()
	context.AfterFunc(l.Context(), func() {
		i.held.Add(context.Background(), -1, i.attributes(l.Name()))
		i.hold.Record(context.Background(), time.Since(began).Seconds(), i.attributes(l.Name()))
	})
}

func (i *instruments) lose(l *lock.Lease, err *lock.LostError) {
	i.lost.Add(context.Background(), 1, i.attributes(l.Name(), attribute.String("lock.reason", string(err.Reason))))
}

func (i *instruments) renewStart(l *lock.Lease) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.renewing[l] = time.Now()
}

func (i *instruments) renewEnd(l *lock.Lease, err error) {
	i.mu.Lock()
	began, known := i.renewing[l]
	delete(i.renewing, l)
	i.mu.Unlock()
	outcome := "unknown"
	switch {
	case err == nil:
		outcome = "ok"
	case errors.Is(err, lock.ErrLost):
		outcome = "lost"
	}
	by := i.attributes(l.Name(), attribute.String("lock.outcome", outcome))
	i.renewed.Add(context.Background(), 1, by)
	if known { // of two concurrent renewals of a lease, only one is timed
		i.renewal.Record(context.Background(), time.Since(began).Seconds(), by)
	}
}
