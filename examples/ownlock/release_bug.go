//go:build bug

package ownlock

import (
	"context"
	"errors"

	"github.com/lockproof/lockproof/lock"
)

// remove deletes whatever record is there, so a holder whose lease has expired frees its
// successor's lock.
func (h *lease) remove(ctx context.Context) error {
	rec, err := h.l.env.Store.Get(ctx, h.name)
	if err == nil {
		err = h.l.env.Store.Delete(ctx, h.name, rec.Revision)
	}
	if errors.Is(err, lock.ErrNotFound) {
		return nil
	}
	return err
}
