package local

// This file clears an API server for another run. All that the server stores is in its etcd, so etcd shows what
// a run has left, whoever sent the requests and in whatever encoding. A proxy would see only the replicas.

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"
)

// The beginnings of keys in an API server's etcd. The key of an object in a namespace ends in /NAMESPACE/NAME.
const (
	objectKeys     = "/registry/"
	namespaceKeys  = objectKeys + "namespaces/"
	definitionKeys = objectKeys + "apiextensions.k8s.io/customresourcedefinitions/" // PLURAL.GROUP follows
	apiServiceKeys = objectKeys + "apiregistration.k8s.io/apiservices/"             // VERSION.GROUP follows
)

// ownLease matches the key of the Lease that an API server keeps renewing, to show that it is alive.
var ownLease = regexp.MustCompile(`^` + objectKeys + `leases/kube-system/apiserver-[a-z2-7]{26}$`)

// clearTimeout bounds the clearing of a server. To wait longer would cost more than to start another.
const clearTimeout = 5 * time.Second

// clear removes the namespaces with all that is in them, and the resource definitions that were added. It fails if
// the server has changed in any other way.
func (s *apiServer) clear(ctx context.Context, address string, namespaces []string) error {
	ctx, cancel := context.WithTimeout(ctx, clearTimeout)
	defer cancel()
	changed, err := s.changes(ctx)
	if err != nil || len(changed) == 0 {
		return err
	}
	l, err := s.leftovers(changed, namespaces)
	if err != nil {
		return err
	}
	// To delete a namespace through the API takes a controller, and finalizers may keep its objects forever.
	for _, r := range l.ranges {
		if err := s.askEtcd(ctx, "deleterange", r, new(struct{})); err != nil {
			return err
		}
	}
	for {
		err := s.checkForgotten(ctx, address, l.definitions, namespaces)
		if err == nil || ctx.Err() != nil {
			return err
		}
		time.Sleep(processPoll)
	}
}

// leftovers is what a run has added to a server.
type leftovers struct {
	// ranges has the keys to delete.
	ranges []keyRange
	// definitions has the names of the resource definitions among them, such as "widgets.example.com".
	definitions []string
}

// leftovers sorts the keys that a run in the given namespaces has changed. It fails if one of them cannot be cleared.
func (s *apiServer) leftovers(changed, namespaces []string) (l leftovers, err error) {
	var groups []string
	for _, key := range changed {
		if name, ok := strings.CutPrefix(key, definitionKeys); ok {
			l.definitions, groups = append(l.definitions, name), append(groups, groupOf(name))
		}
	}
	for _, key := range changed {
		dir, name := path.Split(key)
		switch {
		case s.initial[key] != "":
			return l, fmt.Errorf("%s was changed or deleted", key)
		case dir == definitionKeys, dir == namespaceKeys && slices.Contains(namespaces, name):
			l.ranges = append(l.ranges, keyRange{Key: []byte(key)})
		case slices.Contains(namespaces, path.Base(dir)):
			l.ranges = append(l.ranges, keysIn(dir))
		case dir == apiServiceKeys && slices.Contains(groups, groupOf(name)):
			// The server has added this for a definition, and removes it with the definition.
		default:
			return l, fmt.Errorf("%s is outside the namespace", key)
		}
	}
	l.ranges = slices.CompactFunc(l.ranges, func(a, b keyRange) bool { return bytes.Equal(a.Key, b.Key) })
	return l, nil
}

// groupOf returns the API group in the name of a resource definition or of an API service.
func groupOf(name string) string {
	_, group, _ := strings.Cut(name, ".")
	return group
}

