package client

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"kvnet/model"
	"kvnet/northbound/api"
)

// Flows returns the wanted rules of a switch and an owner. Empty arguments mean all.
func (c Client) Flows(ctx context.Context, switchID, owner string) (out api.FlowsReport, err error) {
	err = c.Get(ctx, ownPath+"/flows?"+url.Values{"switch": {switchID}, "owner": {owner}}.Encode(), &out)
	return out, err
}

// Kubernetes returns how the leader gets on with Kubernetes.
func (c Client) Kubernetes(ctx context.Context) (out api.KubernetesReport, err error) {
	err = c.Get(ctx, ownPath+"/kubernetes", &out)
	return out, err
}

// Describe returns the story of an object.
func (c Client) Describe(ctx context.Context, kind model.Kind, key string) (out api.Story, err error) {
	err = c.Get(ctx, fmt.Sprintf("%s/describe/%s/%s", ownPath, kind, url.PathEscape(key)), &out)
	for _, w := range out.Warnings { // servers up to v0.4.0 send only the warning
		if why, ok := strings.CutPrefix(w, api.RulesUnknown); ok && out.RulesError == "" {
			out.RulesError = why
		}
	}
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
