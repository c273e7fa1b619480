package dynamodb

import (
	"bytes"
	"encoding/json"
	"hash/crc32"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Config connects a Server to its environment. Any field may be nil.
type Config struct {
	// Now is a monotonic clock. If it is nil, every read is consistent.
	Now func() time.Duration
	// Behind returns the staleness of the next eventually consistent read, which is
	// capped at MaxBehind.
	Behind func() time.Duration
	// Unsupported is called for each request that DynamoDB would serve and this
	// server does not.
	Unsupported func(err error)
}

// MaxBehind limits the staleness of an eventually consistent read. AWS documents
// that replicas usually converge within a second.
const MaxBehind = time.Second

// Server is a fake DynamoDB. It is safe for concurrent use.
type Server struct {
	config   Config
	mu       sync.Mutex
	tables   map[string]*table
	requests uint64
}

// New returns a server without tables.
func New(c Config) *Server {
	if c.Now == nil || c.Behind == nil {
		c.Now = func() time.Duration { return 0 }
		c.Behind = c.Now
	}
	if c.Unsupported == nil {
		c.Unsupported = func(error) {}
	}
	return &Server{config: c, tables: map[string]*table{}}
}

const (
	targetHeader = "X-Amz-Target"
	targetPrefix = "DynamoDB_20120810."
	// maxBody exceeds the size of any single-item request.
	maxBody = 16 << 20
)

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	status, resp := http.StatusOK, any(nil)
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBody))
	if err == nil {
		resp, err = s.serve(r.Header.Get(targetHeader), body)
	}
	if err != nil {
		f := asAPIError(err)
		if f.kind == unsupported {
			s.config.Unsupported(f)
		}
		status, resp = f.response()
	}
	text, err := json.Marshal(resp)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	h := w.Header()
	h.Set("Content-Type", "application/x-amz-json-1.0")
	h.Set("X-Amz-Crc32", strconv.FormatUint(uint64(crc32.ChecksumIEEE(text)), 10))
	h.Set("X-Amzn-Requestid", s.requestID())
	w.WriteHeader(status)
	_, _ = w.Write(text)
}

func (s *Server) requestID() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests++
	return "lockproof-" + strconv.FormatUint(s.requests, 10)
}

// operation handles one type of request.
type operation func(s *Server, body []byte) (any, error)

var operations = map[string]operation{
	"CreateTable":   typed((*Server).createTable),
	"DeleteTable":   typed((*Server).deleteTable),
	"DescribeTable": typed((*Server).describeTable),
	"ListTables":    typed((*Server).listTables),
	"GetItem":       typed((*Server).getItem),
	"BatchGetItem":  typed((*Server).batchGetItem),
	"PutItem":       typed((*Server).putItem),
	"UpdateItem":    typed((*Server).updateItem),
	"DeleteItem":    typed((*Server).deleteItem),
	"Scan":          typed((*Server).scan),
	"Query":         typed((*Server).query),
}

// unsupportedOperations are the DynamoDB operations that this server lacks.
const unsupportedOperations = ` BatchExecuteStatement BatchWriteItem CreateBackup CreateGlobalTable DeleteBackup
 DeleteResourcePolicy DescribeBackup DescribeContinuousBackups DescribeContributorInsights DescribeEndpoints DescribeExport
 DescribeGlobalTable DescribeGlobalTableSettings DescribeImport DescribeKinesisStreamingDestination DescribeLimits
 DescribeTableReplicaAutoScaling DescribeTimeToLive DisableKinesisStreamingDestination EnableKinesisStreamingDestination
 ExecuteStatement ExecuteTransaction ExportTableToPointInTime GetResourcePolicy ImportTable ListBackups ListContributorInsights
 ListExports ListGlobalTables ListImports ListTagsOfResource PutResourcePolicy RestoreTableFromBackup RestoreTableToPointInTime
 TagResource TransactGetItems TransactWriteItems UntagResource UpdateContinuousBackups UpdateContributorInsights UpdateGlobalTable
 UpdateGlobalTableSettings UpdateKinesisStreamingDestination UpdateTable UpdateTableReplicaAutoScaling UpdateTimeToLive `

func (s *Server) serve(target string, body []byte) (any, error) {
	name, ours := strings.CutPrefix(target, targetPrefix)
	op, found := operations[name]
	switch {
	case ours && found:
		s.mu.Lock()
		defer s.mu.Unlock()
		return op(s, body)
	case ours && name != "" && strings.Contains(unsupportedOperations, " "+name+" "):
		return nil, notSupported("%s", name)
	}
	return nil, &apiError{kind: unknown, message: "there is no operation " + strconv.Quote(target)}
}

// typed adapts a handler with a typed request to an operation. Unknown request
// fields are reported as unsupported.
func typed[Request any](f func(*Server, *Request) (any, error)) operation {
	return func(s *Server, body []byte) (any, error) {
		r := new(Request)
		d := json.NewDecoder(bytes.NewReader(body))
		d.DisallowUnknownFields()
		if err := d.Decode(r); err != nil {
			if member, is := strings.CutPrefix(err.Error(), "json: unknown field "); is {
				return nil, notSupported("the parameter %s", member)
			}
			return nil, err
		}
		return f(s, r)
	}
}