// checkForgotten returns an error unless etcd is as it was at first, and the server no longer shows the deleted
// definitions and namespaces. The server answers some requests from caches, which follow etcd with a delay.
func (s *apiServer) checkForgotten(ctx context.Context, address string, definitions, namespaces []string) error {
	if changed, err := s.changes(ctx); err != nil {
		return err
	} else if len(changed) > 0 {
		return fmt.Errorf("%s is still in etcd", changed[0])
	}
	transport := &http.Transport{TLSClientConfig: s.access.TLS} // one connection for dozens of requests
	defer transport.CloseIdleConnections()
	resources, err := s.resources(ctx, address, transport)
	if err != nil {
		return err
	}
	for _, r := range resources {
		if slices.Contains(definitions, r.name) {
			return fmt.Errorf("%s is still served", r.name)
		}
		if !r.listsNamespaces {
			continue
		}
		cached := s.request(address, r.path+"?resourceVersion=0", "")
		cached.via = transport
		list, err := cached.send(ctx)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(namespaces, func(name string) bool { return bytes.Contains(list, []byte(`"`+name+`"`)) }) {
			return fmt.Errorf("the cache of %s is behind", r.name)
		}
	}
	return nil
}

// A resource is a kind of object that an API server serves.
type resource struct {
	name string // as that of a definition
	path string // of all its objects
	// listsNamespaces is set if the list at path has namespaces, or objects that are in namespaces.
	listsNamespaces bool
}

// resources returns what the server serves. It fails before Kubernetes 1.30, which has another format.
func (s *apiServer) resources(ctx context.Context, address string, via *http.Transport) (all []resource, err error) {
	for _, root := range []string{"/api", "/apis"} {
		var discovery struct {
			Items []struct {
				Metadata struct{ Name string }
				Versions []struct {
					Version   string
					Resources []struct {
						Resource, Scope string
						Verbs           []string
					}
				}
			}
		}
		request := s.request(address, root, "")
		request.via = via
		request.header.Set("Accept", "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList")
		if err := request.decode(ctx, &discovery); err != nil {
			return nil, err
		}
		if len(discovery.Items) == 0 {
			return nil, fmt.Errorf("%s lists no resources", root)
		}
		for _, group := range discovery.Items {
			for _, version := range group.Versions {
				for _, r := range version.Resources {
					all = append(all, resource{
						name:            r.Resource + "." + group.Metadata.Name,
						path:            path.Join(root, group.Metadata.Name, version.Version, r.Resource),
						listsNamespaces: slices.Contains(r.Verbs, "list") && (r.Scope == "Namespaced" || r.Resource == "namespaces"),
					})
				}
			}
		}
	}
	return all, nil
}

// changes returns, in order, the keys of the objects that differ from the initial ones: added, changed or deleted.
func (s *apiServer) changes(ctx context.Context) (keys []string, err error) {
	now, err := s.objects(ctx)
	if err != nil {
		return nil, err
	}
	for _, objects := range []map[string]string{now, s.initial} {
		for key := range objects {
			if now[key] != s.initial[key] {
				keys = append(keys, key)
			}
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys), nil
}

// objects returns the revision at which each object was last written, by its key. It leaves out [ownLease].
func (s *apiServer) objects(ctx context.Context) (map[string]string, error) {
	var reply struct {
		KVs []struct {
			Key      []byte
			Revision string `json:"mod_revision"`
		}
	}
	all := keysIn(objectKeys)
	all.KeysOnly = true
	if err := s.askEtcd(ctx, "range", all, &reply); err != nil {
		return nil, err
	}
	objects := map[string]string{}
	for _, kv := range reply.KVs {
		if !ownLease.Match(kv.Key) {
			objects[string(kv.Key)] = kv.Revision
		}
	}
	return objects, nil
}

// A keyRange is a request to etcd for one key, or for those from Key up to End.
type keyRange struct {
	Key      []byte `json:"key"`
	End      []byte `json:"range_end,omitempty"`
	KeysOnly bool   `json:"keys_only,omitempty"`
}

// keysIn returns the range of the keys that begin with dir, which ends in a slash.
func keysIn(dir string) keyRange {
	return keyRange{Key: []byte(dir), End: []byte(strings.TrimSuffix(dir, "/") + string('/'+1))}
}

// askEtcd calls a method of etcd's key-value service.
func (s *apiServer) askEtcd(ctx context.Context, method string, r keyRange, reply any) error {
	body, _ := json.Marshal(r) // bytes and booleans always marshal
	return httpRequest{url: "http://" + s.etcd + "/v3/kv/" + method, body: string(body)}.decode(ctx, reply)
}
