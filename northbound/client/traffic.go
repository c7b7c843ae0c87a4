package client

import (
	"context"
	"fmt"
	"net/url"

	"kvnet/model"
	"kvnet/northbound/api"
)

// Traffic reads the counters of an object of one of api.TrafficKinds.
func (c Client) Traffic(ctx context.Context, kind model.Kind, key string) (out api.Traffic, err error) {
	err = c.Get(ctx, fmt.Sprintf("%s/traffic/%s/%s", ownPath, kind, url.PathEscape(key)), &out)
	return out, err
}

// ListTraffic reads the counters of all objects of one of api.TrafficKinds.
func (c Client) ListTraffic(ctx context.Context, kind model.Kind) ([]api.Traffic, error) {
	return c.SelectTraffic(ctx, kind, Selection{})
}

// SelectTraffic is ListTraffic for some objects.
func (c Client) SelectTraffic(ctx context.Context, kind model.Kind, s Selection) ([]api.Traffic, error) {
	return selectFrom(ctx, c, Collection[api.Traffic]{fmt.Sprintf("%s/traffic/%s?", ownPath, kind), "items"}, s)
}
