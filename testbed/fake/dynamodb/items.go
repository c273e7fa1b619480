package dynamodb

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// Values of ReturnValues and related parameters.
const (
	returnNone       = "NONE"
	returnOld        = "ALL_OLD"
	returnNew        = "ALL_NEW"
	returnUpdatedOld = "UPDATED_OLD"
	returnUpdatedNew = "UPDATED_NEW"
)

// metricsParams are the parameters that request capacity metrics. Only NONE is
// supported.
type metricsParams struct{ ReturnConsumedCapacity, ReturnItemCollectionMetrics string }

func (c metricsParams) check() error {
	for _, asked := range []string{c.ReturnConsumedCapacity, c.ReturnItemCollectionMetrics} {
		if asked != "" && asked != returnNone {
			return notSupported("ReturnConsumedCapacity and ReturnItemCollectionMetrics; it was asked for %s", asked)
		}
	}
	return nil
}

type getItemRequest struct {
	TableName                string
	Key                      item
	ConsistentRead           bool
	ProjectionExpression     *string
	ExpressionAttributeNames map[string]string
	metricsParams
}

func (s *Server) getItem(r *getItemRequest) (any, error) {
	found, exists, err := s.readItem(r)
	if !exists {
		return struct{}{}, err
	}
	return map[string]any{"Item": found}, nil
}

// readItem returns the projection of one item, and whether the item exists.
func (s *Server) readItem(r *getItemRequest) (_ item, exists bool, _ error) {
	if err := r.check(); err != nil {
		return nil, false, err
	}
	p, err := placeholders{ExpressionAttributeNames: r.ExpressionAttributeNames}.open(r.ProjectionExpression)
	if err != nil {
		return nil, false, err
	}
	paths, err := p.projection(r.ProjectionExpression)
	if err == nil {
		err = p.close()
	}
	if err != nil {
		return nil, false, err
	}
	t, err := s.table(r.TableName)
	if err == nil {
		err = t.checkKey(r.Key)
	}
	if err != nil {
		return nil, false, err
	}
	row := t.at(t.id(r.Key), s.readTime(r.ConsistentRead))
	if row == nil {
		return nil, false, nil
	}
	return projected(row, paths), true, nil
}

// readTime returns the time whose state a read sees.
func (s *Server) readTime(consistent bool) time.Duration {
	if consistent {
		return s.config.Now()
	}
	return s.config.Now() - min(max(0, s.config.Behind()), MaxBehind)
}

// projected returns the attributes at paths, or the whole item if there are no
// paths.
func projected(row item, paths []path) item {
	if paths == nil {
		return row
	}
	part, _ := project(value{kind: kindMap, fields: row}, paths)
	return part.fields
}

// writeRequest holds the parameters common to all item writes.
type writeRequest struct {
	TableName                           string
	ConditionExpression                 *string
	ReturnValues                        string
	ReturnValuesOnConditionCheckFailure string
	placeholders
	metricsParams
}

type putItemRequest struct {
	Item item
	writeRequest
}

type deleteItemRequest struct {
	Key item
	writeRequest
}

type updateItemRequest struct {
	Key              item
	UpdateExpression *string
	writeRequest
}

// write is a parsed and validated write.
type write struct {
	table     *table
	condition *expression
	actions   []action
}

// prepare parses and validates a write. returns lists the valid values of
// ReturnValues.
func (s *Server) prepare(r *writeRequest, update *string, returns ...string) (w write, err error) {
	if err := r.check(); err != nil {
		return w, err
	}
	if r.ReturnValues != "" && !slices.Contains(returns, r.ReturnValues) {
		return w, invalid("ReturnValues can only be %s", strings.Join(returns, " or "))
	}
	if on := r.ReturnValuesOnConditionCheckFailure; on != "" && on != returnNone && on != returnOld {
		return w, invalid("1 validation error detected: Value '%s' at 'returnValuesOnConditionCheckFailure' failed to satisfy constraint: Member must satisfy enum value set: [ALL_OLD, NONE]", on)
	}
	p, err := r.open(r.ConditionExpression, update)
	if err != nil {
		return w, err
	}
	if w.actions, err = p.update(update); err != nil {
		return w, err
	}
	if w.condition, err = p.condition("ConditionExpression", r.ConditionExpression); err != nil {
		return w, err
	}
	if err := p.close(); err != nil {
		return w, err
	}
	w.table, err = s.table(r.TableName)
	return w, err
}

