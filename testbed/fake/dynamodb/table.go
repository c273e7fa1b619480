package dynamodb

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// table is a table and the recent versions of its items.
type table struct {
	description tableDescription
	keys        []key // the partition key, and the sort key if there is one
	rows        map[string][]version
}

// key is an attribute that is part of the primary key.
type key struct {
	name    string
	kind    kind
	maxSize int // bytes
}

// Size limits of an item, in bytes.
const (
	maxPartitionKey = 2048
	maxSortKey      = 1024
	maxItem         = 400 << 10
)

// version is the state of an item from a given time on. A nil row means that it was
// deleted.
type version struct {
	since time.Duration
	row   item
}

type keyElement struct{ AttributeName, KeyType string }

type attributeDefinition struct{ AttributeName, AttributeType string }

type throughput struct{ ReadCapacityUnits, WriteCapacityUnits int64 }

type billing struct{ BillingMode string }

// tableDescription is what CreateTable and DescribeTable return.
type tableDescription struct {
	TableName, TableArn, TableStatus string
	KeySchema                        []keyElement
	AttributeDefinitions             []attributeDefinition
	CreationDateTime                 float64
	ProvisionedThroughput            throughput
	BillingModeSummary               *billing `json:",omitempty"`
	DeletionProtectionEnabled        bool
	ItemCount, TableSizeBytes        int
}

// createTableRequest is CreateTableInput without indexes and streams. Tags and
// TableClass are ignored.
type createTableRequest struct {
	TableName                 string
	KeySchema                 []keyElement
	AttributeDefinitions      []attributeDefinition
	BillingMode, TableClass   string
	ProvisionedThroughput     *throughput
	DeletionProtectionEnabled bool
	Tags                      []struct{ Key, Value string }
}

// CreateTable creates a table with a string partition key, unless it exists.
func (s *Server) CreateTable(name, partitionKey string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tables[name] != nil {
		return nil
	}
	_, err := s.createTable(&createTableRequest{
		TableName: name, BillingMode: onDemand,
		KeySchema: []keyElement{{partitionKey, "HASH"}}, AttributeDefinitions: []attributeDefinition{{partitionKey, string(kindString)}},
	})
	return err
}

const onDemand = "PAY_PER_REQUEST"

var tableName = regexp.MustCompile(`^[A-Za-z0-9_.-]{3,255}$`)

func (s *Server) createTable(r *createTableRequest) (any, error) {
	if !tableName.MatchString(r.TableName) {
		return nil, errTableName(r.TableName)
	}
	t := &table{rows: map[string][]version{}}
	for i, k := range r.KeySchema {
		d := slices.IndexFunc(r.AttributeDefinitions, func(d attributeDefinition) bool { return d.AttributeName == k.AttributeName })
		if d < 0 || i > 1 || k.KeyType != []string{"HASH", "RANGE"}[i] || !kind(r.AttributeDefinitions[d].AttributeType).ordered() {
			return nil, invalid("One or more parameter values were invalid: the key schema does not fit the attribute definitions")
		}
		t.keys = append(t.keys, key{k.AttributeName, kind(r.AttributeDefinitions[d].AttributeType), []int{maxPartitionKey, maxSortKey}[i]})
	}
	switch {
	case len(t.keys) == 0 || len(t.keys) == 2 && t.keys[0].name == t.keys[1].name:
		return nil, invalid("1 validation error detected: a key schema has a partition key, and at most one sort key")
	case len(r.AttributeDefinitions) != len(t.keys):
		return nil, invalid("One or more parameter values were invalid: Number of attributes in KeySchema does not exactly match number of attributes defined in AttributeDefinitions")
	case r.BillingMode == onDemand == (r.ProvisionedThroughput != nil):
		return nil, invalid("One or more parameter values were invalid: ReadCapacityUnits and WriteCapacityUnits must be specified when BillingMode is PROVISIONED, and only then")
	case s.tables[r.TableName] != nil:
		return nil, &apiError{kind: inUse, message: "Table already exists: " + r.TableName}
	}
	t.description = tableDescription{
		TableName: r.TableName, TableArn: "arn:aws:dynamodb:ddblocal:000000000000:table/" + r.TableName, TableStatus: "ACTIVE",
		KeySchema: r.KeySchema, AttributeDefinitions: r.AttributeDefinitions, DeletionProtectionEnabled: r.DeletionProtectionEnabled,
		CreationDateTime: s.config.Now().Seconds(),
	}
	if r.ProvisionedThroughput != nil {
		t.description.ProvisionedThroughput = *r.ProvisionedThroughput
	} else {
		t.description.BillingModeSummary = &billing{onDemand}
	}
	s.tables[r.TableName] = t
	return map[string]any{"TableDescription": t.description}, nil
}

