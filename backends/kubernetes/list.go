package kubernetes

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/lockproof/lockproof/lock"
)

var _ lock.Lister = (*Store)(nil)

// pageSize is the number of objects per list request.
const pageSize = 500

// List returns the keys that begin with prefix. The server sends all objects that hold records.
func (s *Store) List(ctx context.Context, prefix string) ([]string, error) {
	var keys []string
	path, selector, value := s.layout.watched()
	params := map[string]string{selector: value, "limit": strconv.Itoa(pageSize)}
	for {
		var list struct {
			Metadata struct {
				Continue string `json:"continue"`
			} `json:"metadata"`
			Items []*object `json:"items"`
		}
		r := request{verb: http.MethodGet, path: path, params: params, accept: acceptList}
		if err := s.api.do(ctx, r, &list); err != nil {
			return nil, fmt.Errorf("kubernetes: %v: list: %w", s.layout, err)
		}
		for _, o := range list.Items {
			for _, quoted := range s.layout.keys(o) {
				if key, err := strconv.Unquote(quoted); err == nil && strings.HasPrefix(key, prefix) {
					keys = append(keys, key)
				}
			}
		}
		if list.Metadata.Continue == "" {
			return keys, nil
		}
		params["continue"] = list.Metadata.Continue
	}
}

func (l *leases) keys(o *object) []string { return []string{o.Metadata.Annotations[annotationLock]} }

func (l *annotations) keys(o *object) []string {
	var keys []string
	for name, stamp := range o.Metadata.Annotations {
		if _, quoted, ok := strings.Cut(stamp, " "); ok && strings.HasPrefix(name, prefixRevision) {
			keys = append(keys, quoted)
		}
	}
	return keys
}
