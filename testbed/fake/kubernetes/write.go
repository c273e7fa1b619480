package kubernetes

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	kjson "sigs.k8s.io/json"
)

// create handles a POST.
func (s *Server) create(c *call) (code int, o *object, err error) {
	if o, err = c.object(); err != nil {
		return 0, nil, err
	}
	if !s.namespaces[c.namespace] {
		return 0, nil, noNamespace(c.namespace)
	}
	if o, err = s.initObject(c, o); err != nil {
		return 0, nil, err
	}
	if o.Metadata.ResourceVersion != "" {
		return 0, nil, notSupported("to create an object with a resourceVersion")
	}
	c.name = o.Metadata.Name
	if s.objects[c.key()] != nil {
		return 0, nil, c.kind.exists(c.name)
	}
	return http.StatusCreated, s.store(c, o), nil
}

func noNamespace(name string) *status {
	return failed(http.StatusNotFound, "NotFound", &details{Name: name, Kind: "namespaces"}, "namespaces %q not found", name)
}

// object parses the object in the body.
func (c *call) object() (*object, error) {
	o, err := c.kind.decode(c.body)
	if errors.As(err, new(*unsupported)) {
		return nil, err
	}
	if err != nil {
		return nil, badRequest("%s in version %q cannot be handled as a %s: %v", c.kind.name, c.kind.version, c.kind.name, err)
	}
	if _, err := o.version(); err != nil {
		return nil, err
	}
	return o, c.setNamespace(o)
}

// version returns the object's resourceVersion, or 0 if it has none.
func (o *object) version() (uint64, error) {
	version, err := strconv.ParseUint("0"+o.Metadata.ResourceVersion, 10, 64)
	if err != nil {
		return 0, notSupported("the resourceVersion %q", o.Metadata.ResourceVersion)
	}
	return version, nil
}

// setNamespace sets the object's namespace to that of the call.
func (c *call) setNamespace(o *object) error {
	if o.Metadata.Namespace != "" && o.Metadata.Namespace != c.namespace {
		return badRequest("the namespace of the provided object does not match the namespace sent on the request")
	}
	o.Metadata.Namespace = c.namespace
	return nil
}

// checkName rejects an object whose name differs from the one in the path.
func (c *call) checkName(o *object) error {
	if o.Metadata.Name == "" {
		return badRequest("the name of the object (%s based on URL) was undeterminable: name must be provided", c.name)
	}
	if o.Metadata.Name != c.name {
		return badRequest("the name of the object (%s) does not match the name on the URL (%s)", o.Metadata.Name, c.name)
	}
	return nil
}

// initObject validates a new object and sets its server-assigned fields.
func (s *Server) initObject(c *call, o *object) (*object, error) {
	if wrong := o.check(nil); wrong != nil {
		return nil, invalid(details{Name: o.Metadata.Name, Group: c.kind.group, Kind: c.kind.name}, wrong)
	}
	s.created++
	o.Metadata.UID = fmt.Sprintf("10c4b100-0000-4000-8000-%012x", s.created)
	o.Metadata.CreationTimestamp = s.config.Wall().UTC().Format(time.RFC3339)
	return o, nil
}

// update handles a PUT.
func (s *Server) update(c *call) (code int, o *object, err error) {
	if o, err = c.object(); err == nil {
		err = c.checkName(o)
	}
	if err != nil {
		return 0, nil, err
	}
	old := s.objects[c.key()]
	uid := ""
	if old != nil {
		uid = old.Metadata.UID
	}
	switch {
	case old == nil && !c.kind.createOnUpdate:
		return 0, nil, c.kind.notFound(c.name)
	case o.Metadata.UID != "" && o.Metadata.UID != uid:
		return 0, nil, c.kind.conflict(c.name, fmt.Sprintf("StorageError: invalid object, Code: 4, Key: /registry/%s, ResourceVersion: 0, "+
			"AdditionalErrorMsg: Precondition failed: UID in precondition: %s, UID in object meta: %s", c.key(), o.Metadata.UID, uid))
	case old != nil:
		o, err = s.replace(c, old, o)
		return http.StatusOK, o, err
	case !s.namespaces[c.namespace]:
		return 0, nil, noNamespace(c.namespace)
	}
	if o, err = s.initObject(c, o); err != nil {
		return 0, nil, err
	}
	return http.StatusCreated, s.store(c, o), nil
}

// replace replaces old with o if o has old's resourceVersion.
func (s *Server) replace(c *call, old, o *object) (*object, error) {
	version, err := o.version()
	switch {
	case err != nil:
		return nil, err
	case version == 0 && !c.kind.unconditional:
		return nil, invalid(details{Name: c.name, Group: c.kind.group, Kind: c.kind.resource},
			[]cause{{valueInvalid, "Invalid value: 0: must be specified for an update", "metadata.resourceVersion"}})
	case version != 0 && strconv.FormatUint(version, 10) != old.Metadata.ResourceVersion:
		return nil, c.kind.conflict(c.name, modified)
	}
	if o.Metadata.UID == "" {
		o.Metadata.UID = old.Metadata.UID
	}
	o.Metadata.CreationTimestamp = old.Metadata.CreationTimestamp
	if wrong := o.check(old); wrong != nil {
		return nil, invalid(details{Name: c.name, Group: c.kind.group, Kind: c.kind.name}, wrong)
	}
	if same(old, o) {
		return old, nil // no new version
	}
	return s.store(c, o), nil
}

