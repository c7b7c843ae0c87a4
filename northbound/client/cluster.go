package client

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"kvnet/northbound/api"
)

// Defaults returns the defaults of files that depend on the cluster. It returns nil for a server that has none.
func (c Client) Defaults(ctx context.Context) (*api.Defaults, error) {
	return find[api.Defaults](ctx, c, ownPath+"/defaults")
}

// RaiseEpoch raises the epoch of the cluster and returns the new one.
func (c Client) RaiseEpoch(ctx context.Context) (uint32, error) {
	var response struct{ Epoch uint32 }
	err := c.Ask(ctx, http.MethodPost, ownPath+"/cluster/raise-epoch", nil, &response)
	return response.Epoch, err
}

// RemoveMember removes a server from the cluster.
func (c Client) RemoveMember(ctx context.Context, name string) error {
	_, err := c.Write(ctx, http.MethodDelete, ownPath+"/cluster/members/"+url.PathEscape(name), nil)
	return err
}

// Backup writes a backup of the store to w and returns its size. Only ctx limits its duration.
func (c Client) Backup(ctx context.Context, w io.Writer) (int64, error) {
	resp, err := c.Open(ctx, http.MethodPost, ownPath+"/cluster/backup", nil)
	if err != nil {
		return 0, err
	}
	defer func() { _ = resp.Body.Close() }()
	return io.Copy(w, resp.Body)
}

// Drain starts moving all routers off a gateway, and returns the gateway with those that remain.
// Without force the server refuses if no other gateway can serve.
func (c Client) Drain(ctx context.Context, node string, force bool) (out api.GatewayView, err error) {
	err = c.Ask(ctx, http.MethodPost, fmt.Sprintf("%s/drain?force=%t", Gateways.item(node), force), nil, &out)
	return out, err
}

// Undrain lets a gateway serve routers again.
func (c Client) Undrain(ctx context.Context, node string) error {
	_, err := c.Write(ctx, http.MethodPost, Gateways.item(node)+"/undrain", nil)
	return err
}
