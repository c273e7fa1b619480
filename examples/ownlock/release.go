//go:build !bug

package ownlock

import "context"

func (h *lease) remove(ctx context.Context) error {
	if err := h.l.env.Store.Delete(ctx, h.name, h.rev); err != nil {
		return h.classify(err)
	}
	return nil
}