// patch handles a PATCH.
func (s *Server) patch(c *call) (*object, error) {
	old := s.objects[c.key()]
	if old == nil {
		return nil, c.kind.notFound(c.name)
	}
	if strings.Contains(string(c.body), "managedFields") {
		return nil, notSupported("a patch of managedFields")
	}
	text, err := applyPatch(c.contentType, encode(old), c.body)
	if err != nil {
		return nil, err
	}
	o, err := c.kind.decode(text)
	if errors.As(err, new(*unsupported)) {
		return nil, err
	}
	if err != nil {
		return nil, invalid(details{}, []cause{{valueInvalid, fmt.Sprintf("Invalid value: %q: %v", text, err), "patch"}})
	}
	if err := c.setNamespace(o); err != nil {
		return nil, err
	}
	if err := c.checkName(o); err != nil {
		return nil, err
	}
	return s.replace(c, old, o)
}

func applyPatch(contentType string, old, patch []byte) ([]byte, error) {
	switch contentType {
	case "application/json-patch+json":
		operations, err := jsonpatch.DecodePatch(patch)
		if err != nil {
			return nil, badRequest("error decoding patch: %v", err)
		}
		patched, err := operations.Apply(old)
		if err != nil {
			return nil, failed(http.StatusUnprocessableEntity, "Invalid", &details{},
				"the server rejected our request due to an error in our request")
		}
		return patched, nil
	case "application/merge-patch+json":
		var fields map[string]any
		if _, err := kjson.UnmarshalStrict(patch, &fields); err != nil {
			return nil, badRequest("error decoding patch: %v", err)
		}
		patched, err := jsonpatch.MergePatch(old, patch)
		if err != nil {
			return nil, badRequest("%v", err)
		}
		return patched, nil
	}
	return nil, notSupported("a patch of type %q", contentType)
}

// store stores o as a new version, unless the call is a dry run.
func (s *Server) store(c *call, o *object) *object {
	if !c.dryRun {
		s.change(c.key(), o)
	}
	return o
}

// change sets the object of a key, or deletes it if o is nil.
func (s *Server) change(key string, o *object) {
	before := s.objects[key]
	s.revision++
	if o == nil {
		delete(s.objects, key)
	} else {
		o.Metadata.ResourceVersion = strconv.FormatUint(s.revision, 10)
		s.objects[key] = o
	}
	now := s.config.Now()
	s.cache.add(change{revision: s.revision, key: key, before: before, after: o, due: now + min(max(0, s.config.Lag()), MaxLag)})
	s.cache.advance(now)
}

// deleteOptions is the body of a DELETE.
type deleteOptions struct {
	Kind               string `json:"kind"`
	APIVersion         string `json:"apiVersion"`
	GracePeriodSeconds *int64 `json:"gracePeriodSeconds"` // ignored for these kinds
	Preconditions      *struct {
		UID             *string `json:"uid"`
		ResourceVersion *string `json:"resourceVersion"`
	} `json:"preconditions"`
	DryRun []string `json:"dryRun"`
}

// remove handles a DELETE.
func (s *Server) remove(c *call) (*status, error) {
	var o deleteOptions
	if len(c.body) > 0 {
		unknown, err := kjson.UnmarshalStrict(c.body, &o)
		if err != nil {
			return nil, badRequest("%v", err)
		}
		if len(unknown) > 0 || o.Kind != "" && o.Kind != "DeleteOptions" || len(o.DryRun) > 0 && o.DryRun[0] != "All" {
			return nil, notSupported("to delete with %s", c.body)
		}
		c.dryRun = len(o.DryRun) > 0 // like the real server, ignore the query parameter if there is a body
	}
	old := s.objects[c.key()]
	if old == nil {
		return nil, c.kind.notFound(c.name)
	}
	m := old.Metadata
	if p := o.Preconditions; p != nil {
		gone := *c.kind
		gone.resource = c.kind.name // here the real server names the kind
		if p.UID != nil && *p.UID != m.UID {
			return nil, gone.conflict(c.name, fmt.Sprintf("the UID in the precondition (%s) does not match the UID in record (%s). "+
				"The object might have been deleted and then recreated", *p.UID, m.UID))
		}
		if p.ResourceVersion != nil && *p.ResourceVersion != m.ResourceVersion {
			return nil, gone.conflict(c.name,
				fmt.Sprintf("the ResourceVersion in the precondition (%s) does not match the ResourceVersion in record (%s). "+
					"The object might have been modified", *p.ResourceVersion, m.ResourceVersion))
		}
	}
	if !c.dryRun {
		s.change(c.key(), nil)
	}
	return &status{
		Kind: "Status", APIVersion: "v1", Status: "Success",
		Details: &details{Name: c.name, Group: c.kind.group, Kind: c.kind.resource, UID: m.UID},
	}, nil
}
