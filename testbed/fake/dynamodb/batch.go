package dynamodb

import (
	"maps"
	"slices"
)

// maxBatchKeys is DynamoDB's limit on the keys of one BatchGetItem.
const maxBatchKeys = 100

type batchGetItemRequest struct {
	RequestItems map[string]keysAndAttributes // by table
	metricsParams
}

type keysAndAttributes struct {
	Keys                     []item
	ConsistentRead           bool
	ProjectionExpression     *string
	ExpressionAttributeNames map[string]string
}

// batchGetItem reads each key as GetItem does. It never leaves keys unprocessed.
func (s *Server) batchGetItem(r *batchGetItemRequest) (any, error) {
	if err := r.check(); err != nil {
		return nil, err
	}
	total := 0
	for _, request := range r.RequestItems {
		total += len(request.Keys)
	}
	switch {
	case len(r.RequestItems) == 0:
		return nil, invalid("The requestItems parameter is required for BatchGetItem")
	case total > maxBatchKeys:
		return nil, invalid("Too many items requested for the BatchGetItem call")
	}
	responses := map[string][]item{}
	// Sorted, because stale reads draw from the simulator's random choices.
	for _, name := range slices.Sorted(maps.Keys(r.RequestItems)) {
		items, err := s.getItems(name, r.RequestItems[name])
		if err != nil {
			return nil, err
		}
		responses[name] = items
	}
	return map[string]any{"Responses": responses, "UnprocessedKeys": struct{}{}}, nil
}

// getItems returns those of the requested items that exist in a table.
func (s *Server) getItems(tableName string, r keysAndAttributes) ([]item, error) {
	if len(r.Keys) == 0 {
		return nil, invalid("The list of keys in RequestItems for BatchGetItem is required: %s has empty list", tableName)
	}
	items, seen := []item{}, map[string]bool{}
	for _, key := range r.Keys {
		found, exists, err := s.readItem(&getItemRequest{
			TableName: tableName, Key: key, ConsistentRead: r.ConsistentRead,
			ProjectionExpression: r.ProjectionExpression, ExpressionAttributeNames: r.ExpressionAttributeNames,
		})
		if err != nil {
			return nil, err
		}
		id := s.tables[tableName].id(key)
		if seen[id] {
			return nil, invalid("Provided list of item keys contains duplicates")
		}
		seen[id] = true
		if exists {
			items = append(items, found)
		}
	}
	return items, nil
}
