package source

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"

	"github.com/go-logr/logr"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/rest"
)

// listWatcher reads the objects of a kind straight from the API server's JSON. The dynamic client would first make
// nested maps of a whole list, which costs a new leader more time and memory than all else.
type listWatcher struct {
	client   rest.Interface
	resource schema.GroupVersionResource
	parse    func(raw []byte) (*Object, error)
	// answered gets the outcome of each request.
	answered      func(error)
	fieldSelector string
	labelSelector string
	// pageSize is 0 for lists in one piece.
	pageSize int64
}

// item carries an Object through client-go.
type item struct{ *Object }

// GetObjectKind implements runtime.Object.
func (*item) GetObjectKind() schema.ObjectKind { return schema.EmptyObjectKind }

// DeepCopyObject implements runtime.Object. Objects are not modified, so copies share one.
func (i *item) DeepCopyObject() runtime.Object { return &item{i.Object} }

func (l listWatcher) request(o metav1.ListOptions) *rest.Request {
	o.FieldSelector, o.LabelSelector = l.fieldSelector, l.labelSelector
	root := "/apis"
	if l.resource.Group == "" {
		root = "/api"
	}
	return l.client.Get().AbsPath(root, l.resource.Group, l.resource.Version, l.resource.Resource).
		SetHeader("Accept", runtime.ContentTypeJSON).SpecificallyVersionedParams(&o, metav1.ParameterCodec, metav1.SchemeGroupVersion)
}

func (l listWatcher) list(ctx context.Context, o metav1.ListOptions) (_ runtime.Object, err error) {
	defer func() { l.answered(err) }()
	if o.ResourceVersion == "0" { // which allows a list of any age
		o.ResourceVersion = ""
		o.Limit = 0 // or the API server reads the pages from etcd, and not from its cache
	}
	if l.pageSize > 0 {
		o.ResourceVersion = ""
		o.Limit = l.pageSize
	}
	result := l.request(o).Do(ctx)
	body, err := result.Raw()
	if err != nil {
		return nil, result.Error() // which has the server's own message
	}
	var list metav1.List
	if err := json.Unmarshal(body, &list); err != nil {
		return nil, err
	}
	if list.Kind == "" || list.Kind == "Status" { // an empty list would delete all objects
		return nil, fmt.Errorf("the response is not a list: %.100q", body)
	}
	out := &internalversion.List{ListMeta: list.ListMeta}
	for _, x := range list.Items {
		parsed, err := l.parse(x.Raw)
		if err != nil {
			return nil, err
		}
		if !parsed.isIrrelevant() {
			out.Items = append(out.Items, &item{parsed})
		}
	}
	return out, nil
}

func (l listWatcher) watch(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
	o.Watch = true
	body, err := l.request(o).Stream(ctx)
	l.answered(err)
	if utilnet.IsProbableEOF(err) || utilnet.IsTimeout(err) {
		return watch.NewEmptyWatch(), nil // as rest.Request.Watch does: the reflector may go on without a new list
	}
	if err != nil {
		return nil, err
	}
	reporter := apierrors.NewClientErrorReporter(http.StatusInternalServerError, http.MethodGet, "ClientWatchDecoding")
	return watch.NewStreamWatcherWithLogger(logr.Discard(), eventDecoder{body, json.NewDecoder(body), l.parse}, reporter), nil
}

// eventDecoder reads the response to a watch.
type eventDecoder struct {
	body   io.Closer
	events *json.Decoder
	parse  func(raw []byte) (*Object, error)
}

// Decode implements watch.Decoder.
func (d eventDecoder) Decode() (watch.EventType, runtime.Object, error) {
	var event metav1.WatchEvent
	if err := d.events.Decode(&event); err != nil {
		return "", nil, err
	}
	switch t := watch.EventType(event.Type); t {
	case watch.Added, watch.Modified, watch.Deleted:
		o, err := d.parse(event.Object.Raw)
		return t, &item{o}, err
	case watch.Bookmark:
		bookmark := &metav1.PartialObjectMetadata{}
		return t, bookmark, json.Unmarshal(event.Object.Raw, bookmark)
	case watch.Error:
		status := &metav1.Status{}
		return t, status, json.Unmarshal(event.Object.Raw, status)
	}
	return "", nil, fmt.Errorf("a watch event has the unknown type %q", event.Type)
}

// Close implements watch.Decoder.
func (d eventDecoder) Close() { d.body.Close() }
