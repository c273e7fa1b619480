//go:build sdk

package conformance_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"strconv"
	"strings"
	"sync"
	"testing"

	gocloud "gocloud.dev/docstore"
	docdriver "gocloud.dev/docstore/driver"
	"gocloud.dev/gcerrors"

	"github.com/lockproof/lockproof/backends/docstore"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// brokenDriver is a docstore driver with configurable bugs that Open must detect. With
// none set it is correct.
type brokenDriver struct {
	blind      bool // ignores revisions
	perDoc     bool // counts revisions per document, from 1
	stale      bool // reads the previous version
	byContents bool // keeps the revision after a no-op write
	badParse   bool // cannot parse its own revisions
	timesOut   bool // times out on a read of a deleted document

	mu    sync.Mutex
	docs  map[any]map[string]any
	olds  map[any]map[string]any
	count int
}

// codedError is an error with a gcerrors code, like those of real drivers.
type codedError struct{ code gcerrors.ErrorCode }

func (c codedError) Error() string { return fmt.Sprint(c.code) }

func (b *brokenDriver) Key(doc docdriver.Document) (any, error) { return doc.GetField("ID") }
func (b *brokenDriver) RevisionField() string                   { return gocloud.DefaultRevisionField }
func (b *brokenDriver) As(any) bool                             { return false }
func (b *brokenDriver) ErrorAs(error, any) bool                 { return false }
func (b *brokenDriver) Close() error                            { return nil }

func (b *brokenDriver) ErrorCode(err error) gcerrors.ErrorCode {
	if c, ok := errors.AsType[codedError](err); ok {
		return c.code
	}
	return gcerrors.Unknown
}

func (b *brokenDriver) RevisionToBytes(revision any) ([]byte, error) {
	if n, ok := revision.(int64); ok {
		return strconv.AppendInt(nil, n, 10), nil
	}
	return nil, codedError{gcerrors.InvalidArgument}
}

func (b *brokenDriver) BytesToRevision(text []byte) (any, error) {
	n, err := strconv.ParseInt(string(text), 10, 64)
	if b.badParse {
		n++
	}
	return n, err
}

func (b *brokenDriver) QueryPlan(*docdriver.Query) (string, error) { return "", nil }
func (b *brokenDriver) RunGetQuery(context.Context, *docdriver.Query) (docdriver.DocumentIterator, error) {
	return emptyIterator{}, nil
}

// emptyIterator is the result of every query.
type emptyIterator struct{}

func (emptyIterator) Next(context.Context, docdriver.Document) error { return io.EOF }
func (emptyIterator) Stop()                                          {}
func (emptyIterator) As(any) bool                                    { return false }

func (b *brokenDriver) RunActions(_ context.Context, actions []*docdriver.Action, _ *docdriver.RunActionsOptions) docdriver.ActionListError {
	b.mu.Lock()
	defer b.mu.Unlock()
	errs := make([]error, len(actions))
	for i, a := range actions {
		if errs[i] = b.run(a); errs[i] != nil {
			errs[i] = gcerror(errs[i])
		}
	}
	return docdriver.NewActionListError(errs)
}

// gcerror converts a NotFound to a driver-made error that wraps no cause. It gets
// one from the library by reading a missing field.
func gcerror(err error) error {
	var c codedError
	if errors.As(err, &c) && c.code == gcerrors.NotFound {
		empty, _ := docdriver.NewDocument(map[string]any{})
		_, err := empty.GetField("none")
		return err
	}
	return err
}

func (b *brokenDriver) run(a *docdriver.Action) error {
	now := b.docs[a.Key]
	if a.Kind == docdriver.Get {
		if old, written := b.olds[a.Key]; b.stale && written {
			now = old
		}
		if _, written := b.olds[a.Key]; b.timesOut && written && now == nil {
			return codedError{gcerrors.DeadlineExceeded}
		}
		if now == nil {
			return codedError{gcerrors.NotFound}
		}
		for name, value := range now {
			if err := a.Doc.SetField(name, value); err != nil {
				return err
			}
		}
		return nil
	}
	wanted, _ := a.Doc.GetField(gocloud.DefaultRevisionField)
	switch {
	case a.Kind == docdriver.Create && now != nil:
		return codedError{gcerrors.AlreadyExists}
	case a.Kind == docdriver.Replace && now == nil:
		return codedError{gcerrors.NotFound}
	case !b.blind && wanted != nil && now != nil && now[gocloud.DefaultRevisionField] != wanted:
		return codedError{gcerrors.FailedPrecondition}
	}
	b.olds[a.Key] = now
	if a.Kind == docdriver.Delete {
		delete(b.docs, a.Key)
		return nil
	}
	doc := maps.Clone(a.Doc.Origin.(map[string]any))
	doc[gocloud.DefaultRevisionField] = b.revision(now, doc)
	b.docs[a.Key] = doc
	return a.Doc.SetField(gocloud.DefaultRevisionField, doc[gocloud.DefaultRevisionField])
}

func (b *brokenDriver) revision(now, doc map[string]any) int64 {
	switch last, _ := now[gocloud.DefaultRevisionField].(int64); {
	case b.byContents && now != nil && now["Value"] == doc["Value"]:
		return last
	case b.perDoc:
		return last + 1
	}
	b.count++
	return int64(b.count)
}

func TestDocstoreOpenDetectsBrokenDriver(t *testing.T) {
	start := func(b *brokenDriver) *gocloud.Collection {
		b.docs, b.olds = make(map[any]map[string]any), make(map[any]map[string]any)
		return closeCollectionAfter(t, gocloud.NewCollection(b), nil)
	}
	sound := start(&brokenDriver{})
	storetest.ContractWithoutScan(t, openDocstore(t, sound, docstore.Config{}), nil)
	for says, b := range map[string]*brokenDriver{
		"despite a stale revision":      {blind: true},
		"for one key":                   {perDoc: true},
		"reused the revision":           {byContents: true},
		"strongly consistent":           {stale: true},
		"cannot parse its own revision": {badParse: true},
	} {
		cannotOpen(t, start(b), docstore.Config{}, says)
	}
}

// A read that timed out says nothing about the collection.
func TestDocstoreOpenTimeoutIsIndefinite(t *testing.T) {
	b := &brokenDriver{timesOut: true, docs: make(map[any]map[string]any), olds: make(map[any]map[string]any)}
	s, err := docstore.Open(t.Context(), closeCollectionAfter(t, gocloud.NewCollection(b), nil), docstore.Config{})
	if err == nil {
		t.Fatal("Open succeeded:", s)
	}
	if errors.Is(err, lock.ErrRefused) || lock.Definite(err) || !strings.Contains(err.Error(), "cannot check") {
		t.Errorf("definite %v: %v", lock.Definite(err), err)
	}
}
