package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"kvnet/model"
	"kvnet/northbound/api"
)

// Flows returns the wanted rules of a switch and an owner. Empty arguments mean all.
func (c Client) Flows(ctx context.Context, switchID, owner string) (out api.FlowsReport, err error) {
	out.Flows = []api.FlowView{}
	for page, err := range c.FlowPages(ctx, switchID, owner) {
		if err != nil {
			return api.FlowsReport{}, err
		}
		out.Flows, out.Waiting = append(out.Flows, page.Flows...), page.Waiting
	}
	return out, nil
}

// FlowPages is Flows in pages, for sites whose rules do not fit into memory. It ends after an error.
func (c Client) FlowPages(ctx context.Context, switchID, owner string) iter.Seq2[api.FlowsReport, error] {
	return func(yield func(api.FlowsReport, error) bool) {
		query := url.Values{"switch": {switchID}, "owner": {owner}, "limit": {strconv.Itoa(api.MaxFlowsPage)}}
		for {
			var page api.FlowsReport
			err := c.Get(ctx, ownPath+"/flows?"+query.Encode(), &page)
			if err == nil && page.Continue != "" && page.Continue == query.Get("continue") {
				err = errors.New("the server sends the same page of rules again")
			}
			if !yield(page, err) || err != nil || page.Continue == "" {
				return
			}
			query.Set("continue", page.Continue)
		}
	}
}

// Kubernetes returns how the leader gets on with Kubernetes.
func (c Client) Kubernetes(ctx context.Context) (out api.KubernetesReport, err error) {
	err = c.Get(ctx, ownPath+"/kubernetes", &out)
	return out, err
}

// Describe returns the story of an object.
func (c Client) Describe(ctx context.Context, kind model.Kind, key string) (out api.Story, err error) {
	err = c.Get(ctx, fmt.Sprintf("%s/describe/%s/%s", ownPath, kind, url.PathEscape(key)), &out)
	return out, err
}

// Trace traces a packet.
func (c Client) Trace(ctx context.Context, q api.TraceQuery) (out api.Trace, err error) {
	query := url.Values{"from": {q.From}, "to": {q.To}}
	if model.HasPorts(q.Protocol) {
		query.Set(strings.ToLower(q.Protocol), fmt.Sprint(q.Port))
	}
	if q.SourcePort != 0 {
		query.Set("sourcePort", fmt.Sprint(q.SourcePort))
	}
	if q.Family == model.IPv6 {
		query.Set("ipv6", "true")
	}
	err = c.Ask(ctx, methodOf(q.Live), ownPath+"/trace?"+query.Encode(), nil, &out)
	return out, err
}

// Check looks at what usually goes wrong. The arguments are those of rest.Diagnoser.
func (c Client) Check(ctx context.Context, probe, hosts bool) (out api.Checkup, err error) {
	err = c.Ask(ctx, methodOf(probe), fmt.Sprintf("%s/check?hosts=%t", ownPath, hosts), nil, &out)
	return out, err
}

// Internals returns settings, log and metrics of the server, or of its leader.
func (c Client) Internals(ctx context.Context, ofLeader bool) (out api.Internals, err error) {
	err = c.Ask(ctx, http.MethodPost, fmt.Sprintf("%s/internals?leader=%t", ownPath, ofLeader), nil, &out)
	return out, err
}

func methodOf(sendsPackets bool) string {
	if sendsPackets {
		return http.MethodPost
	}
	return http.MethodGet
}