// conditionError returns the error for a write whose condition failed.
func (r *writeRequest) conditionError(old item) error {
	f := &apiError{kind: conditionFailed, message: "The conditional request failed"}
	if r.ReturnValuesOnConditionCheckFailure == returnOld {
		f.item = old
	}
	return f
}

func (s *Server) putItem(r *putItemRequest) (any, error) {
	w, err := s.prepare(&r.writeRequest, nil, returnNone, returnOld)
	if err == nil {
		err = w.table.checkRow(r.Item)
	}
	if err != nil {
		return nil, err
	}
	return s.replace(w, &r.writeRequest, w.table.id(r.Item), r.Item)
}

func (s *Server) deleteItem(r *deleteItemRequest) (any, error) {
	w, err := s.prepare(&r.writeRequest, nil, returnNone, returnOld)
	if err == nil {
		err = w.table.checkKey(r.Key)
	}
	if err != nil {
		return nil, err
	}
	return s.replace(w, &r.writeRequest, w.table.id(r.Key), nil)
}

// replace writes row, or deletes the item if row is nil, provided that the
// condition holds.
func (s *Server) replace(w write, r *writeRequest, id string, row item) (any, error) {
	now := s.config.Now()
	old := w.table.at(id, now)
	if !w.condition.holds(old) {
		return nil, r.conditionError(old)
	}
	w.table.write(id, row, now)
	if r.ReturnValues == returnOld && old != nil {
		return map[string]any{"Attributes": old}, nil
	}
	return struct{}{}, nil
}

func (s *Server) updateItem(r *updateItemRequest) (any, error) {
	w, err := s.prepare(&r.writeRequest, r.UpdateExpression, returnNone, returnOld, returnNew, returnUpdatedOld, returnUpdatedNew)
	if err == nil {
		err = w.table.checkKey(r.Key)
	}
	if err != nil {
		return nil, err
	}
	now, id := s.config.Now(), w.table.id(r.Key)
	old := w.table.at(id, now)
	if !w.condition.holds(old) {
		return nil, r.conditionError(old)
	}
	var paths []path
	for _, a := range w.actions {
		if _, isKey := r.Key[a.path[0].name]; isKey {
			return nil, invalid("One or more parameter values were invalid: Cannot update attribute %s. This attribute is part of the key", a.path[0].name)
		}
		paths = append(paths, a.path)
	}
	row := maps.Clone(r.Key)
	maps.Copy(row, old)
	if row, err = apply(w.actions, row); err == nil {
		err = w.table.checkRow(row)
	}
	if err != nil {
		return nil, err
	}
	w.table.write(id, row, now)
	var attributes item
	switch r.ReturnValues {
	case returnOld:
		attributes = old
	case returnNew:
		attributes = row
	case returnUpdatedOld:
		attributes = updated(old, paths)
	case returnUpdatedNew:
		attributes = updated(row, paths)
	}
	if len(attributes) == 0 {
		return struct{}{}, nil
	}
	return map[string]any{"Attributes": attributes}, nil
}

// updated returns the top-level attributes in which paths exist. An attribute is
// returned whole even if only part of it was written.
func updated(row item, paths []path) item {
	found := item{}
	for _, p := range paths {
		if _, exists := p.lookup(value{kind: kindMap, fields: row}); exists {
			found[p[0].name] = row[p[0].name]
		}
	}
	return found
}

// checkRow returns an error if a row cannot be stored.
func (t *table) checkRow(row item) error {
	if err := t.checkKeyValues(row); err != nil {
		return err
	}
	for _, v := range row {
		if v.depth() > maxNesting {
			return invalid("Nesting Levels have exceeded supported limits")
		}
	}
	if sizeOf(row) > maxItem {
		return invalid("Item size has exceeded the maximum allowed size")
	}
	return nil
}

// maxNesting limits the nesting depth of lists and maps.
const maxNesting = 32
