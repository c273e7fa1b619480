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

// Config is what a server takes from where it runs. All may be nil.
type Config struct {
	// Now is a clock that is never set back. Without it, every read is consistent.
	Now func() time.Duration
	// Behind returns how old the state is that the next eventually consistent read sees, at most
	// MostBehind.
	Behind func() time.Duration
	// Unsupported is told of requests that DynamoDB would serve and this server does not.
	Unsupported func(err error)
}

// MostBehind is how old the answer to an eventually consistent read may be. The service says that
// all copies are usually the same within a second.
const MostBehind = time.Second

// Server is a DynamoDB. Its methods may be called from any goroutine.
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
	// mostBody is more than any request for one item can have.
	mostBody = 16 << 20
)

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	status, answer := http.StatusOK, any(nil)
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, mostBody))
	if err == nil {
		answer, err = s.serve(r.Header.Get(targetHeader), body)
	}
	if err != nil {
		f := asFailure(err)
		if f.kind == unsupported {
			s.config.Unsupported(f)
		}
		status, answer = f.answer()
	}
	text, err := json.Marshal(answer)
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

// operation answers one kind of request.
type operation func(s *Server, body []byte) (any, error)

var operations = map[string]operation{
	"CreateTable":   read((*Server).createTable),
	"DeleteTable":   read((*Server).deleteTable),
	"DescribeTable": read((*Server).describeTable),
	"ListTables":    read((*Server).listTables),
	"GetItem":       read((*Server).getItem),
	"PutItem":       read((*Server).putItem),
	"UpdateItem":    read((*Server).updateItem),
	"DeleteItem":    read((*Server).deleteItem),
	"Scan":          read((*Server).scan),
	"Query":         read((*Server).query),
}

// others are the operations that DynamoDB has and this server has not.
const others = ` BatchExecuteStatement BatchGetItem BatchWriteItem CreateBackup CreateGlobalTable DeleteBackup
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
	case ours && name != "" && strings.Contains(others, " "+name+" "):
		return nil, cannot("%s", name)
	}
	return nil, &failure{kind: unknown, message: "there is no operation " + strconv.Quote(target)}
}

// read makes an operation of a function with a request. Members that the request does not have here are refused.
func read[Request any](f func(*Server, *Request) (any, error)) operation {
	return func(s *Server, body []byte) (any, error) {
		r := new(Request)
		d := json.NewDecoder(bytes.NewReader(body))
		d.DisallowUnknownFields()
		if err := d.Decode(r); err != nil {
			if member, is := strings.CutPrefix(err.Error(), "json: unknown field "); is {
				return nil, cannot("the parameter %s", member)
			}
			return nil, err
		}
		return f(s, r)
	}
}
