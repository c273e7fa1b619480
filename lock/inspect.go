package lock

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"
)

// Info is the state of a lock. Its holders and waiters may have died since. With readers or waiters it
// takes several reads, and is not a snapshot.
type Info struct {
	Name string
	// Token is the fencing token of the holders. If there are none, no grant has had a greater one.
	Token uint64
	// Mode is that of the holders, or empty if there are none.
	Mode    Mode
	Holders []HolderInfo
	// Queue lists the waiters in order: a writer that waits for readers to leave and then, if the
	// Client has Config.Fair, those that have a ticket.
	Queue []WaiterInfo
	// Data and Attributes were stored by a holder and outlive its lease.
	Data       []byte
	Attributes map[string]string
	Revision   Revision
}

// Held reports whether the lock has a holder.
func (i Info) Held() bool { return len(i.Holders) > 0 }

// HolderInfo describes one holder.
type HolderInfo struct {
	ID    string
	Owner string
	TTL   time.Duration
	Seq   uint64 // heartbeat sequence number; increases with each renewal
	// Renewed is when it sent that heartbeat, by its own wall clock, or zero if it did not say.
	Renewed time.Time
}

// WaiterInfo describes one waiter, and the lease that keeps its place.
type WaiterInfo struct {
	HolderInfo
	Mode Mode
}

func holderInfo(v *view) HolderInfo {
	info := HolderInfo{ID: v.Holder.ID, Owner: v.Holder.Owner, TTL: v.Holder.ttl(), Seq: v.Beat}
	if v.Holder.RenewedMillis != 0 {
		info.Renewed = time.UnixMilli(v.Holder.RenewedMillis).UTC()
	}
	return info
}

// operate runs f, an operator's call, in a session whose requests give up like those of TryAcquire.
func (c *Client) operate(ctx context.Context, verb, name string, f func(context.Context, *session) error) error {
	err := CheckName(name)
	if err == nil {
		err = f(context.WithValue(ctx, givesUpKey{}, true), c.newSession(name))
	}
	if err != nil {
		return fmt.Errorf("%s lock %q: %w", verb, name, err)
	}
	return nil
}

// Inspect reads a lock without trying to acquire it. For a lock that was never granted it returns an
// Info with token 0. The error matches ErrRefused, as a *FormatError does, or ErrUnreachable as for
// TryAcquire. Otherwise it is the cause of ctx.
func (c *Client) Inspect(ctx context.Context, name string) (info Info, err error) {
	err = c.operate(ctx, "inspect", name, func(ctx context.Context, s *session) (err error) {
		info, err = s.inspect(ctx)
		return err
	})
	return info, err
}

func (s *session) inspect(ctx context.Context) (Info, error) {
	v, err := s.read(ctx, s.name)
	if err != nil {
		return Info{}, err
	}
	holders, token, err := s.holders(ctx, v)
	var queue []ticket
	if err == nil && s.cfg.Fair {
		queue, err = s.tickets(ctx)
	}
	if err != nil {
		return Info{}, err
	}
	info := Info{Name: s.name, Token: token, Revision: v.revision, Data: v.Data, Attributes: map[string]string{}}
	maps.Copy(info.Attributes, v.Attributes)
	for _, key := range holders {
		info.Mode = Exclusive
		if key != v {
			info.Mode = Shared
		}
		info.Holders = append(info.Holders, holderInfo(key))
	}
	if v.Holder != nil && len(v.Readers) > 0 {
		info.Queue = append(info.Queue, WaiterInfo{holderInfo(v), Exclusive})
	}
	for _, t := range queue {
		// A ticket is deleted a moment after its waiter has got into the record.
		if t.Holder != nil && !v.names(t.Holder.ID) && !slices.Contains(v.Readers, t.Holder.ID) {
			info.Queue = append(info.Queue, WaiterInfo{holderInfo(t.view), t.mode})
		}
	}
	return info, nil
}

