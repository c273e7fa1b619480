package kubernetes_test

import (
	"encoding/json"
	"fmt"
	"net/http"

	"pgregory.net/rapid"
)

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
