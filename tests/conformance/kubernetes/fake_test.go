package kubernetes_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/client-go/rest"
	"pgregory.net/rapid"

	"github.com/lockproof/lockproof/internal/slow"
	fakekubernetes "github.com/lockproof/lockproof/testbed/fake/kubernetes"
	"github.com/lockproof/lockproof/tests/conformance/storetest"
)

// startFake starts the simulator's fake API server on a local port.
func startFake(t *testing.T) (server *fakekubernetes.Server, config *rest.Config) {
	server = fakekubernetes.New(fakekubernetes.Config{Unsupported: func(err error) { t.Error(err) }})
	listener := httptest.NewServer(server)
	t.Cleanup(listener.Close)
	server.CreateNamespace("locks")
	return server, &rest.Config{Host: listener.URL}
}

// The fake supports everything that both layouts need.
func TestFakePassesContract(t *testing.T) {
	slow.Test(t)
	_, config := startFake(t)
	t.Run("leases", func(t *testing.T) {
		storetest.Contract(t, openLeases(t, config, "locks"), openLeases(t, config, "locks"))
	})
	t.Run("annotations", func(t *testing.T) {
		makeConfigMap(t, rawClient(t, rest.CopyConfig(config)), "locks", "guarded")
		options := configMaps("locks", "guarded")
		storetest.Contract(t, openAnnotations(t, config, options), openAnnotations(t, config, options))
	})
}

// side is one of two servers that get the same requests. Their resource versions
// and UIDs differ, so responses are normalized by numbering them in order of
// appearance.
type side struct {
	url      string
	client   *http.Client
	versions []string
	uids     []string
}

func newSide(t *testing.T, config *rest.Config) *side {
	client, err := rest.HTTPClientFor(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.CloseIdleConnections)
	return &side{url: config.Host, client: client}
}

var placeholder = regexp.MustCompile(`(version|uid):\d+`)

// do sends a request, replacing version:N and uid:N with the Nth value seen.
func (s *side) do(t *rapid.T, r request) *http.Response {
	fill := func(text string) string {
		return placeholder.ReplaceAllStringFunc(text, func(found string) string {
			kind, number, _ := strings.Cut(found, ":")
			seen := map[string][]string{"version": s.versions, "uid": s.uids}[kind]
			n, err := strconv.Atoi(number)
			if err != nil || len(seen) == 0 {
				t.Fatal(found, "was not seen yet")
			}
			return seen[n%len(seen)]
		})
	}
	sent, err := http.NewRequest(r.method, s.url+fill(r.path), strings.NewReader(fill(r.body)))
	if err != nil {
		t.Fatal(err)
	}
	sent.Header.Set("Content-Type", r.contentType)
	sent.Header.Set("Accept", r.accept)
	got, err := s.client.Do(sent)
	if err != nil {
		t.Fatal(err)
	}
	return got
}

func (s *side) roundTrip(t *rapid.T, r request) (code int, resp any) {
	got := s.do(t, r)
	defer got.Body.Close()
	text, err := io.ReadAll(got.Body)
	if err == nil {
		err = json.Unmarshal(text, &resp)
	}
	if err != nil {
		t.Fatal(r, got.Status, string(text), err)
	}
	return got.StatusCode, s.normalize(resp)
}

// normalize removes the parts of a response that may differ.
func (s *side) normalize(v any) any {
	switch v := v.(type) {
	case []any:
		for i := range v {
			v[i] = s.normalize(v[i])
		}
	case map[string]any:
		_, isList := v["items"]
		if m, ok := v["metadata"].(map[string]any); ok && isList {
			delete(m, "resourceVersion") // spans the whole storage
			m["continue"] = m["continue"] != nil
		}
		// Validation messages are worded differently.
		if v["code"] == 400.0 || v["code"] == 422.0 {
			delete(v, "message")
		}
		if causes, ok := v["causes"].([]any); ok {
			v["causes"] = whichFields(causes)
		}
		delete(v, "managedFields")
		if v["creationTimestamp"] != nil {
			v["creationTimestamp"] = "set"
		} else {
			delete(v, "creationTimestamp")
		}
		if text, ok := v["uid"].(string); ok {
			v["uid"] = number("uid", &s.uids, text)
		}
		if text, ok := v["resourceVersion"].(string); ok {
			v["resourceVersion"] = number("version", &s.versions, text)
		}
		for name := range v {
			v[name] = s.normalize(v[name])
		}
		if text, ok := v["message"].(string); ok {
			// The real server uses another storage key in a dry run.
			v["message"] = s.numbers(strings.Replace(text, "Key: /registry/", "Key: /", 1))
		}
	}
	return v
}

func number(kind string, seen *[]string, text string) string {
	i := slices.Index(*seen, text)
	if i < 0 {
		i, *seen = len(*seen), append(*seen, text)
	}
	return fmt.Sprint(kind, ":", i)
}

