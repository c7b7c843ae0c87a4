package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"kvnet/northbound/api"
)

// Commit stores the writes of several requests, all or none, and returns the result of each. Only their combined result must be
// free of conflicts, so objects can swap values. If the server refuses one of them, Refusal.Request says which.
func (c Client) Commit(ctx context.Context, requests []api.WriteRequest) ([]api.StoredWrite, error) {
	r, err := CommitRequest(requests)
	if err != nil {
		return nil, err
	}
	var report api.TransactionReport
	if err := c.Ask(ctx, r.Method, r.Path, r.Body, &report); err != nil {
		return nil, err
	}
	if len(report.Results) != len(requests) {
		return nil, fmt.Errorf("the response has %d results for %d requests", len(report.Results), len(requests))
	}
	return report.Results, nil
}

// CommitRequest returns the request that Commit sends, for a DryRun.
func CommitRequest(requests []api.WriteRequest) (api.WriteRequest, error) {
	body, err := json.Marshal(api.Transaction{Requests: append([]api.WriteRequest{}, requests...)})
	if err != nil {
		return api.WriteRequest{}, fmt.Errorf("write the body: %w", err)
	}
	return api.WriteRequest{Method: http.MethodPost, Path: ownPath + "/transaction", Body: body}, nil
}
