package kubernetes

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"strconv"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/util/cache"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/transport"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/lock"
)

const (
	dialTimeout  = 5 * time.Second
	idleTimeout  = 30 * time.Second
	maxIdleConns = 16 // each costs two goroutines, and a burst of waits opens many
)

// Records are annotations, so only the metadata of foreign objects is requested.
const (
	acceptObject = "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1,application/json"
	acceptList   = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,application/json"
)

// object holds the metadata and spec of an object, which is all that a Lease has.
type object struct {
	Metadata metav1.ObjectMeta          `json:"metadata"`
	Spec     map[string]json.RawMessage `json:"spec"`
}

// api is a client of one API server.
type api struct {
	rest        *rest.RESTClient
	closeIdle   func()
	rights      rights
	fullObjects bool // request full objects, not only their metadata
}

// connect returns a client with its own transport, unless config provides one. It copies config.
func connect(config *rest.Config) (*api, error) {
	if config == nil {
		return nil, fmt.Errorf("%w: the configuration is nil", lock.ErrRefused)
	}
	config = rest.CopyConfig(config)
	config.QPS, config.RateLimiter, config.Timeout = -1, nil, 0
	if config.WarningHandler == nil && config.WarningHandlerWithContext == nil {
		config.WarningHandler = rest.NoWarnings{}
	}
	config.UserAgent = cmp.Or(config.UserAgent, "lockproof")
	scheme := runtime.NewScheme()
	metav1.AddToGroupVersion(scheme, schema.GroupVersion{Version: "v1"})
	config.NegotiatedSerializer = serializer.NewCodecFactory(scheme).WithoutConversion()
	client, closeIdle, err := httpClient(config)
	a := &api{closeIdle: closeIdle, rights: rights{allowed: cache.NewLRUExpireCache(cacheSize)}}
	if err == nil {
		a.rest, err = rest.UnversionedRESTClientForConfigAndClient(config, client)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: cannot create a client from the configuration: %w", lock.ErrRefused, err)
	}
	return a, nil
}

func httpClient(config *rest.Config) (*http.Client, func(), error) {
	settings, err := config.TransportConfig()
	if err != nil {
		return nil, nil, err
	}
	base, closeIdle := settings.Transport, func() {}
	if base == nil {
		own, err := newTransport(settings)
		if err != nil {
			return nil, nil, err
		}
		base, closeIdle = own, own.CloseIdleConnections
	}
	wrapped, err := transport.HTTPWrappersForConfig(settings, sentTracker{base})
	if err != nil {
		return nil, nil, err
	}
	return &http.Client{Transport: wrapped}, closeIdle, nil
}

// newTransport returns an HTTP/1.1-only transport; see the failure model in the
// package documentation. (The library's transports are shared between clients and
// never released.)
func newTransport(settings *transport.Config) (*http.Transport, error) {
	settings.TLS.NextProtos = []string{"http/1.1"}
	secure, err := transport.TLSConfigFor(settings)
	if err != nil {
		return nil, err
	}
	dial := (&net.Dialer{Timeout: dialTimeout, KeepAlive: idleTimeout}).DialContext
	if settings.DialHolder != nil {
		dial = settings.DialHolder.Dial
	}
	proxy := http.ProxyFromEnvironment
	if settings.Proxy != nil {
		proxy = settings.Proxy
	}
	return &http.Transport{
		Proxy:               proxy,
		DialContext:         dial,
		TLSClientConfig:     secure,
		TLSHandshakeTimeout: dialTimeout,
		TLSNextProto:        map[string]func(string, *tls.Conn) http.RoundTripper{},
		MaxIdleConnsPerHost: maxIdleConns,
		IdleConnTimeout:     idleTimeout,
		DisableCompression:  true,
	}, nil
}

// sentTracker records that a request reached the transport. It runs after
// everything that can fail earlier, such as a credential plugin.
type sentTracker struct{ base http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (n sentTracker) RoundTrip(request *http.Request) (*http.Response, error) {
	if sent, ok := request.Context().Value(sentKey{}).(*bool); ok {
		*sent = true
	}
	return n.base.RoundTrip(request)
}

// WrappedRoundTripper lets the library find the transport.
func (n sentTracker) WrappedRoundTripper() http.RoundTripper { return n.base }

// sentKey is the context key of a *bool that is set when the request is sent.
type sentKey struct{}

// request is one call of the API.
type request struct {
	verb        string
	path        string
	params      map[string]string
	contentType string
	accept      string
	body        any // marshalled as JSON; nil for none
}

// do sends r and decodes the response into out, unless out is nil. Its errors
// are classified.
func (a *api) do(ctx context.Context, r request, out any) error {
	if err := outcome.CheckContext(ctx); err != nil {
		return err
	}
	ctx, cancel := outcome.WithDefaultTimeout(ctx)
	defer cancel()
	return a.confirmed(ctx, r, func() error { return a.send(ctx, r, out) })
}

// send is one attempt of do.
func (a *api) send(ctx context.Context, r request, out any) error {
	built, err := a.build(r)
	if err != nil {
		return err
	}
	var sent bool
	result := built.Do(context.WithValue(ctx, sentKey{}, &sent))
	if err := result.Error(); err != nil {
		return a.classify(ctx, err, sent)
	}
	body, err := result.Raw()
	if err == nil && out != nil {
		err = json.Unmarshal(body, out)
	}
	if err != nil {
		return fmt.Errorf("malformed response: %w", err)
	}
	return nil
}

// objectList is the response to a list request.
type objectList struct {
	Metadata metav1.ListMeta `json:"metadata"`
	Items    []*object       `json:"items"`
}

func (a *api) list(ctx context.Context, path string, params map[string]string) (list objectList, err error) {
	err = a.do(ctx, request{verb: http.MethodGet, path: path, params: params, accept: acceptList}, &list)
	return list, err
}

// pageSize is the number of objects per request of listAll.
const pageSize = 500

// listAll returns the selected objects from a quorum read.
func (a *api) listAll(ctx context.Context, path string, selector map[string]string) ([]*object, error) {
	params := map[string]string{"limit": strconv.Itoa(pageSize)}
	maps.Copy(params, selector)
	var objects []*object
	for {
		list, err := a.list(ctx, path, params)
		if err != nil {
			return nil, err
		}
		objects = append(objects, list.Items...)
		if list.Metadata.Continue == "" {
			return objects, nil
		}
		params["continue"] = list.Metadata.Continue
	}
}

// stream opens a stream that ends with ctx.
func (a *api) stream(ctx context.Context, r request) (body io.ReadCloser, err error) {
	built, err := a.build(r)
	if err != nil {
		return nil, err
	}
	err = a.confirmed(ctx, r, func() (err error) {
		var sent bool
		if body, err = built.Stream(context.WithValue(ctx, sentKey{}, &sent)); err != nil {
			return a.classify(ctx, err, sent)
		}
		return nil
	})
	return body, err
}

func (a *api) build(r request) (*rest.Request, error) {
	accept := cmp.Or(r.accept, acceptObject)
	if a.fullObjects {
		accept = typeJSON
	}
	built := a.rest.Verb(r.verb).AbsPath(r.path).MaxRetries(0).SetHeader("Accept", accept)
	for name, value := range r.params {
		built.Param(name, value)
	}
	if r.body != nil {
		body, err := json.Marshal(r.body)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", lock.ErrRefused, err)
		}
		built.Body(body).SetHeader("Content-Type", r.contentType)
	}
	return built, nil
}
