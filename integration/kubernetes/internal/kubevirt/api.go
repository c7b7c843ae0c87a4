package kubevirt

import (
	"context"
	"encoding/json"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/clientcmd"

	"kvnet/integration/netns"
)

// Object is a Kubernetes object, or a part of one, as decoded JSON.
type Object = map[string]any

// The resources that the simulator reads or writes.
var (
	Machines    = schema.GroupVersionResource{Group: "kubevirt.io", Version: "v1", Resource: "virtualmachines"}
	Instances   = schema.GroupVersionResource{Group: "kubevirt.io", Version: "v1", Resource: "virtualmachineinstances"}
	Pods        = schema.GroupVersionResource{Version: "v1", Resource: "pods"}
	Definitions = schema.GroupVersionResource{Group: "k8s.cni.cncf.io", Version: "v1", Resource: "network-attachment-definitions"}
)

// Ref names an object.
type Ref struct {
	Resource        schema.GroupVersionResource
	Namespace, Name string
}

// API is the part of the Kubernetes API that the simulator uses.
type API interface {
	Get(ctx context.Context, r Ref) (Object, error)
	Create(ctx context.Context, r Ref, o Object, subresource ...string) (Object, error)
	// Patch applies a JSON merge patch.
	Patch(ctx context.Context, r Ref, patch Object, subresource ...string) error
	// Delete gives a pod no grace period.
	Delete(ctx context.Context, r Ref) error
}

// Connect returns the API that a kubeconfig describes. It dials from ns, unless that is nil.
func Connect(kubeconfig string, ns *netns.NS) (API, error) {
	config, err := clientcmd.RESTConfigFromKubeConfig([]byte(kubeconfig))
	if err != nil {
		return nil, fmt.Errorf("read the kubeconfig: %w", err)
	}
	config.QPS, config.Timeout = -1, patience
	config.UserAgent = "virt-controller" // the API server names the manager of fields after it
	if ns != nil {
		config.Dial = ns.Dial
	}
	c, err := dynamic.NewForConfig(config)
	return client{c}, err
}

type client struct{ dynamic dynamic.Interface }

func (c client) in(r Ref) dynamic.ResourceInterface {
	return c.dynamic.Resource(r.Resource).Namespace(r.Namespace)
}

func content(u *unstructured.Unstructured, err error) (Object, error) {
	if err != nil {
		return nil, err
	}
	return u.Object, nil
}

func (c client) Get(ctx context.Context, r Ref) (Object, error) {
	return content(c.in(r).Get(ctx, r.Name, metav1.GetOptions{}))
}

func (c client) Create(ctx context.Context, r Ref, o Object, subresource ...string) (Object, error) {
	return content(c.in(r).Create(ctx, &unstructured.Unstructured{Object: o}, metav1.CreateOptions{}, subresource...))
}

func (c client) Patch(ctx context.Context, r Ref, patch Object, subresource ...string) error {
	_, err := c.in(r).Patch(ctx, r.Name, types.MergePatchType, []byte(encode(patch)), metav1.PatchOptions{}, subresource...)
	return err
}

func (c client) Delete(ctx context.Context, r Ref) error {
	return c.in(r).Delete(ctx, r.Name, *metav1.NewDeleteOptions(0))
}

func encode(v any) string {
	text, err := json.Marshal(v)
	if err != nil {
		panic(err) // all values are made of texts, numbers, lists and maps
	}
	return string(text)
}

// decode reads decoded JSON into a type.
func decode(from, to any) error { return json.Unmarshal([]byte(encode(from)), to) }

// child returns the object at a path, or nil.
func child(o Object, path ...string) Object {
	for _, key := range path {
		o, _ = o[key].(Object)
	}
	return o
}

func uidOf(o Object) string { return fmt.Sprint(child(o, "metadata")["uid"]) }

func ownedBy(kind, name, uid string) []Object {
	return []Object{{"apiVersion": "kubevirt.io/v1", "kind": kind, "name": name, "uid": uid, "controller": true}}
}
