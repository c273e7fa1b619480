package wire

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/internal/redact"
)

// An api describes the requests and responses of a service that uses HTTP. Of headers and bodies it
// shows only what it knows not to be credentials.
type api interface {
	request(r *http.Request, body []byte) Request
	reply(status int, header http.Header, body []byte) string
	// rejection returns a response that says that the request was not applied and may be retried.
	// conflict selects the one for contention.
	rejection(conflict bool) (status int, contentType, body string)
}

func apiOf(r *http.Request) api {
	if service, op, _ := strings.Cut(r.Header.Get("X-Amz-Target"), "."); strings.HasPrefix(service, "DynamoDB") {
		return dynamoDB{op}
	}
	if path := kubernetesPath.FindStringSubmatch(r.URL.Path); path != nil {
		return kubernetes{resource: path[1] + path[3], name: path[2]}
	}
	return plainHTTP{
		consul: consulPath.MatchString(r.URL.Path), s3: isS3(r),
		conditionalWrite: r.Method != http.MethodGet && r.Method != http.MethodHead && r.Header.Get("If-Match")+r.Header.Get("If-None-Match") != "",
	}
}

// hasConflict reports whether a request can get an error for contention. In DynamoDB only a write can.
func hasConflict(a api) bool {
	d, ok := a.(dynamoDB)
	return !ok || slices.Contains([]string{"PutItem", "UpdateItem", "DeleteItem"}, d.op)
}

func isS3(r *http.Request) bool {
	return r.Header.Get("X-Amz-Content-Sha256") != "" || r.URL.Query().Has("X-Amz-Signature")
}

// plainHTTP is any other service, such as S3 or Consul. The operation has the names of the query's
// parameters and of the conditional headers (RFC 9110, section 13.1).
type plainHTTP struct {
	consul               bool // the request is for one of Consul's keys or sessions
	s3, conditionalWrite bool
}

var (
	// shownParameters are the parameters of Consul and S3 whose values are shown.
	shownParameters = []string{"acquire", "release", "cas", "index", "wait", "prefix", "versionId"}

	apiVersion    = regexp.MustCompile(`^v\d[a-z]*\d?$`)
	consulPath    = regexp.MustCompile(`^/v1/(kv|session)/`)
	consulField   = regexp.MustCompile(`"(ID|Session|ModifyIndex|TTL|LockDelay|Behavior)": ?"?([\w.-]+)`)
	consulRefusal = regexp.MustCompile(`: false$`)
	s3Error       = regexp.MustCompile(`<Code>(\w+)</Code>`)
)

func (p plainHTTP) request(r *http.Request, body []byte) Request {
	var names, parameters []string
	query := r.URL.Query()
	for _, name := range slices.Sorted(maps.Keys(query)) {
		if strings.HasPrefix(name, "X-Amz-") || name == "x-id" { // a signature, and what the method says
			continue
		}
		names = append(names, name)
		if slices.Contains(shownParameters, name) {
			name += "=" + query.Get(name)
		}
		parameters = append(parameters, name)
	}
	op := r.Method + " " + pathPattern(r) + labeled("?", strings.Join(names, "&"))
	text := r.Method + " " + r.URL.Path + labeled("?", strings.Join(parameters, "&"))
	for _, name := range []string{"If-Match", "If-None-Match", "If-Modified-Since", "If-Unmodified-Since"} {
		if condition := r.Header.Get(name); condition != "" {
			op += " " + name
			text += " " + name + ": " + strings.Trim(condition, `"`)
		}
	}
	isPing := slices.Contains([]string{"/ping", "/health", "/healthz", "/livez", "/readyz", "/version"}, r.URL.Path)
	q := Request{Op: tidy(op, maxLine), Text: tidy(words(text, p.fields(body)), maxLine), Background: isPing, Class: p.class(r)}
	if _, ttl, ok := strings.Cut(p.fields(body), "TTL="); ok {
		ttl, _, _ = strings.Cut(ttl, " ")
		q.Lease, _ = time.ParseDuration(ttl) // the server will say what is wrong with it
	}
	q.Gloss = transactionGloss(r.Method, r.URL.Path, body)
	if r.Method == http.MethodDelete {
		q.Deletes = &Deletion{Keys: []string{tidy(r.URL.Path, maxLine)}}
	}
	if p.consul {
		q.refusal = consulRefusal
		q.Takes, q.Releases = consulHolds(r)
	}
	return q
}

