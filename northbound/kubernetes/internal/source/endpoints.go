package source

import (
	"encoding/json"

	"kvnet/northbound/kubernetes/internal/team"
)

const serviceNameLabel = "kubernetes.io/service-name"

// handwrittenSlices leaves out those of Services with a selector, which are most, and change with every pod.
const handwrittenSlices = serviceNameLabel + ",endpointslice.kubernetes.io/managed-by!=endpointslice-controller.k8s.io"

// EndpointSlices have the members of Services without a selector.
var EndpointSlices = &Kind{
	Name: "EndpointSlice", Resource: resource("discovery.k8s.io", "endpointslices"),
	parse: func(o *Object, raw []byte) error {
		o.Slice = &team.EndpointSlice{Name: o.Name}
		return json.Unmarshal(raw, o.Slice)
	},
	ifAbsent: "a Service without a selector gets no members until the roles of this version are applied",
}

func (c teamCluster) EndpointSlices(service team.Ref) (out []*team.EndpointSlice, listed bool) {
	isOfService := func(o *Object) bool { return o.Err == nil && o.Labels[serviceNameLabel] == service.Name }
	for _, o := range c.where(EndpointSlices, service.Namespace, isOfService, nil) {
		out = append(out, o.Slice)
	}
	return out, c.Listed(EndpointSlices)
}