var word = regexp.MustCompile(`[0-9a-f-]+`)

// numbers replaces the known versions and UIDs in text with their numbers.
func (s *side) numbers(text string) string {
	return word.ReplaceAllStringFunc(text, func(found string) string {
		if i := slices.Index(s.versions, found); i >= 0 {
			return fmt.Sprint("version:", i)
		}
		if i := slices.Index(s.uids, found); i >= 0 {
			return fmt.Sprint("uid:", i)
		}
		return found
	})
}

func whichFields(causes []any) any {
	var fields []string
	for _, c := range causes {
		cause := c.(map[string]any)
		fields = append(fields, fmt.Sprint(cause["reason"], " ", cause["field"]))
	}
	slices.Sort(fields)
	return strings.Join(slices.Compact(fields), ", ")
}

// events watches a collection from a version until the object "last" appears.
func (s *side) events(t *rapid.T, path string) (events []any) {
	got := s.do(t, request{method: http.MethodGet, path: path})
	defer got.Body.Close()
	for lines := bufio.NewScanner(got.Body); lines.Scan(); {
		var e map[string]any
		if err := json.Unmarshal(lines.Bytes(), &e); err != nil {
			t.Fatal(err)
		}
		events = append(events, s.normalize(e))
		if strings.Contains(lines.Text(), `"name":"last"`) {
			return events
		}
	}
	t.Fatalf("the watch ended after %v", events)
	return nil
}

// The fake must respond to every generated request, and send the same watch events,
// as the real server.
func TestFakeMatchesAPIServer(t *testing.T) {
	srv := server(t)
	fakeServer, config := startFake(t)
	clients := []*side{newSide(t, srv.RESTConfig("")), newSide(t, config)}
	namespace := freshNamespace(t, srv)
	fakeServer.CreateNamespace(namespace)
	rapid.Check(t, func(t *rapid.T) {
		for _, s := range clients {
			s.versions, s.uids = nil, nil
		}
		both := func(r request) {
			wantCode, want := clients[0].roundTrip(t, r)
			gotCode, got := clients[1].roundTrip(t, r)
			if diff := cmp.Diff(want, got); diff != "" || wantCode != gotCode {
				t.Fatalf("%+v\nstatus %d and %d; -API server +fake:\n%s", r, wantCode, gotCode, diff)
			}
		}
		g := &generator{t, namespace}
		resource := g.one("leases", "leases", "configmaps")
		defer func() {
			for _, name := range []string{"first", "last", "a", "b", "missing"} {
				for _, s := range clients {
					s.roundTrip(t, request{method: http.MethodDelete, path: g.path(resource, name)})
				}
			}
		}()
		both(g.create(resource, "first")) // which has version:0
		for range rapid.IntRange(1, 12).Draw(t, "requests") {
			both(g.request(resource))
		}
		both(g.create(resource, "last"))
		for _, selector := range []string{"", "&labelSelector=team%3Da"} {
			path := g.path(resource, "") + "?watch=1&resourceVersion=version:0" + selector
			if diff := cmp.Diff(clients[0].events(t, path), clients[1].events(t, path)); diff != "" {
				t.Fatalf("%s\n-API server +fake:\n%s", path, diff)
			}
		}
	})
}

// request is sent to both servers.
type request struct{ method, path, contentType, accept, body string }

// generator generates requests for the objects a and b of one namespace.
type generator struct {
	t         *rapid.T
	namespace string
}

func (g *generator) one(of ...string) string { return rapid.SampledFrom(of).Draw(g.t, "choice") }

// rarely is true about once in 31 draws.
func (g *generator) rarely() bool { return rapid.IntRange(0, 30).Draw(g.t, "rarely") == 7 }

func (g *generator) name() string {
	if g.rarely() {
		return g.one("A", "a_b", "missing", "-")
	}
	return g.one("a", "b")
}

func (g *generator) path(resource, name string) string {
	prefix := "/apis/coordination.k8s.io/v1/namespaces/"
	if resource == "configmaps" {
		prefix = "/api/v1/namespaces/"
	}
	path := prefix + g.namespace + "/" + resource
	if name != "" {
		path += "/" + name
	}
	return path
}

type fields = map[string]any

// version and uid return placeholders for values from earlier responses.
func (g *generator) version() string { return g.seen("version") }
func (g *generator) uid() string     { return g.seen("uid") }

func (g *generator) seen(kind string) string {
	return fmt.Sprint(kind, ":", rapid.IntRange(0, 12).Draw(g.t, kind))
}

func (g *generator) texts() fields {
	texts := fields{}
	for _, key := range []string{"team", "example.com/note"} {
		if g.one("", "x") != "" {
			texts[key] = g.one("a", "b", "")
		}
	}
	if g.rarely() {
		texts[g.one("a b", "/x", "a/b/c", "-x", "UPPER/x")] = "a"
	}
	return texts
}