// consulHolds returns the key that a request acquires for a session, and what it releases.
func consulHolds(r *http.Request) (takes, releases Hold) {
	query := r.URL.Query()
	switch session, destroys := strings.CutPrefix(r.URL.Path, "/v1/session/destroy/"); {
	case destroys:
		releases = Hold{Owner: session}
	case query.Has("acquire"):
		takes = Hold{Name: r.URL.Path, Owner: query.Get("acquire")}
	case query.Has("release"):
		releases = Hold{Name: r.URL.Path, Owner: query.Get("release")}
	}
	return takes, releases
}

// maxVerb is the length of the longest word in a path that says what a request does, such as "destroy". It
// stays in the operation even if a password is the same word.
const maxVerb = 7

// pathPattern returns the path without the keys and ids in it, which differ between runs.
func pathPattern(r *http.Request) string {
	if strings.HasPrefix(r.URL.Path, "/v1/kv/") {
		return "/v1/kv/*"
	}
	if isS3(r) {
		return "/*" // a bucket and a key of S3
	}
	segments := strings.Split(r.URL.Path, "/")
	for i, s := range segments {
		isID := strings.ContainsAny(s, "0123456789") && !apiVersion.MatchString(s)
		// An operation names probes and findings, so it is not masked later.
		if isID || len(s) > maxVerb && redact.String(s) != s {
			segments[i] = "*"
		}
	}
	return strings.Join(segments, "/")
}

// fields returns what a body says about Consul's sessions and who holds its keys.
func (p plainHTTP) fields(body []byte) string {
	if !p.consul {
		return ""
	}
	var fields []string
	for _, m := range consulField.FindAllSubmatch(body, maxItems) {
		fields = append(fields, string(m[1])+"="+string(m[2]))
	}
	return strings.Join(fields, " ")
}

func (p plainHTTP) reply(status int, header http.Header, body []byte) string {
	if answer := strings.TrimSpace(string(body)); answer == "true" || answer == "false" {
		return statusText(status) + ": " + answer
	}
	code := s3Error.FindSubmatch(body[:min(len(body), maxScanned)])
	if code != nil && status >= http.StatusBadRequest {
		return "error " + string(code[1])
	}
	tag := labeled("ETag ", strings.Trim(header.Get("ETag"), `"`))
	return tidy(words(statusText(status), tag, p.fields(body)), maxLine)
}

func (p plainHTTP) rejection(conflict bool) (status int, contentType, body string) {
	switch {
	case !conflict:
		return http.StatusServiceUnavailable, "text/plain", ""
	case !p.s3:
		return http.StatusTooManyRequests, "text/plain", ""
	case p.conditionalWrite:
		return http.StatusConflict, "application/xml", "<Error><Code>ConditionalRequestConflict</Code></Error>"
	}
	return http.StatusServiceUnavailable, "application/xml", "<Error><Code>SlowDown</Code></Error>"
}

// dynamoDB is an operation of Amazon DynamoDB's low-level API.
type dynamoDB struct{ op string }

// item is a set of attributes. Each maps the name of its type to its value.
type item map[string]map[string]json.RawMessage

func (it item) attribute(name string) string {
	if len(it[name]) == 0 {
		return name
	}
	kind := slices.Sorted(maps.Keys(it[name]))[0] // a valid attribute has only one
	var s string
	if json.Unmarshal(it[name][kind], &s) != nil {
		s = string(it[name][kind])
	}
	if b, err := base64.StdEncoding.DecodeString(s); kind == "B" && err == nil {
		s = string(b)
	}
	return value(s, maxValue)
}

