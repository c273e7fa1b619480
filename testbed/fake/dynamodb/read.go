package dynamodb

import (
	"slices"
	"time"
)

// maxScanned limits the bytes that one request reads. DynamoDB paginates beyond
// that, which locks do not need and this package does not support.
const maxScanned = 1 << 20

type scanRequest struct {
	TableName                              string
	ConsistentRead                         bool
	FilterExpression, ProjectionExpression *string
	Select                                 string
	placeholders
	metricsParams
}

type queryRequest struct {
	KeyConditionExpression *string
	ScanIndexForward       *bool
	scanRequest
}

func (s *Server) scan(r *scanRequest) (any, error) { return s.search(r, nil, true) }

func (s *Server) query(r *queryRequest) (any, error) {
	if r.KeyConditionExpression == nil {
		return nil, invalid("Either the KeyConditions or KeyConditionExpression parameter must be specified in the request.")
	}
	return s.search(&r.scanRequest, r.KeyConditionExpression, r.ScanIndexForward == nil || *r.ScanIndexForward)
}

// search returns the items that satisfy the key condition and the filter, in key
// order.
func (s *Server) search(r *scanRequest, keys *string, forward bool) (any, error) {
	if err := r.check(); err != nil {
		return nil, err
	}
	if r.Select != "" && r.Select != "COUNT" && r.Select != "ALL_ATTRIBUTES" {
		return nil, notSupported("Select %s", r.Select)
	}
	p, err := r.open(keys, r.FilterExpression, r.ProjectionExpression)
	if err != nil {
		return nil, err
	}
	key, err := p.condition("KeyConditionExpression", keys)
	if err != nil {
		return nil, err
	}
	filter, err := p.condition("FilterExpression", r.FilterExpression)
	if err != nil {
		return nil, err
	}
	paths, err := p.projection(r.ProjectionExpression)
	if err == nil {
		err = p.close()
	}
	if err != nil {
		return nil, err
	}
	t, err := s.table(r.TableName)
	if err == nil && key != nil {
		err = t.checkKeyCondition(key)
	}
	if err != nil {
		return nil, err
	}
	if key != nil && filter != nil && t.mentionsKey(*filter) {
		return nil, invalid("Filter Expression can only contain non-primary key attributes")
	}
	rows, err := t.find(key, s.readTime(r.ConsistentRead), forward)
	if err != nil {
		return nil, err
	}
	found := []item{}
	for _, row := range rows {
		if filter.holds(row) {
			found = append(found, projected(row, paths))
		}
	}
	resp := map[string]any{"Count": len(found), "ScannedCount": len(rows)}
	if r.Select != "COUNT" {
		resp["Items"] = found
	}
	return resp, nil
}

// find returns the items that satisfied the key condition at the given time.
func (t *table) find(key *expression, when time.Duration, forward bool) ([]item, error) {
	var rows []item
	size := 0
	for id := range t.rows {
		if row := t.at(id, when); row != nil && key.holds(row) {
			rows = append(rows, row)
			size += sizeOf(row)
		}
	}
	if size > maxScanned {
		return nil, notSupported("responses of more than one page (1 MB)")
	}
	slices.SortFunc(rows, func(a, b item) int {
		for _, k := range t.keys {
			if order := compare(a[k.name], b[k.name]); order != 0 {
				return order
			}
		}
		return 0
	})
	if !forward {
		slices.Reverse(rows)
	}
	return rows, nil
}

// checkKeyCondition returns an error unless e tests the partition key for equality
// and the sort key at most once.
func (t *table) checkKeyCondition(e *expression) error {
	asked := map[string]string{}
	for _, c := range conjuncts(*e) {
		if len(c.args) < 2 || c.args[0].op != opPath || len(c.args[0].path) != 1 || !slices.Contains(keyOperators, c.op) {
			return invalid("Invalid operator used in KeyConditionExpression: %s", c.op)
		}
		name := c.args[0].path[0].name
		i := slices.IndexFunc(t.keys, func(k key) bool { return k.name == name })
		if i < 0 {
			return invalid("Query condition missed key schema element: %s", t.keys[0].name)
		}
		for _, arg := range c.args[1:] {
			if arg.op != opValue || arg.value.kind != t.keys[i].kind {
				return invalid("One or more parameter values were invalid: Condition parameter type does not match schema type")
			}
		}
		if asked[name] != "" {
			return invalid("KeyConditionExpressions must only contain one condition per key")
		}
		asked[name] = c.op
	}
	if asked[t.keys[0].name] != "=" {
		return invalid("Query key condition not supported")
	}
	return nil
}

var keyOperators = []string{"=", "<", "<=", ">", ">=", "between", "begins_with"}

// conjuncts returns the conditions that e joins with AND.
func conjuncts(e expression) []expression {
	if e.op != "and" && e.op != "()" {
		return []expression{e}
	}
	var all []expression
	for _, arg := range e.args {
		all = append(all, conjuncts(arg)...)
	}
	return all
}

// mentionsKey reports whether an expression refers to the table's key.
func (t *table) mentionsKey(e expression) bool {
	return e.op == opPath && slices.ContainsFunc(t.keys, func(k key) bool { return k.name == e.path[0].name }) ||
		slices.ContainsFunc(e.args, t.mentionsKey)
}
