package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"kvnet/northbound/api"
)

const (
	networkingPath = "/onos/kubevirtnetworking"
	nodePath       = "/onos/kubevirtnode"
	ownPath        = "/kvnet/v1"
)

// Collection is a list that a server has.
type Collection[T any] struct {
	Path string
	// Wrapper is the member of the answer that holds the list.
	Wrapper string
}

// The collections that clients write.
var (
	Networks       = Collection[api.Network]{networkingPath + "/network", "networks"}
	Ports          = Collection[api.Port]{networkingPath + "/port", "ports"}
	Routers        = Collection[api.Router]{networkingPath + "/router", "routers"}
	LoadBalancers  = Collection[api.LoadBalancer]{networkingPath + "/loadbalancer", "loadBalancers"}
	FloatingIPs    = Collection[api.FloatingIP]{networkingPath + "/floating-ip", "floating-ips"}
	SecurityGroups = Collection[api.SecurityGroup]{networkingPath + "/security-group", "security-groups"}
	Nodes          = Collection[api.Node]{nodePath + "/node", "nodes"}

	FirewallPolicies = Collection[api.FirewallPolicy]{networkingPath + "/firewall-policy", "firewall-policies"}
)

// The collections that can only be listed.
var (
	Gateways     = Collection[api.GatewayView]{ownPath + "/gateways", "gateways"}
	Switches     = Collection[api.SwitchView]{ownPath + "/switches?leader=true", "switches"}
	PortBindings = Collection[api.PortBinding]{ownPath + "/bindings", "bindings"}
	HoldDowns    = Collection[api.HoldDown]{ownPath + "/hold-downs", "holdDowns"}
	EVPNRoutes   = Collection[api.EVPNRoute]{ownPath + "/evpn-routes", "evpnRoutes"}
	Members      = Collection[api.Member]{ownPath + "/members", "members"}
	Events       = Collection[api.PastEvent]{ownPath + "/events/latest", "events"}
)

// List returns all objects.
func (x Collection[T]) List(ctx context.Context, c Client) ([]T, error) {
	var answer map[string][]T
	err := c.Get(ctx, x.Path, &answer)
	return answer[x.Wrapper], err
}

func (x Collection[T]) item(key string) string { return x.Path + "/" + url.PathEscape(key) }

// Get returns one object, or nil if there is none.
func (x Collection[T]) Get(ctx context.Context, c Client, key string) (*T, error) {
	return find[T](ctx, c, x.item(key))
}

// GetWithETag is Get, and also returns the object's ETag for UpdateIfMatch and DeleteIfMatch.
func (x Collection[T]) GetWithETag(ctx context.Context, c Client, key string) (o *T, etag string, err error) {
	header, err := c.ask(ctx, http.MethodGet, x.item(key), nil, &o)
	if Refused(err, http.StatusNotFound) {
		return nil, "", nil
	}
	return o, header.Get("ETag"), err
}

// Create writes a new object, and returns what the server warns of. The server fills in what
// api.Unallocated lists.
func (x Collection[T]) Create(ctx context.Context, c Client, o *T) ([]string, error) {
	r, err := x.CreateRequest(o)
	if err != nil {
		return nil, err
	}
	return c.Send(ctx, r)
}

// Update replaces an object, and returns what the server warns of.
func (x Collection[T]) Update(ctx context.Context, c Client, key string, o *T) ([]string, error) {
	r, err := x.UpdateRequest(key, o)
	if err != nil {
		return nil, err
	}
	return c.Send(ctx, r)
}

// errNoETag keeps a conditional write from becoming an unconditional one.
var errNoETag = errors.New("the ETag is empty: the object did not exist")

// UpdateIfMatch is Update, unless the object was written after GetWithETag returned etag. Then the server refuses with 412.
func (x Collection[T]) UpdateIfMatch(ctx context.Context, c Client, key, etag string, o *T) ([]string, error) {
	if c.ifMatch = etag; etag == "" {
		return nil, errNoETag
	}
	return x.Update(ctx, c, key, o)
}

// DeleteIfMatch is Delete with the condition of UpdateIfMatch.
func (x Collection[T]) DeleteIfMatch(ctx context.Context, c Client, key, etag string) ([]string, error) {
	if c.ifMatch = etag; etag == "" {
		return nil, errNoETag
	}
	return x.Delete(ctx, c, key)
}