func (it item) String() string {
	var attributes []string
	for _, name := range slices.Sorted(maps.Keys(it)) {
		attributes = append(attributes, name+"="+it.attribute(name))
	}
	return tidy(strings.Join(attributes, " "), maxLine)
}

var placeholder = regexp.MustCompile(`[#:]\w+`)

func (d dynamoDB) request(_ *http.Request, body []byte) Request {
	var r struct {
		Key, Item, ExpressionAttributeValues                          item
		ExpressionAttributeNames                                      map[string]string
		ConditionExpression, UpdateExpression, KeyConditionExpression string
		ConsistentRead                                                bool
	}
	_ = json.Unmarshal(body, &r) // the server will say what is wrong with it
	expand := func(expression string) string {
		return tidy(placeholder.ReplaceAllStringFunc(expression, func(name string) string {
			return cmp.Or(r.ExpressionAttributeNames[name], r.ExpressionAttributeValues.attribute(name))
		}), maxPart)
	}
	var consistency string
	if d.op == "GetItem" && !r.ConsistentRead {
		consistency = "(eventually consistent)"
	}
	q := Request{Op: d.op, Text: words(d.op, r.Key.String(), expand(r.KeyConditionExpression), consistency,
		labeled("if ", expand(r.ConditionExpression)), expand(r.UpdateExpression), labeled("item ", r.Item.String()))}
	q.Gloss, q.Class = d.batch(body), dynamoDBClasses.of(d.op)
	if key := strings.Fields(r.Key.String()); d.op == "DeleteItem" && len(key) > 0 {
		q.Deletes = &Deletion{From: key[0], Keys: key[1:]} // a key has one or two attributes, and both must match
	}
	return q
}

func (d dynamoDB) reply(status int, _ http.Header, body []byte) string {
	var r struct {
		Type             string `json:"__type"`
		Item, Attributes item
	}
	switch err := json.Unmarshal(body, &r); {
	case r.Type != "":
		return "error " + r.Type[strings.LastIndexByte(r.Type, '#')+1:]
	case err != nil || status != http.StatusOK:
		return statusText(status)
	case d.op == "GetItem":
		return cmp.Or(r.Item.String(), "not found")
	}
	return words("OK", r.Attributes.String())
}

func (d dynamoDB) rejection(conflict bool) (status int, contentType, body string) {
	if conflict {
		return http.StatusBadRequest, "application/x-amz-json-1.0",
			`{"__type":"com.amazonaws.dynamodb.v20120810#TransactionConflictException","message":"Transaction is ongoing for the item"}`
	}
	return http.StatusBadRequest, "application/x-amz-json-1.0",
		`{"__type":"com.amazonaws.dynamodb.v20120810#ThrottlingException","message":"Rate of requests exceeds the allowed throughput."}`
}

// kubernetes is a request for a resource of the Kubernetes API.
type kubernetes struct{ resource, name string }

// kubernetesPath matches a resource, a name and a subresource. Outside of a namespace it requires a
// group, since many other services have paths under /api/v1.
var kubernetesPath = regexp.MustCompile(`^(?:/api/v1/namespaces/[^/]+|/apis/[^/]+/v\d\w*(?:/namespaces/[^/]+)?)/([a-z]+)(?:/([^/]+)(/[a-z]+)?)?$`)

// object has the fields of a Lease, of a Status and of DeleteOptions that are shown.
type object struct {
	Kind, Reason            string
	Metadata, Preconditions struct{ Name, ResourceVersion string }
	Spec                    struct {
		HolderIdentity       *string
		LeaseDurationSeconds int32
	}
}

// The numbers of the fields in the files generated.proto of k8s.io/api and k8s.io/apimachinery.
const (
	unknownTypeMeta, unknownRaw, typeMetaKind = 1, 2, 2
	objectMetadata, metadataName              = 1, 1
	metadataResourceVersion                   = 6
	leaseSpec, specHolderIdentity             = 2, 1
	specLeaseDuration                         = 2
	statusReason                              = 4
	deletePreconditions, preconditionsVersion = 2, 2
)

