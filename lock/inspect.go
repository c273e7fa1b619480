package lock

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

// Info is a snapshot of a lock's records. Its holders and waiters may have died since.
type Info struct {
	Name string
	// Token is the fencing token of the last grant, or 0 if there was none.
	Token uint64
	// Mode is that of the holders, or empty if there are none.
	Mode    Mode
	Holders []HolderInfo
	// Queue lists the waiters in the order of their turns. A client has one entry, however
	// many of its goroutines wait. It is empty if the queue cannot be read.
	Queue []WaiterInfo
	// Data and Attributes were stored by a holder and outlive its lease.
	Data       []byte
	Attributes map[string]string
	Revision   Revision
}

// Held reports whether the record names a holder.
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

// WaiterInfo describes one waiter.
type WaiterInfo struct {
	Owner string
	Mode  Mode
	Seq   uint64 // heartbeat sequence number; increases while the waiter is alive
}

// Inspect reads the records of a lock without trying to acquire it. For a lock that was
// never granted it returns an Info with token 0. The error is the store's or a *FormatError.
// With WithoutQueue it reads only the lock's own record; it ignores other options.
func (c *Client) Inspect(ctx context.Context, name string, opts ...Option) (Info, error) {
	if err := checkName(name); err != nil {
		return Info{}, err
	}
	return c.inspect(ctx, name, opts...)
}

func (c *Client) inspect(ctx context.Context, name string, opts ...Option) (Info, error) {
	k := c.newClaim(name, 0, parseOptions(opts))
	defer c.locals.close(k.local)
	read := k.readBoth
	if k.o.unqueued {
		read = k.read
	}
	r := read(ctx)
	if err := r.err(); err != nil {
		return Info{}, fmt.Errorf("inspect lock %q: %w", name, err)
	}
	v := r.view
	info := Info{Name: name, Token: v.token, Revision: v.rev, Data: slices.Clone(v.data), Attributes: map[string]string{}}
	maps.Copy(info.Attributes, v.attributes)
	for _, h := range v.holders {
		holder := HolderInfo{ID: h.id, Owner: h.owner, TTL: h.ttl, Seq: h.seq}
		if h.renewedMillis != 0 {
			holder.Renewed = time.UnixMilli(h.renewedMillis).UTC()
		}
		info.Mode, info.Holders = h.mode, append(info.Holders, holder)
	}
	for _, t := range k.position(v, c.rt.Now()).ahead {
		info.Queue = append(info.Queue, WaiterInfo{t.owner, t.mode, t.seq})
	}
	return info, nil
}

// WaitersForAny returns the clients that wait in AcquireAny for several locks, in the order of their
// turns. The error is as for Inspect.
func (c *Client) WaitersForAny(ctx context.Context, names []string) ([]WaiterInfo, error) {
	if len(names) == 0 {
		return nil, nil
	}
	gate, err := c.inspect(ctx, gatePrefix+slices.Min(names))
	if gate.Held() {
		return slices.Insert(gate.Queue, 0, WaiterInfo{gate.Holders[0].Owner, Exclusive, gate.Holders[0].Seq}), nil
	}
	return gate.Queue, err
}

// List returns the sorted names of the locks that begin with prefix, including free ones.
// It fails with ErrRefused if the store is not a Lister. Only ctx bounds the request.
func (c *Client) List(ctx context.Context, prefix string) ([]string, error) {
	lister, ok := c.store.(Lister)
	if !ok {
		return nil, fmt.Errorf("list locks: %w: %T cannot list its keys", ErrRefused, c.store)
	}
	names, err := lister.List(ctx, prefix)
	if err != nil {
		return nil, fmt.Errorf("list locks %q: %w", prefix, err)
	}
	names = slices.DeleteFunc(names, IsAdvisory)
	slices.Sort(names)
	return names, nil
}

// ForceRelease removes the holders in info, a result of Inspect, without waiting for their
// leases to end. It is for an operator who knows that they are gone. A live holder considers
// its lease valid until its next renewal; only fencing tokens protect a resource from it.
// Its Release may return nil without having stored its data.
//
// It retries conflicts until ctx is done. The error matches ErrConflict if the lock has only
// other holders by now.
func (c *Client) ForceRelease(ctx context.Context, info Info) error {
	if err := checkName(info.Name); err != nil {
		return err
	}
	k := c.newClaim(info.Name, 0, options{})
	defer c.locals.close(k.local)
	listed := func(e entry) bool {
		return slices.ContainsFunc(info.Holders, func(h HolderInfo) bool { return h.ID == e.id })
	}
	for {
		r := k.update(ctx, func(v *view, _ time.Duration) (state, bool) {
			return v.without(listed), slices.ContainsFunc(v.holders, listed)
		})
		if err := r.err(); err != nil {
			if r.outcome != notApplied {
				err = indefinite(err)
			}
			return fmt.Errorf("force release of lock %q: %w", info.Name, err)
		}
		switch present := slices.ContainsFunc(r.view.holders, listed); {
		case r.outcome == applied, len(r.view.holders) == 0, r.outcome == inDoubt && !present:
			return nil
		case !present:
			return fmt.Errorf("force release of lock %q: it is now held by %q with token %d: %w",
				info.Name, r.view.holders[0].owner, r.view.token, ErrConflict)
		}
	}
}

// Prune deletes the records of a free lock if its token is less than Config.FirstToken and it has
// no data, and reports whether it did. If every client of the lock has that FirstToken, the lock
// has not been granted since they got it, and its next token is the same with or without a
// record. Otherwise Prune makes tokens repeat.
func (c *Client) Prune(ctx context.Context, name string) (bool, error) {
	info, err := c.Inspect(ctx, name)
	inUse := info.Held() || len(info.Data)+len(info.Attributes) > 0
	old := info.Revision != "" && info.Token < c.cfg.FirstToken
	if err != nil || inUse || !old {
		return false, err
	}
	_, _, err = c.put(ctx, name, info.Revision, nil)
	if errors.Is(err, ErrConflict) || errors.Is(err, ErrNotFound) {
		return false, nil
	} else if err != nil {
		return false, fmt.Errorf("prune lock %q: %w", name, err)
	}
	for _, prefix := range []string{queuePrefix, inboxPrefix, gatePrefix, queuePrefix + gatePrefix, inboxPrefix + gatePrefix} { // a dead waiter may have left them
		if rec, _ := c.get(ctx, prefix+name); rec.Revision != "" {
			_, _, _ = c.put(ctx, prefix+name, rec.Revision, nil)
		}
	}
	return true, nil
}