// object generates an object of the resource.
func (g *generator) object(resource, name string) fields {
	metadata := fields{"name": name, "labels": g.texts(), "annotations": g.texts()}
	if g.rarely() {
		metadata["namespace"] = g.one("elsewhere", g.namespace)
	}
	o := fields{"metadata": metadata}
	if resource == "configmaps" {
		o["data"] = fields{"k": g.one("1", "2")}
		return o
	}
	spec := fields{}
	for _, name := range []string{"acquireTime", "renewTime"} {
		if g.one("", "x") != "" {
			spec[name] = g.one("2026-01-02T03:04:05.000006Z", "2026-01-02T03:04:05.700000+01:00")
		}
	}
	if g.one("", "x") != "" {
		spec["holderIdentity"] = g.one("c0", "c1", "")
		spec["leaseDurationSeconds"] = rapid.SampledFrom([]int{1, 15, 15, 15}).Draw(g.t, "seconds")
		spec["leaseTransitions"] = rapid.IntRange(0, 3).Draw(g.t, "transitions")
	}
	if g.rarely() {
		spec[g.one("leaseDurationSeconds", "leaseTransitions")] = rapid.SampledFrom([]any{0, -1, "x", 1 << 40}).Draw(g.t, "wrong")
	}
	if g.rarely() {
		spec["renewTime"] = g.one("yesterday", "2026-01-02T03:04:05Z")
	}
	o["spec"] = spec
	return o
}

func text(v any) string {
	b, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return string(b)
}

func (g *generator) create(resource, name string) request {
	return request{http.MethodPost, g.path(resource, ""), typeJSON, typeJSON, text(fields{"metadata": fields{"name": name, "labels": fields{"team": "a"}}})}
}

// mergePatch generates a merge patch.
func (g *generator) mergePatch(resource string) fields {
	o := g.object(resource, "")
	metadata := o["metadata"].(fields)
	delete(metadata, "name")
	if g.one("", "x") != "" {
		metadata["resourceVersion"] = g.version()
	}
	if g.one("", "x") != "" {
		metadata["labels"] = nil
	}
	if spec, ok := o["spec"].(fields); ok && g.one("", "x") != "" {
		spec["holderIdentity"] = nil
	}
	if g.rarely() {
		metadata[g.one("uid", "name")] = g.uid()
	}
	return o
}

// jsonPatch generates a JSON patch of the metadata.
func (g *generator) jsonPatch() []fields {
	var operations []fields
	for range rapid.IntRange(1, 3).Draw(g.t, "operations") {
		o := fields{"op": g.one("add", "add", "test", "remove", "replace"), "path": "/metadata/" + g.one("annotations/team", "annotations/example.com~1note", "annotations", "uid", "labels/team")}
		if o["op"] != "remove" {
			o["value"] = g.one("a", "b")
			if g.rarely() {
				o["value"] = nil
			}
		}
		operations = append(operations, o)
	}
	return operations
}

func (g *generator) request(resource string) request {
	name := g.name()
	r := request{method: g.one("GET", "LIST", "POST", "POST", "PUT", "PUT", "PUT", "PATCH", "PATCH", "DELETE"), path: g.path(resource, name), contentType: typeJSON, accept: typeJSON}
	if g.one("", "x") != "" {
		r.accept = "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1,application/json"
	}
	switch r.method {
	case "LIST":
		r.method, r.path, r.accept = http.MethodGet, g.path(resource, "")+g.one("", "?limit=1", "?labelSelector=team%3Da", "?fieldSelector=metadata.name%3Da"), typeJSON
		return r
	case http.MethodPost:
		r.path, r.body = g.path(resource, ""), text(g.object(resource, name))
	case http.MethodPut:
		o := g.object(resource, name)
		metadata := o["metadata"].(fields)
		if !g.rarely() {
			metadata["resourceVersion"] = g.version()
		}
		if g.rarely() {
			metadata["uid"] = g.uid()
		}
		if g.rarely() {
			metadata["name"] = g.one("other", "")
		}
		r.body = text(o)
	case http.MethodPatch:
		r.contentType, r.body = typeMerge, text(g.mergePatch(resource))
		if g.one("", "x") != "" {
			r.contentType, r.body = "application/json-patch+json", text(g.jsonPatch())
		}
	case http.MethodDelete:
		preconditions := fields{}
		if g.one("", "x") != "" {
			preconditions["resourceVersion"] = g.version()
		}
		if g.rarely() {
			preconditions["uid"] = g.uid()
		}
		r.body = text(fields{"apiVersion": "v1", "kind": "DeleteOptions", "preconditions": preconditions})
	}
	if r.method != http.MethodGet && r.method != http.MethodDelete && g.rarely() {
		r.path += "?dryRun=All"
	}
	return r
}