// readObject reads JSON or protobuf (kubernetes.io/docs/reference/using-api/api-concepts, "Kubernetes
// Protobuf encoding"). Of anything else, such as a stream of events, it returns the zero object.
func readObject(body []byte) (o object) {
	envelope, isProtobuf := bytes.CutPrefix(body, []byte("k8s\x00"))
	if !isProtobuf {
		_ = json.Unmarshal(body, &o)
		return o
	}
	o.Kind = string(protoField(envelope, unknownTypeMeta, typeMetaKind))
	raw := protoField(envelope, unknownRaw)
	switch o.Kind {
	case "Status":
		o.Reason = string(protoField(raw, statusReason))
	case "DeleteOptions":
		o.Preconditions.ResourceVersion = string(protoField(raw, deletePreconditions, preconditionsVersion))
	case "Lease":
		if holder := protoField(raw, leaseSpec, specHolderIdentity); holder != nil {
			o.Spec.HolderIdentity = new(string(holder))
		}
		o.Spec.LeaseDurationSeconds = int32(protoNumber(protoField(raw, leaseSpec), specLeaseDuration))
		fallthrough
	default:
		o.Metadata.Name = string(protoField(raw, objectMetadata, metadataName))
		o.Metadata.ResourceVersion = string(protoField(raw, objectMetadata, metadataResourceVersion))
	}
	return o
}

func (o object) holder() string {
	if o.Spec.HolderIdentity == nil {
		return ""
	}
	return "holder=" + value(*o.Spec.HolderIdentity, maxValue)
}

func (k kubernetes) request(r *http.Request, body []byte) Request {
	verb, query := strings.ToLower(r.Method), r.URL.Query()
	switch watch := query.Get("watch"); {
	case r.Method == http.MethodPost:
		verb = "create"
	case r.Method == http.MethodPut:
		verb = "update"
	case watch == "true" || watch == "1":
		verb = "watch"
	case r.Method == http.MethodGet && k.name == "":
		verb = "list"
	}
	o := readObject(body)
	op, name := verb+" "+k.resource, cmp.Or(k.name, o.Metadata.Name, query.Get("fieldSelector"))
	version := cmp.Or(o.Metadata.ResourceVersion, o.Preconditions.ResourceVersion)
	q := Request{Op: op, Class: KubernetesClass(op), Text: words(op, tidy(name, maxValue), labeled("if version ", version), o.holder())}
	if holder := o.Spec.HolderIdentity; holder != nil && *holder != "" { // a release states a duration too
		q.Lease = time.Duration(o.Spec.LeaseDurationSeconds) * time.Second
	}
	q.rolledBack = query.Has("dryRun") // the server then only says what it would have done
	if k.resource == "leases" && o.freesLease(verb) {
		q.Deletes = &Deletion{Keys: []string{tidy(name, maxValue)}}
	}
	return q
}

// freesLease reports whether a request with the body o leaves a Lease without a holder. A patch keeps what it omits.
func (o object) freesLease(verb string) bool {
	if holder := o.Spec.HolderIdentity; holder != nil {
		return *holder == ""
	}
	return verb == "delete" || verb == "update"
}

func (kubernetes) reply(status int, _ http.Header, body []byte) string {
	o := readObject(body)
	if o.Kind == "Status" && o.Reason != "" {
		return "error " + o.Reason
	}
	return words(statusText(status), labeled("version ", o.Metadata.ResourceVersion), o.holder())
}

func (kubernetes) rejection(conflict bool) (status int, contentType, body string) {
	if conflict {
		return http.StatusTooManyRequests, "application/json",
			`{"kind":"Status","apiVersion":"v1","metadata":{},"status":"Failure","message":"too many requests","reason":"TooManyRequests","details":{"retryAfterSeconds":1},"code":429}`
	}
	return http.StatusServiceUnavailable, "application/json",
		`{"kind":"Status","apiVersion":"v1","metadata":{},"status":"Failure","message":"the server is currently unable to handle the request","reason":"ServiceUnavailable","code":503}`
}
