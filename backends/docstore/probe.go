package docstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/lockproof/lockproof/lock"
)

// probePrefix is the key prefix of the documents with which Open probes a
// collection.
const probePrefix = "lockproof-open-"

// probeCollection checks the package's assumptions by creating, updating, deleting
// and recreating a document. It takes about 15 requests.
func (s *Store) probeCollection(ctx context.Context) error {
	key := probePrefix + newVersion()
	// Read first: with the wrong key field, a driver would create a document under a
	// generated key.
	switch _, err := s.get(ctx, key); {
	case err == nil:
		return fmt.Errorf("%w: the collection has a document for a random key", lock.ErrRefused)
	case !errors.Is(err, lock.ErrNotFound):
		return fmt.Errorf("read of a document that does not exist (is the key field %q, as Config.KeyField says?): %w", s.config.KeyField, err)
	}
	p := probe{store: s, key: key}
	err := p.checkLifecycle(ctx)
	if err != nil && p.current != "" {
		_ = s.delete(ctx, key, p.current)
	}
	return err
}

// probe tracks the probe document.
type probe struct {
	store   *Store
	key     string
	current lock.Revision
	seen    []lock.Revision // all revisions so far
}

// checkLifecycle creates and updates the document, checks that a stale write
// conflicts, and deletes it. It then recreates it, which must give it a new revision.
func (p *probe) checkLifecycle(ctx context.Context) error {
	if err := p.write(ctx, ""); err != nil {
		return err
	}
	if err := p.store.checkDriver(ctx, p.current); err != nil {
		return err
	}
	first := p.current
	if err := p.write(ctx, first); err != nil {
		return err
	}
	_, err := p.store.CompareAndSwap(ctx, p.key, first, []byte("stale"))
	switch {
	case err == nil:
		return fmt.Errorf("%w: the collection overwrote a document despite a stale revision", lock.ErrRefused)
	case !errors.Is(err, lock.ErrConflict):
		return err
	}
	if err := p.delete(ctx); err != nil {
		return err
	}
	if err := p.write(ctx, ""); err != nil {
		return err
	}
	return p.delete(ctx)
}

// delete deletes the document and checks that it is gone.
func (p *probe) delete(ctx context.Context) error {
	if err := p.store.delete(ctx, p.key, p.current); err != nil {
		return err
	}
	p.current = ""
	switch _, err := p.store.get(ctx, p.key); {
	case err == nil:
		return fmt.Errorf("%w: a document that was deleted can still be read; are the reads strongly consistent?", lock.ErrRefused)
	case !errors.Is(err, lock.ErrNotFound):
		return fmt.Errorf("cannot check that a deleted document is gone: %w", err)
	}
	return nil
}

// write always writes the same value, to detect revisions that depend only on the
// value.
func (p *probe) write(ctx context.Context, old lock.Revision) error {
	revision, err := p.store.CompareAndSwap(ctx, p.key, old, []byte("probe"))
	if errors.Is(err, errRevisionUnset) {
		return fmt.Errorf("%w: %w", lock.ErrRefused, err)
	}
	if err != nil {
		return err
	}
	p.current = revision
	if slices.Contains(p.seen, revision) {
		return fmt.Errorf("%w: the collection reused the revision %q for one key", lock.ErrRefused, revision)
	}
	p.seen = append(p.seen, revision)
	if _, err := p.store.parse(revision); err != nil {
		return fmt.Errorf("%w: the collection cannot parse its own revision %q: %w", lock.ErrRefused, revision, err)
	}
	record, err := p.store.Get(ctx, p.key)
	if err != nil && !errors.Is(err, lock.ErrNotFound) {
		return err
	}
	if err != nil || record.Revision != revision || string(record.Value) != "probe" {
		return fmt.Errorf("%w: a document that was written was read as %q at %q; are the reads strongly consistent? (error: %v)",
			lock.ErrRefused, record.Value, record.Revision, err)
	}
	return nil
}

// checkDriver runs driver-specific checks, selected by the type of the revisions.
func (s *Store) checkDriver(ctx context.Context, revision lock.Revision) error {
	parsed, err := s.parse(revision)
	if err != nil {
		return err
	}
	switch parsed := parsed.(type) {
	case string:
		if s.config.BeforeRead == nil && !s.config.ConsistentReads {
			return s.checkRisks(ctx, "the collection's revisions are strings, like those of MongoDB, whose reads may be stale; "+
				"make them strongly consistent and set Config.ConsistentReads, or use backends/mongodb")
		}
	case int64:
		return s.checkCounter(ctx, parsed)
	}
	return nil
}

// checkCounter checks that a collection-wide revision counter, like memdocstore's,
// is ahead of all stored revisions. Apart from concurrent writes, latest must be
// the highest. Otherwise the counter has restarted and will repeat revisions.
func (s *Store) checkCounter(ctx context.Context, latest int64) error {
	highest, err := s.highest(ctx)
	if err != nil {
		return err
	}
	if highest <= latest {
		return nil
	}
	// Rule out concurrent writes: they are all older than a new write.
	doc := s.document(probePrefix+newVersion(), []byte("probe"))
	if _, err := s.write(ctx, doc, nil); err != nil {
		return classifyWrite(ctx, err)
	}
	current, _ := doc[s.config.RevisionField].(int64)
	if err := s.coll.Delete(ctx, doc); err != nil {
		return classifyWrite(ctx, err)
	}
	if highest > current {
		return fmt.Errorf("%w: a document has the revision %d and a new one %d: the revision counter has restarted, as memdocstore's does when it loads a file, and will repeat revisions; start with an empty collection", lock.ErrRefused, highest, current)
	}
	return nil
}

// highest returns the highest revision of all documents.
func (s *Store) highest(ctx context.Context) (int64, error) {
	var highest int64
	all := s.coll.Query().Get(ctx)
	defer all.Stop()
	for {
		doc := map[string]any{s.config.RevisionField: nil}
		err := all.Next(ctx, doc)
		if errors.Is(err, io.EOF) {
			return highest, nil
		}
		if err != nil {
			return 0, classifyRead(ctx, err)
		}
		if revision, ok := doc[s.config.RevisionField].(int64); ok {
			highest = max(highest, revision)
		}
	}
}
