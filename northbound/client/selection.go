package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"

	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/northbound/api"
)

// Selection narrows a list on the server. Empty fields match all. A result may have further objects, so the caller filters it too.
type Selection struct {
	Namespace string
	// Network is an id. It selects that network, its ports and load balancers, and the routers and floating IPs with an address in it.
	Network string
	// Names are ids, names, VMs, MACs or addresses. One without a namespace matches in all.
	Names []string
}

const (
	// namesPerRequest keeps a URL short.
	namesPerRequest = 50
	// maxNames is how many names cost less than a list of all objects.
	maxNames = 2000
)

// IsZero reports whether the selection means all objects.
func (s Selection) IsZero() bool { return s.Namespace == "" && s.Network == "" && len(s.Names) == 0 }

// queries returns the parameters of the requests that cover the selection.
func (s Selection) queries() (all []url.Values) {
	batches := [][]string{nil}
	if len(s.Names) > 0 && len(s.Names) <= maxNames {
		batches = slices.Collect(slices.Chunk(s.Names, namesPerRequest))
	}
	for _, names := range batches {
		query := url.Values{"name": names}
		if s.Namespace != "" {
			query.Set("namespace", s.Namespace)
		}
		if s.Network != "" {
			query.Set("network", s.Network)
		}
		all = append(all, query)
	}
	return all
}

// selectFrom lists a collection whose path is ready for another parameter. An object may come twice.
func selectFrom[T any](ctx context.Context, c Client, from Collection[T], s Selection) (all []T, err error) {
	for _, query := range s.queries() {
		some, err := Collection[T]{from.Path + query.Encode(), from.Wrapper}.List(ctx, c)
		if err != nil {
			return nil, err
		}
		all = append(all, some...)
	}
	return all, nil
}

// SelectObjects returns the selected objects of a kind other than nodes.
func (c Client) SelectObjects(ctx context.Context, kind model.Kind, s Selection) ([]api.StoredObject, error) {
	stored, err := selectFrom(ctx, c, Collection[api.StoredObject]{ownPath + "/objects?kind=" + string(kind) + "&", "objects"}, s)
	return dedup.By(stored, func(o api.StoredObject) string { return o.Key }), err
}

// Select is SelectObjects for a kind whose JSON type is T.
func Select[T any](ctx context.Context, c Client, kind model.Kind, s Selection) (objects []T, err error) {
	stored, err := c.SelectObjects(ctx, kind, s)
	if err != nil {
		return nil, err
	}
	objects = make([]T, len(stored))
	for i, o := range stored {
		if err := json.Unmarshal(o.Object, &objects[i]); err != nil {
			return nil, fmt.Errorf("read %s %q: %w", kind, o.Key, err)
		}
	}
	return objects, nil
}

// SelectBindings returns where the selected ports are.
func (c Client) SelectBindings(ctx context.Context, s Selection) ([]api.PortBinding, error) {
	return selectFrom(ctx, c, Collection[api.PortBinding]{PortBindings.Path + "?", PortBindings.Wrapper}, s)
}

// SelectEvents returns the latest events of a namespace, or of all if it is empty. Like a Selection's, the result may have others.
func (c Client) SelectEvents(ctx context.Context, namespace string) ([]api.PastEvent, error) {
	if namespace == "" {
		return Events.List(ctx, c)
	}
	return selectFrom(ctx, c, Collection[api.PastEvent]{Events.Path + "?", Events.Wrapper}, Selection{Namespace: namespace})
}
