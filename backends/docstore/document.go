package docstore

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"maps"
	"strings"
	"unicode/utf8"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/lock"
)

// Fields of a document, besides its key and revision.
const (
	fieldValue   = "Value"
	fieldVersion = "Version"
	fieldDeleted = "Deleted"
)

// maxName is Firestore's limit in bytes, the lowest of the drivers; DynamoDB allows
// 2048. Source: "Usage and limits" in the Firestore documentation.
const maxName = 1500

// readablePrefix is how much is kept of a name that is too long, in bytes.
const readablePrefix = 200

// documentName maps a key to a unique document name that is valid in Firestore:
// UTF-8, without a slash, not "." or "..", and not of the form __*__. A valid key
// without percent signs, control characters or a leading "__" is unchanged.
// Otherwise the offending bytes are percent-encoded. If that makes the name too long,
// it is truncated and ends in "%-", which no other name has, and the SHA-256 of the key.
func documentName(key string) (string, error) {
	if err := outcome.CheckKey(key, maxName); err != nil {
		return "", err
	}
	var name strings.Builder
	for i := 0; i < len(key); {
		r, size := utf8.DecodeRuneInString(key[i:])
		invalid := r == utf8.RuneError && size == 1
		first := i == 0 && (key == "." || key == ".." || strings.HasPrefix(key, "__"))
		if invalid || first || r < ' ' || r == 0x7f || r == '/' || r == '%' {
			fmt.Fprintf(&name, "%%%02X", key[i])
		} else {
			name.WriteString(key[i : i+size])
		}
		i += size
	}
	if name.Len() > maxName {
		prefix := strings.ToValidUTF8(name.String()[:readablePrefix], "")
		return fmt.Sprintf("%s%%-%x", prefix, sha256.Sum256([]byte(key))), nil
	}
	return name.String(), nil
}

// request returns a document with the fields that a driver needs to find it. It
// includes a nil revision field, because drivers set that field only if it is
// present.
func (s *Store) request(name string) map[string]any {
	doc := make(map[string]any, 5+len(s.config.Fields))
	maps.Copy(doc, s.config.Fields)
	doc[s.config.KeyField] = name
	doc[s.config.RevisionField] = nil
	return doc
}

// document returns a new version of a document. A valid UTF-8 value is stored as a
// string, so that consoles show it.
func (s *Store) document(name string, value []byte) map[string]any {
	doc := s.request(name)
	doc[fieldVersion] = newVersion()
	if len(value) > 0 && utf8.Valid(value) {
		doc[fieldValue] = string(value)
	} else {
		doc[fieldValue] = append([]byte{}, value...) // the in-memory driver retains the slice
	}
	return doc
}

// tombstone returns the document that marks name as deleted.
func (s *Store) tombstone(name string) map[string]any {
	doc := s.request(name)
	doc[fieldVersion] = newVersion()
	doc[fieldDeleted] = true
	return doc
}

// storedDoc is a document as read. The zero value means that there is none.
type storedDoc struct {
	record   lock.Record
	revision any    // in the driver's representation
	version  string // never empty
	deleted  bool   // a tombstone, which has no value
}

// decode parses a document. It rejects one that was not written by a Store, because
// the document may protect something else.
func (s *Store) decode(doc map[string]any) (storedDoc, error) {
	f := storedDoc{revision: doc[s.config.RevisionField]}
	f.version, _ = doc[fieldVersion].(string)
	revision, err := s.format(f.revision)
	if err != nil || f.version == "" {
		return storedDoc{}, s.errForeign()
	}
	f.record.Revision = revision
	deleted, _ := doc[fieldDeleted].(bool)
	switch value := doc[fieldValue].(type) {
	case string:
		f.record.Value = []byte(value)
	case []byte:
		f.record.Value = bytes.Clone(value) // the in-memory driver may still own it
	case nil:
		if !deleted {
			return storedDoc{}, s.errForeign()
		}
		f.deleted = true
	default:
		return storedDoc{}, s.errForeign()
	}
	return f, nil
}

func (s *Store) errForeign() error {
	return fmt.Errorf("%w: the document was not written by this package: it needs a revision in %q, a non-empty string %q, and a string or bytes %q; delete it, or use another key or collection",
		lock.ErrRefused, s.config.RevisionField, fieldVersion, fieldValue)
}

// format converts a driver's revision to a lock.Revision. A missing revision is an
// error, because the next write would be unconditional.
func (s *Store) format(revision any) (lock.Revision, error) {
	if revision == nil {
		return "", fmt.Errorf("%w in the field %q: set Config.RevisionField to the one that it was opened with",
			errRevisionUnset, s.config.RevisionField)
	}
	text, err := s.coll.RevisionToString(revision)
	if err == nil && text == "" {
		err = fmt.Errorf("the revision %v is empty", revision)
	}
	return lock.Revision(text), err
}

// parse is the inverse of format. It returns errInvalidRevision for any other
// string, in particular one that a driver would treat as unconditional, as
// gcpfirestore does with the zero time.
func (s *Store) parse(revision lock.Revision) (any, error) {
	parsed, err := s.coll.StringToRevision(string(revision))
	if err != nil || parsed == nil {
		return nil, errInvalidRevision
	}
	if again, err := s.format(parsed); err != nil || again != revision {
		return nil, errInvalidRevision
	}
	return parsed, nil
}
