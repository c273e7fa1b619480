package wire

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"
)

// An api describes the requests and responses of a service that uses HTTP. It shows no header, and of a
// body only what it knows not to be credentials.
type api interface {
	request(r *http.Request, body []byte) Request
	reply(status int, body []byte) string
	// rejection returns a response that says that the request was not applied and may be retried.
	rejection() (status int, contentType, body string)
}

func apiOf(r *http.Request) api {
	if service, op, _ := strings.Cut(r.Header.Get("X-Amz-Target"), "."); strings.HasPrefix(service, "DynamoDB") {
		return dynamoDB{op}
	}
	if path := kubernetesPath().FindStringSubmatch(r.URL.Path); path != nil {
		return kubernetes{resource: path[1] + path[3], name: path[2]}
	}
	return plainHTTP{}
}

// plainHTTP is any other service. It shows the names of the query's parameters, but not their values.
type plainHTTP struct{}

func (plainHTTP) request(r *http.Request, _ []byte) Request {
	query := strings.Join(slices.Sorted(maps.Keys(r.URL.Query())), "&")
	isPing := slices.Contains([]string{"/ping", "/health", "/healthz", "/livez", "/readyz", "/version"}, r.URL.Path)
	segments := strings.Split(r.URL.Path, "/")
	for i, s := range segments {
		if strings.ContainsAny(s, "0123456789") && !apiVersion().MatchString(s) {
			segments[i] = "*" // a key or an id, which differs between runs
		}
	}
	show := func(path string) string { return r.Method + " " + tidy(path+labeled("?", query), maxLine) }
	return Request{Op: show(strings.Join(segments, "/")), Text: show(r.URL.Path), Background: isPing}
}

var apiVersion = pattern(`^v\d[a-z]*\d?$`)

func (plainHTTP) reply(status int, body []byte) string {
	if answer := strings.TrimSpace(string(body)); answer == "true" || answer == "false" {
		return statusText(status) + ": " + answer
	}
	return statusText(status)
}

func (plainHTTP) rejection() (status int, contentType, body string) {
	return http.StatusServiceUnavailable, "text/plain", ""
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

var placeholder = pattern(`[#:]\w+`)

func (d dynamoDB) request(_ *http.Request, body []byte) Request {
	var r struct {
		Key, Item, ExpressionAttributeValues                          item
		ExpressionAttributeNames                                      map[string]string
		ConditionExpression, UpdateExpression, KeyConditionExpression string
		ConsistentRead                                                bool
	}
	_ = json.Unmarshal(body, &r) // the server will say what is wrong with it
	expand := func(expression string) string {
		return tidy(placeholder().ReplaceAllStringFunc(expression, func(name string) string {
			return cmp.Or(r.ExpressionAttributeNames[name], r.ExpressionAttributeValues.attribute(name))
		}), maxPart)
	}
	var consistency string
	if d.op == "GetItem" && !r.ConsistentRead {
		consistency = "(eventually consistent)"
	}
	return Request{Op: d.op, Text: words(d.op, r.Key.String(), expand(r.KeyConditionExpression), consistency,
		labeled("if ", expand(r.ConditionExpression)), expand(r.UpdateExpression), labeled("item ", r.Item.String()))}
}

func (d dynamoDB) reply(status int, body []byte) string {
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

func (dynamoDB) rejection() (status int, contentType, body string) {
	return http.StatusBadRequest, "application/x-amz-json-1.0",
		`{"__type":"com.amazonaws.dynamodb.v20120810#ThrottlingException","message":"Rate of requests exceeds the allowed throughput."}`
}

// kubernetes is a request for a resource of the Kubernetes API.
type kubernetes struct{ resource, name string }

// kubernetesPath matches a resource, a name and a subresource. Outside of a namespace it requires a
// group, since many other services have paths under /api/v1.
var kubernetesPath = pattern(`^(?:/api/v1/namespaces/[^/]+|/apis/[^/]+/v\d\w*(?:/namespaces/[^/]+)?)/([a-z]+)(?:/([^/]+)(/[a-z]+)?)?$`)

// object has the fields of a Lease, of a Status and of DeleteOptions that are shown.
type object struct {
	Kind, Reason            string
	Metadata, Preconditions struct{ Name, ResourceVersion string }
	Spec                    struct{ HolderIdentity *string }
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
	var o object
	_ = json.Unmarshal(body, &o) // it may be empty, or protobuf
	op, name := verb+" "+k.resource, cmp.Or(k.name, o.Metadata.Name, query.Get("fieldSelector"))
	version := cmp.Or(o.Metadata.ResourceVersion, o.Preconditions.ResourceVersion)
	return Request{Op: op, Text: words(op, tidy(name, maxValue), labeled("if version ", version), o.holder())}
}

func (kubernetes) reply(status int, body []byte) string {
	var o object
	_ = json.Unmarshal(body, &o) // it may be a stream of events, or protobuf
	if o.Kind == "Status" && o.Reason != "" {
		return "error " + o.Reason
	}
	return words(statusText(status), labeled("version ", o.Metadata.ResourceVersion), o.holder())
}

func (kubernetes) rejection() (status int, contentType, body string) {
	return http.StatusServiceUnavailable, "application/json",
		`{"kind":"Status","apiVersion":"v1","metadata":{},"status":"Failure","message":"the server is currently unable to handle the request","reason":"ServiceUnavailable","code":503}`
}