// Delete deletes an object, and returns what the server warns of.
func (x Collection[T]) Delete(ctx context.Context, c Client, key string) ([]string, error) {
	return c.Send(ctx, x.DeleteRequest(key))
}

// CreateRequest returns the request that Create sends.
func (x Collection[T]) CreateRequest(o *T) (api.WriteRequest, error) {
	return x.request(http.MethodPost, x.Path, o)
}

// CheckedCreateRequest is CreateRequest, but the server also refuses a network that takes what another object uses.
func (x Collection[T]) CheckedCreateRequest(o *T) (api.WriteRequest, error) {
	r, err := x.CreateRequest(o)
	if _, isNetwork := any(o).(*api.Network); isNetwork {
		r.Path = x.Path + allocateQuery
	}
	return r, err
}

const allocateQuery = "?allocate=true"

// UpdateRequest returns the request that Update sends.
func (x Collection[T]) UpdateRequest(key string, o *T) (api.WriteRequest, error) {
	return x.request(http.MethodPut, x.item(key), o)
}

// DeleteRequest returns the request that Delete sends.
func (x Collection[T]) DeleteRequest(key string) api.WriteRequest {
	return api.WriteRequest{Method: http.MethodDelete, Path: x.item(key)}
}

func (x Collection[T]) request(method, path string, o any) (api.WriteRequest, error) {
	if n, ok := o.(*api.Node); ok { // ONOS takes nodes in lists only
		path, o = x.Path, api.Nodes{Nodes: &[]api.Node{*n}}
	}
	if api.Unallocated(o) != nil {
		path += allocateQuery
	}
	body, err := json.Marshal(o)
	if err != nil {
		return api.WriteRequest{}, fmt.Errorf("write the body: %w", err)
	}
	return api.WriteRequest{Method: method, Path: path, Body: body}, nil
}

// Send sends a write, and returns what the server warns of.
func (c Client) Send(ctx context.Context, r api.WriteRequest) ([]string, error) {
	c.ifMatch = cmp.Or(r.IfMatch, c.ifMatch)
	return c.Write(ctx, r.Method, r.Path, r.Body)
}

// DryRun returns the response that each request would get after the earlier ones, and writes nothing.
func (c Client) DryRun(ctx context.Context, requests []api.WriteRequest) ([]api.WriteResult, error) {
	body, err := json.Marshal(api.DryRun{Requests: requests})
	if err != nil {
		return nil, fmt.Errorf("write the body: %w", err)
	}
	var report api.DryRunReport
	if err := c.Ask(ctx, http.MethodPost, ownPath+"/dry-run", body, &report); err != nil {
		return nil, err
	}
	if len(report.Results) != len(requests) {
		return nil, fmt.Errorf("the response has %d results for %d requests", len(report.Results), len(requests))
	}
	return report.Results, nil
}

// Objects returns the objects of all kinds but nodes: those of a namespace, or all if it is empty.
func (c Client) Objects(ctx context.Context, namespace string) ([]api.StoredObject, error) {
	all := Collection[api.StoredObject]{ownPath + "/objects", "objects"}
	if namespace != "" {
		all.Path += "?namespace=" + url.QueryEscape(namespace)
	}
	return all.List(ctx, c)
}

// APIConfig returns the API configuration without its secrets, or nil if there is none.
func (c Client) APIConfig(ctx context.Context) (*api.APIConfig, error) {
	return find[api.APIConfig](ctx, c, nodePath+"/api-config?leader=true")
}

func find[T any](ctx context.Context, c Client, path string) (o *T, err error) {
	if err = c.Get(ctx, path, &o); Refused(err, http.StatusNotFound) {
		return nil, nil
	}
	return o, err
}

// Refused reports whether err is a Refusal with a status.
func Refused(err error, status int) bool {
	r, ok := errors.AsType[*Refusal](err)
	return ok && r.Status == status
}

// Gone reports whether a delete was refused because there is no such object. As in ONOS, that is 304
// for a node and 400 for a network.
func Gone(err error) bool {
	r, ok := errors.AsType[*Refusal](err)
	return ok && (r.Status == http.StatusNotFound || r.Status == http.StatusNotModified ||
		r.Status == http.StatusBadRequest && strings.HasSuffix(r.Message, " does not exist"))
}