func errTableName(name string) error {
	if strings.HasPrefix(name, "arn:") {
		return notSupported("a table by its ARN (%s)", name)
	}
	return invalid("Invalid table/index name.  Table/index names must be between 3 and 255 characters long, and may contain only the characters a-z, A-Z, 0-9, '_', '-', and '.'")
}

type tableRequest struct{ TableName string }

func (s *Server) describeTable(r *tableRequest) (any, error) {
	t, err := s.table(r.TableName)
	if err != nil {
		return nil, err
	}
	return map[string]any{"Table": t.description}, nil
}

func (s *Server) deleteTable(r *tableRequest) (any, error) {
	t, err := s.table(r.TableName)
	switch {
	case err != nil:
		return nil, err
	case t.description.DeletionProtectionEnabled:
		return nil, invalid("Resource cannot be deleted as it is currently protected against deletion. Disable deletion protection first.")
	}
	delete(s.tables, r.TableName)
	t.description.TableStatus = "DELETING"
	return map[string]any{"TableDescription": t.description}, nil
}

// listTablesRequest is ListTablesInput.
type listTablesRequest struct {
	ExclusiveStartTableName string
	Limit                   int
}

func (s *Server) listTables(r *listTablesRequest) (any, error) {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(s.tables)), func(name string) bool { return name <= r.ExclusiveStartTableName })
	resp := map[string]any{"TableNames": append([]string{}, names...)}
	if r.Limit > 0 && r.Limit < len(names) {
		resp["TableNames"], resp["LastEvaluatedTableName"] = names[:r.Limit], names[r.Limit-1]
	}
	return resp, nil
}

func (s *Server) table(name string) (*table, error) {
	if !tableName.MatchString(name) {
		return nil, errTableName(name)
	}
	if t := s.tables[name]; t != nil {
		return t, nil
	}
	return nil, &apiError{kind: notFound, message: "Cannot do operations on a non-existent table"}
}

// id returns an item's key in t.rows. The item must have all key attributes.
func (t *table) id(row item) string {
	id := ""
	for _, k := range t.keys {
		id += strconv.Itoa(len(row[k.name].text)) + ":" + row[k.name].text
	}
	return id
}

// at returns the item as of the given time, or nil if it did not exist.
func (t *table) at(id string, when time.Duration) item {
	for _, v := range slices.Backward(t.rows[id]) {
		if v.since <= when {
			return v.row
		}
	}
	return nil
}

// write appends a version and drops those that no read can see anymore.
func (t *table) write(id string, row item, now time.Duration) {
	versions := t.rows[id]
	for len(versions) > 1 && versions[1].since <= now-MaxBehind {
		versions = versions[1:]
	}
	t.rows[id] = append(versions, version{now, row})
	if row == nil && len(versions) == 0 {
		delete(t.rows, id)
	}
}

// checkKey returns an error unless attributes is exactly a primary key of the
// table.
func (t *table) checkKey(attributes item) error {
	if len(attributes) != len(t.keys) {
		return errKeySchema
	}
	for _, k := range t.keys {
		if attributes[k.name].kind != k.kind {
			return errKeySchema
		}
	}
	return t.checkKeyValues(attributes)
}

var errKeySchema = invalid("The provided key element does not match the schema")

func (t *table) checkKeyValues(row item) error {
	for _, k := range t.keys {
		switch v := row[k.name]; {
		case v.kind != k.kind:
			return invalid("One or more parameter values were invalid: Missing the key %s in the item, or type mismatch for it; expected: %s", k.name, k.kind)
		case v.text == "":
			return invalid("One or more parameter values are not valid. The AttributeValue for a key attribute cannot contain an empty string value. Key: %s", k.name)
		case v.kind != kindNumber && len(v.text) > k.maxSize:
			return invalid("One or more parameter values were invalid: Size of key %s has exceeded the maximum size limit of %d bytes", k.name, k.maxSize)
		}
	}
	return nil
}
