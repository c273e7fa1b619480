package dynamodb

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// table is a table with its rows.
type table struct {
	description tableDescription
	keys        []key // the partition key, and the sort key if there is one
	rows        map[string][]version
}

// key is an attribute that is part of the primary key.
type key struct {
	name string
	kind kind
	most int // bytes
}

// Limits of a row.
const (
	mostPartitionKey = 2048
	mostSortKey      = 1024
	mostRow          = 400 << 10
)

// version is a row from a moment on; without attributes there was none.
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

// createTableRequest is CreateTableInput without indexes and streams. Tags and a class change nothing.
type createTableRequest struct {
	TableName                 string
	KeySchema                 []keyElement
	AttributeDefinitions      []attributeDefinition
	BillingMode, TableClass   string
	ProvisionedThroughput     *throughput
	DeletionProtectionEnabled bool
	Tags                      []struct{ Key, Value string }
}

// CreateTable makes a table whose partition key is a string, unless it exists.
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
		t.keys = append(t.keys, key{k.AttributeName, kind(r.AttributeDefinitions[d].AttributeType), []int{mostPartitionKey, mostSortKey}[i]})
	}
	switch {
	case len(t.keys) == 0 || len(t.keys) == 2 && t.keys[0].name == t.keys[1].name:
		return nil, invalid("1 validation error detected: a key schema has a partition key, and at most one sort key")
	case len(r.AttributeDefinitions) != len(t.keys):
		return nil, invalid("One or more parameter values were invalid: Number of attributes in KeySchema does not exactly match number of attributes defined in AttributeDefinitions")
	case r.BillingMode == onDemand == (r.ProvisionedThroughput != nil):
		return nil, invalid("One or more parameter values were invalid: ReadCapacityUnits and WriteCapacityUnits must be specified when BillingMode is PROVISIONED, and only then")
	case s.tables[r.TableName] != nil:
		return nil, &failure{kind: inUse, message: "Table already exists: " + r.TableName}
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
		return cannot("a table by its ARN (%s)", name)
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

// listTablesRequest asks for the names from one on.
type listTablesRequest struct {
	ExclusiveStartTableName string
	Limit                   int
}

func (s *Server) listTables(r *listTablesRequest) (any, error) {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(s.tables)), func(name string) bool { return name <= r.ExclusiveStartTableName })
	answer := map[string]any{"TableNames": append([]string{}, names...)}
	if r.Limit > 0 && r.Limit < len(names) {
		answer["TableNames"], answer["LastEvaluatedTableName"] = names[:r.Limit], names[r.Limit-1]
	}
	return answer, nil
}

func (s *Server) table(name string) (*table, error) {
	if !tableName.MatchString(name) {
		return nil, errTableName(name)
	}
	if t := s.tables[name]; t != nil {
		return t, nil
	}
	return nil, &failure{kind: notFound, message: "Cannot do operations on a non-existent table"}
}

// id returns the name of a row in the table's rows. The row has attributes for the whole key.
func (t *table) id(row item) string {
	id := ""
	for _, k := range t.keys {
		id += strconv.Itoa(len(row[k.name].text)) + ":" + row[k.name].text
	}
	return id
}

// at returns the row as it was at a time, or nil if there was none.
func (t *table) at(id string, when time.Duration) item {
	for _, v := range slices.Backward(t.rows[id]) {
		if v.since <= when {
			return v.row
		}
	}
	return nil
}

// write makes row the latest version, and forgets those that no read can see any more.
func (t *table) write(id string, row item, now time.Duration) {
	versions := t.rows[id]
	for len(versions) > 1 && versions[1].since <= now-MostBehind {
		versions = versions[1:]
	}
	if t.rows[id] = append(versions, version{now, row}); row == nil && len(versions) == 0 {
		delete(t.rows, id)
	}
}

// checkKey returns an error unless attributes are a key of the table and nothing else.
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
		case v.kind != kindNumber && len(v.text) > k.most:
			return invalid("One or more parameter values were invalid: Size of key %s has exceeded the maximum size limit of %d bytes", k.name, k.most)
		}
	}
	return nil
}
