package lock_test

import (
	"testing"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

func BenchmarkAcquireReleaseUncontended(b *testing.B) {
	for name, options := range map[string][]lock.Option{"heartbeat": nil, "manual renewal": {lock.WithManualRenewal()}} {
		b.Run(name, func(b *testing.B) {
			c, err := lock.New(memory.New(), lock.Config{})
			if err != nil {
				b.Fatal(err)
			}
			b.ReportAllocs()
			for b.Loop() {
				l, err := c.Acquire(b.Context(), "k", options...)
				if err != nil {
					b.Fatal(err)
				}
				if err := l.Release(b.Context()); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func BenchmarkRenew(b *testing.B) {
	c, err := lock.New(memory.New(), lock.Config{})
	if err != nil {
		b.Fatal(err)
	}
	l, err := c.Acquire(b.Context(), "k", lock.WithManualRenewal())
	if err != nil {
		b.Fatal(err)
	}
	b.ReportAllocs()
	for b.Loop() {
		if err := l.Renew(b.Context()); err != nil {
			b.Fatal(err)
		}
	}
	if err := l.Release(b.Context()); err != nil {
		b.Fatal(err)
	}
}
