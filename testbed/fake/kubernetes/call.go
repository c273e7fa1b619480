package kubernetes

import (
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// call is a parsed request.
type call struct {
	method, path    string
	kind            *kind
	namespace, name string // name is empty for all objects of the namespace
	body            []byte
	contentType     string
	params          url.Values
	partial         bool // only metadata is requested
	dryRun          bool
	watch           bool
	bookmarks       bool
	timeout         time.Duration // of a watch; 0 if the client set none
	limit           int
	selectors       []selector
}

func (c *call) param(name string) string { return c.params.Get(name) }

func (c *call) key() string { return c.kind.resource + "/" + c.namespace + "/" + c.name }

// knownParams lists the supported query parameters by method. fieldManager and
// timeout are ignored. So is fieldValidation, because unknown fields are always
// rejected.
var knownParams = map[string][]string{
	http.MethodGet: {
		"allowWatchBookmarks", "fieldSelector", "labelSelector", "limit", "resourceVersion", "timeout", "timeoutSeconds", "watch",
	},
	http.MethodPost:   {"dryRun", "fieldManager", "fieldValidation", "timeout"},
	http.MethodPut:    {"dryRun", "fieldManager", "fieldValidation", "timeout"},
	http.MethodPatch:  {"dryRun", "fieldManager", "fieldValidation", "timeout"},
	http.MethodDelete: {"dryRun", "timeout"},
}

func (s *Server) parse(w http.ResponseWriter, r *http.Request) (*call, error) {
	c := &call{method: r.Method, path: r.URL.Path, params: r.URL.Query()}
	if !c.parsePath() {
		return nil, notSupported("%s %s", r.Method, r.URL.Path)
	}
	for name, values := range c.params {
		if !slices.Contains(knownParams[r.Method], name) || len(values) != 1 {
			return nil, notSupported("%s with the parameters %s", r.Method, r.URL.RawQuery)
		}
	}
	switch c.param("dryRun") {
	case "":
	case "All":
		c.dryRun = true
	default:
		return nil, notSupported("dryRun=%s", c.param("dryRun"))
	}
	err := c.accept(r.Header.Get("Accept"))
	if err == nil && r.Method == http.MethodGet {
		err = c.options()
	}
	if err != nil {
		return nil, err
	}
	if c.body, err = readAll(w, r); err != nil || len(c.body) == 0 {
		return c, err
	}
	c.contentType, _, _ = mime.ParseMediaType(r.Header.Get("Content-Type"))
	if r.Method != http.MethodPatch && c.contentType != "application/json" {
		return nil, notSupported("a body of type %q; set ContentType of the client's rest.Config to application/json", c.contentType)
	}
	return c, nil
}

// parsePath sets the kind, namespace and name from the path, and reports whether it
// is supported.
func (c *call) parsePath() bool {
	path := c.path
	for _, k := range []*kind{leases, configMaps} {
		prefix := "/apis/"
		if k.group == "" {
			prefix = "/api/"
		}
		rest, found := strings.CutPrefix(path, prefix+k.apiVersion()+"/namespaces/")
		parts := strings.Split(rest, "/")
		if !found || len(parts) < 2 || len(parts) > 3 || parts[1] != k.resource || slices.Contains(parts, "") {
			continue
		}
		c.kind, c.namespace = k, parts[0]
		if len(parts) == 3 {
			c.name = parts[2]
		}
		return true
	}
	return false
}

// metaVersion is the API version of PartialObjectMetadata.
const metaVersion = "meta.k8s.io/v1"

// accept selects the first supported media type in an Accept header.
func (c *call) accept(header string) error {
	if header == "" {
		return nil
	}
	for wanted := range strings.SplitSeq(header, ",") {
		media, params, err := mime.ParseMediaType(wanted)
		if err != nil || media != "application/json" && media != "application/*" && media != "*/*" {
			continue
		}
		if params["as"] == "" {
			return nil
		}
		if strings.HasPrefix(params["as"], "PartialObjectMetadata") && params["g"] == "meta.k8s.io" && params["v"] == "v1" {
			c.partial = true
			return nil
		}
	}
	return notSupported("responses as %s", header)
}

// options parses the parameters of a list or watch.
func (c *call) options() error {
	for name := range c.params {
		if c.name != "" && name != "resourceVersion" && name != "timeout" {
			return notSupported("to get one object with the parameters %s", c.params.Encode())
		}
	}
	number := func(name string) int {
		n, err := strconv.Atoi(c.param(name))
		if err != nil || n < 0 {
			return 0
		}
		return n
	}
	yes := func(name string) bool { on, err := strconv.ParseBool(c.param(name)); return on && err == nil }
	c.limit, c.timeout = number("limit"), time.Duration(number("timeoutSeconds"))*time.Second
	c.watch, c.bookmarks = yes("watch"), yes("allowWatchBookmarks")
	for _, name := range []string{"labelSelector", "fieldSelector"} {
		for term := range strings.SplitSeq(c.param(name), ",") {
			if term == "" {
				continue
			}
			key, value, equal := strings.Cut(term, "=")
			value = strings.TrimPrefix(value, "=")
			label := name == "labelSelector"
			if !equal || label && (!isKey(key) || value != "" && !isPart(value)) || !label && key != "metadata.name" {
				return notSupported("%s=%s", name, c.param(name))
			}
			c.selectors = append(c.selectors, selector{label, key, value})
		}
	}
	return nil
}

// selector is one term of a label or field selector.
type selector struct {
	label      bool // otherwise it selects by name
	key, value string
}

// selects reports whether o, which may be nil, matches the call.
func (c *call) selects(o *object) bool {
	if o == nil || o.Kind != c.kind.name || o.Metadata.Namespace != c.namespace {
		return false
	}
	for _, s := range c.selectors {
		value, found := o.Metadata.Name, true
		if s.label {
			value, found = o.Metadata.Labels[s.key]
		}
		if !found || value != s.value {
			return false
		}
	}
	return true
}

// render returns o in the form that the client requested.
func (c *call) render(o *object) any {
	if !c.partial {
		return o
	}
	return &object{Kind: "PartialObjectMetadata", APIVersion: metaVersion, Metadata: o.Metadata}
}
