package dynamodb

import (
	"maps"
	"regexp"
	"slices"
	"strings"
)

// parameters holds the placeholder names and values of a request, and tracks their
// use.
type parameters struct {
	names  map[string]string
	values map[string]value
	used   map[string]bool
}

// placeholders are the request fields that expressions refer to.
type placeholders struct {
	ExpressionAttributeNames  map[string]string
	ExpressionAttributeValues map[string]value
}

var placeholder = regexp.MustCompile(`^[#:][A-Za-z0-9_]+$`)

// open validates the placeholders of a request. A nil expression is absent.
func (p placeholders) open(expressions ...*string) (*parameters, error) {
	expects := slices.ContainsFunc(expressions, func(e *string) bool { return e != nil })
	switch {
	case !expects && p.ExpressionAttributeNames != nil:
		return nil, invalid("ExpressionAttributeNames can only be specified when using expressions")
	case !expects && p.ExpressionAttributeValues != nil:
		return nil, invalid("ExpressionAttributeValues can only be specified when using expressions")
	case p.ExpressionAttributeNames != nil && len(p.ExpressionAttributeNames) == 0:
		return nil, invalid("ExpressionAttributeNames must not be empty")
	case p.ExpressionAttributeValues != nil && len(p.ExpressionAttributeValues) == 0:
		return nil, invalid("ExpressionAttributeValues must not be empty")
	}
	for _, name := range slices.Sorted(maps.Keys(p.ExpressionAttributeNames)) {
		if !placeholder.MatchString(name) || name[0] != '#' {
			return nil, invalid("ExpressionAttributeNames contains invalid key: Syntax error; key: %q", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p.ExpressionAttributeValues)) {
		if !placeholder.MatchString(name) || name[0] != ':' {
			return nil, invalid("ExpressionAttributeValues contains invalid key: Syntax error; key: %q", name)
		}
	}
	return &parameters{p.ExpressionAttributeNames, p.ExpressionAttributeValues, map[string]bool{}}, nil
}

// close returns an error if a placeholder is unused.
func (p *parameters) close() error {
	used := func(name string) bool { return p.used[name] }
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(p.names)), used)
	values := slices.DeleteFunc(slices.Sorted(maps.Keys(p.values)), used)
	switch {
	case len(names) > 0:
		return invalid("Value provided in ExpressionAttributeNames unused in expressions: keys: {%s}", strings.Join(names, ", "))
	case len(values) > 0:
		return invalid("Value provided in ExpressionAttributeValues unused in expressions: keys: {%s}", strings.Join(values, ", "))
	}
	return nil
}