// List returns the sorted names of the locks that begin with prefix, including free ones and those
// of which only a reader's key or a ticket is left. It fails with ErrRefused if the store is not a
// Lister. Only ctx bounds its requests.
func (c *Client) List(ctx context.Context, prefix string) ([]string, error) {
	lister, ok := c.link.store.(Lister)
	if !ok {
		return nil, fmt.Errorf("list locks: %w: %T cannot list its keys", ErrRefused, c.link.store)
	}
	prefixes := []string{prefix}
	if prefix != "" {
		prefixes = append(prefixes, queuePrefix+url.PathEscape(prefix), readersPrefix+url.PathEscape(prefix))
	}
	found := map[string]bool{}
	for _, p := range prefixes {
		keys, err := lister.List(ctx, p)
		if err != nil {
			return nil, fmt.Errorf("list locks %q: %w", prefix, err)
		}
		for _, name := range keys {
			if IsAuxiliary(name) {
				name, _ = url.PathUnescape(strings.Split(name, "/")[1])
			}
			if name != "" && strings.HasPrefix(name, prefix) {
				found[name] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(found)), nil
}

// ForceRelease removes the holders in info, a result of Inspect, without waiting for their leases to
// end. It is for an operator who knows that they are gone, and is the only write that breaks the rule
// of waiting for a ttl. A live holder considers its lease valid until its next renewal; only fencing
// tokens protect a resource from it. A reader that releases before then may not learn of it.
//
// If info has no holder, ForceRelease removes the waiters in its Queue, since they keep others out too.
// One that is alive loses its place, and goes on waiting.
//
// The error matches ErrConflict if the lock has only other holders by now. Others are as for Inspect.
func (c *Client) ForceRelease(ctx context.Context, info Info) error {
	return c.operate(ctx, "force release of", info.Name, func(ctx context.Context, s *session) error {
		remove := s.removeWaiters
		if info.Held() {
			remove = s.removeHolders
		}
		if removed, err := remove(ctx, info); removed || err != nil {
			return err
		}
		now, err := s.inspect(ctx)
		if err == nil && now.Held() {
			return fmt.Errorf("it is now held by %q with token %d: %w", now.Holders[0].Owner, now.Token, ErrConflict)
		}
		return err
	})
}

// removeHolders removes the holders in info, and reports whether any was still there.
func (s *session) removeHolders(ctx context.Context, info Info) (removed bool, _ error) {
	for _, h := range info.Holders {
		key := s.name
		if info.Mode == Shared {
			key = s.readerKey(h.ID)
		}
		found, err := s.force(ctx, key, func(v *view) bool { return v.names(h.ID) })
		if err != nil {
			return false, err
		}
		removed = removed || found
	}
	return removed, nil
}

// removeWaiters removes the waiters in info. It reports whether one of them had the lock's record. A
// ticket does not count, since others may hold the lock in spite of it.
func (s *session) removeWaiters(ctx context.Context, info Info) (removed bool, err error) {
	if len(info.Queue) == 0 {
		return false, nil
	}
	waits := func(v *view) bool {
		return slices.ContainsFunc(info.Queue, func(w WaiterInfo) bool { return v.names(w.ID) })
	}
	var queue []ticket
	if s.cfg.Fair {
		queue, err = s.tickets(ctx)
	}
	for _, t := range slices.Backward(queue) { // so that no waiter gets its turn meanwhile
		if err == nil && waits(t.view) {
			_, err = s.force(ctx, t.key, waits)
		}
	}
	if err != nil {
		return false, err
	}
	// A writer without readers has been granted the lock since.
	return s.force(ctx, s.name, func(v *view) bool { return waits(v) && len(v.Readers) > 0 })
}

// force removes the holder of key while unwanted returns true, and reports whether it ever did.
func (s *session) force(ctx context.Context, key string, unwanted func(*view) bool) (removed bool, err error) {
	_, err = s.update(ctx, key, nil, func(v *view) (*record, error) {
		if !unwanted(v) {
			return nil, errUnchanged
		}
		removed = true // the write is repeated until the holder is gone
		if isTicket(key) {
			return nil, nil
		}
		return v.withoutHolder(), nil
	})
	return removed, err
}

// Prune deletes the tickets and readers' keys that crashed clients have left behind at a lock. If there
// are such keys, it watches each until its next renewal, or for its ttl. For this the store must be a
// Scanner, or else a Lister, whose requests only ctx bounds.
//
// Prune also deletes the lock's record if the lock is free, has no data, and has a token less than
// Config.FirstToken, and reports whether it did. If every client of the lock has that FirstToken, the
// lock has not been granted since they got it, and its next token is the same with or without a
// record. Otherwise Prune makes tokens repeat. Errors are as for Inspect.
func (c *Client) Prune(ctx context.Context, name string) (deleted bool, err error) {
	err = c.operate(ctx, "prune", name, func(ctx context.Context, s *session) error {
		keys, err := s.auxiliaryKeys(ctx)
		if err == nil {
			err = parallel(s.rt, len(keys), func(i int) error { return s.deleteIfDead(ctx, keys[i]) })
		}
		if err != nil {
			return err
		}
		v, err := s.update(ctx, name, nil, func(v *view) (*record, error) {
			inUse := v.Holder != nil || len(v.Data)+len(v.Attributes) > 0
			if inUse || v.revision == "" || v.Token >= s.cfg.FirstToken {
				return nil, errUnchanged
			}
			if evicted, err := s.evictOpen(ctx, v.Readers, make([]*view, len(v.Readers))); err != nil {
				return nil, err
			} else if len(evicted.remaining(v.Readers)) > 0 {
				return nil, errUnchanged
			}
			deleted = true
			return nil, nil
		})
		deleted = deleted && err == nil && v.revision == ""
		return err
	})
	return deleted, err
}

// auxiliaryKeys returns the tickets and readers' keys of the lock, if the store can find them.
func (s *session) auxiliaryKeys(ctx context.Context) (all []string, _ error) {
	store := s.c.link.store
	for _, dir := range []string{s.dir(queuePrefix), s.dir(readersPrefix)} {
		var keys []string
		var err error
		if CanScan(store) == nil {
			var found map[string]Record
			found, err = s.repeater.scan(ctx, dir)
			keys = slices.Sorted(maps.Keys(found))
		} else if lister, ok := store.(Lister); ok {
			keys, err = lister.List(ctx, dir)
		}
		if err != nil {
			return nil, err
		}
		all = append(all, keys...)
	}
	slices.Sort(all)
	return all, nil
}

// deleteIfDead deletes key once it is open, unless its holder renews it first.
func (s *session) deleteIfDead(ctx context.Context, key string) error {
	var first *view
	_, err := s.update(ctx, key, nil, func(v *view) (*record, error) {
		if first == nil {
			first = v
		}
		switch {
		case v.revision != "" && s.isOpen(v):
			return nil, nil
		case v.revision == "" || v.revision != first.revision:
			return nil, errUnchanged
		}
		return nil, errWait
	})
	if _, foreign := errors.AsType[*FormatError](err); foreign {
		return nil // it may belong to a later release
	}
	return err
}
