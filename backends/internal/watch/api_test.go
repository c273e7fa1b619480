package watch_test

import (
	"context"

	"github.com/lockproof/lockproof/backends/internal/watch"
	"github.com/lockproof/lockproof/lock"
)

// Backends of earlier releases use this API, and a user may have a later release of
// the root module, so it must keep compiling. Extend it when the package grows;
// never change what has been released.
var (
	_ = watch.Config[int]{Run: func(*watch.Session[int]) {}, MaxKeySessions: 1}
	_ = watch.Wait[int]{
		Key:     "",
		After:   lock.Revision(""),
		Differs: func(int) bool { return false },
		Read:    func(context.Context) (int, error) { return 0, nil },
		Newer:   func(_, _ int) bool { return false },
		Known:   new(int),
	}

	_ func(watch.Config[int]) *watch.Hub[int]                              = watch.NewHub[int]
	_ func(*watch.Hub[int], context.Context, watch.Wait[int]) (int, error) = (*watch.Hub[int]).Wait
	_ func(*watch.Hub[int])                                                = (*watch.Hub[int]).Close
	_ func(*watch.Session[int]) string                                     = (*watch.Session[int]).Key
	_ func(*watch.Session[int]) context.Context                            = (*watch.Session[int]).Context
	_ func(*watch.Session[int])                                            = (*watch.Session[int]).Ready
	_ func(*watch.Session[int], error)                                     = (*watch.Session[int]).Fail
	_ func(*watch.Session[int], string, int)                               = (*watch.Session[int]).Deliver
	_ func(*watch.Session[int], func(string) int)                          = (*watch.Session[int]).DeliverAll
	_ func(*watch.Session[int], string)                                    = (*watch.Session[int]).Wake
	_ func(*watch.Session[int])                                            = (*watch.Session[int]).WakeAll
	_ func(*watch.Session[int], error)                                     = (*watch.Session[int]).End
)
