package onos

import (
	"cmp"
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/api/fields"
)

const (
	networking = "/onos/kubevirtnetworking/"
	nodes      = "/onos/kubevirtnode/node"
)

// networks is the name of the kind of networks.
const networks = "network"

// kind is a kind of objects that are brought over.
type kind struct {
	name    string
	path    string // of the collection, in both servers
	wrapper string // the list's name there
	command string // of ONOS's shell that prints them; empty: ONOS's REST has them
	// parse reads an object as kvnet's REST does. It returns the object's key and how kvnet
	// would show it.
	parse func(raw json.RawMessage) (key string, form any, err error)
	// warnings says what parse ignores of an object or reads as another value.
	warnings func(raw json.RawMessage) []string
}

// kinds are in an order in which what others refer to comes first.
var kinds = []*kind{
	{name: Nodes, path: nodes, wrapper: "nodes", command: "kubevirt-nodes -j", parse: parseNode, warnings: nodeWarnings},
	{name: networks, path: networking + "network", wrapper: "networks", parse: parser[api.Network](api.NetworkOf), warnings: warningsOf[api.Network]},
	{name: "security-group", path: networking + "security-group", wrapper: "security-groups", parse: parseSecurityGroup, warnings: warningsOf[api.SecurityGroup]},
	{name: Ports, path: networking + "port", wrapper: "ports", command: "kubevirt-ports -j", parse: parser[api.Port](api.PortOf), warnings: warningsOf[api.Port]},
	{name: "router", path: networking + "router", wrapper: "routers", parse: parseRouter, warnings: warningsOf[api.Router]},
	{name: "loadbalancer", path: networking + "loadbalancer", wrapper: "loadBalancers", parse: parser[api.LoadBalancer](api.LoadBalancerOf), warnings: warningsOf[api.LoadBalancer]},
	{name: "floating-ip", path: networking + "floating-ip", wrapper: "floating-ips", parse: parser[api.FloatingIP](api.FloatingIPOf), warnings: warningsOf[api.FloatingIP]},
}

func kindOf(name string) *kind {
	for _, k := range kinds {
		if k.name == name {
			return k
		}
	}
	return nil
}

// parseSecurityGroup accepts legacy rules, which kvnet may hold. NewPlan refuses new ones.
func parseSecurityGroup(raw json.RawMessage) (string, any, error) {
	g, err := api.DecodeSecurityGroupUpdate(raw)
	if err != nil {
		return "", nil, err
	}
	return g.Key(), api.SecurityGroupOf(g.Apply(nil).(*model.SecurityGroup)), nil
}

// parser returns the parse of a kind whose objects are bodies of REST.
func parser[T any, M model.Object, E interface {
	*T
	api.Object
}](show func(M) E) func(json.RawMessage) (string, any, error) {
	return func(raw json.RawMessage) (string, any, error) {
		o, err := api.Decode[T, E](raw)
		if err != nil {
			return "", nil, err
		}
		return o.Key(), show(o.Apply(nil).(M)), nil
	}
}

func warningsOf[T any, E interface {
	*T
	api.Body
}](raw json.RawMessage) []string {
	_, warnings, _ := api.Read[T, E](raw, api.Options{}) // parse reports the error
	return warnings
}

func nodeWarnings(raw json.RawMessage) []string {
	warnings := warningsOf[api.Nodes](slices.Concat([]byte(`{"nodes":[`), raw, []byte(`]}`)))
	for i, w := range warnings {
		warnings[i] = strings.TrimPrefix(w, "nodes[0].")
	}
	return warnings
}

// parseRouter keeps what kvnet has elected or learned marked as such, so that a write leaves it as it is.
func parseRouter(raw json.RawMessage) (string, any, error) {
	body, err := api.Decode[api.Router](raw)
	if err != nil {
		return "", nil, err
	}
	r := body.Apply(nil).(*model.Router)
	form := api.RouterOf(r, r.Gateway, cmp.Or(r.Peer, &model.PeerRouter{}).MAC)
	form.ElectedGatewayHash = body.ElectedGatewayHash
	if form.Peer != nil && body.Peer.LearnedMACHash != nil {
		form.Peer.MAC, form.Peer.LearnedMACHash = body.Peer.MAC, body.Peer.LearnedMACHash
	}
	return r.Name, form, nil
}

// parseNode reads a node, which REST knows as an element of a list only.
func parseNode(raw json.RawMessage) (string, any, error) {
	list, err := json.Marshal(map[string]any{"nodes": []json.RawMessage{raw}})
	if err != nil {
		return "", nil, err
	}
	n, err := api.Decode[api.Nodes](list)
	if err != nil {
		return "", nil, errors.New(strings.ReplaceAll(err.Error(), "nodes[0].", ""))
	}
	m := (*n.Nodes)[0].Model()
	form := api.NodeOf(m, "", "")
	form.State = nil // what a client says of it doesn't count
	return m.Hostname, form, nil
}

// merged is ONOS's form of an object that kvnet has, too. What ONOS leaves open stays as it is.
func merged(onos, present any) any {
	onos = fields.WithExtensions(onos, present)
	switch o := onos.(type) {
	case *api.Node:
		p, out := present.(*api.Node), *o
		if p.Model().IsCombined() && o.Model().RunsVMs() && o.EnableGateway == nil { // ONOS knows only the worker
			out.EnableGateway, out.GatewayBridgeName, out.PhysIntfs = p.EnableGateway, p.GatewayBridgeName, slices.Clone(o.PhysIntfs)
			for _, uplink := range p.PhysIntfs {
				known := slices.ContainsFunc(o.PhysIntfs, func(x api.PhysicalInterface) bool { return *x.Network == *uplink.Network })
				if !known && p.Model().IsExternalUplink(*uplink.Network) {
					out.PhysIntfs = append(out.PhysIntfs, uplink)
				}
			}
		}
		return &out
	case *api.Router:
		p, out := present.(*api.Router), *o
		if o.Gateway == nil {
			out.Gateway = p.Gateway
		}
		if o.Peer != nil && o.Peer.MAC == nil && p.Peer != nil && *p.Peer.IP == *o.Peer.IP {
			out.Peer = p.Peer
		} else if o.Peer != nil && p.Peer != nil {
			out.Peer = fields.WithExtensions(o.Peer, p.Peer)
		}
		if len(o.External) == 1 && len(p.External) == 1 && *o.External[0].Network == *p.External[0].Network {
			out.External = api.RouterExternals{*fields.WithExtensions(&o.External[0], &p.External[0])}
		}
		return &out
	case *api.Port:
		p, out := present.(*api.Port), *o
		if o.IP == nil {
			out.IP = p.IP
		}
		if o.DeviceID == nil {
			out.DeviceID = p.DeviceID
		}
		if o.PortNumber == nil {
			out.PortNumber = p.PortNumber
		}
		return &out
	case *api.LoadBalancer:
		p, out := present.(*api.LoadBalancer), *o
		out.Rules = slices.Clone(o.Rules)
		for _, r := range p.Rules {
			inONOS := *fields.WithExtensions(&r, &api.LoadBalancerRule{})
			if j := slices.IndexFunc(out.Rules, func(x api.LoadBalancerRule) bool { return reflect.DeepEqual(x, inONOS) }); j >= 0 {
				out.Rules[j] = r
			}
		}
		return &out
	}
	return onos
}

// carried is kvnet's form of an object with what a controller decides as ONOS has it.
func carried(present, onos any) any {
	switch p := present.(type) {
	case *api.Router:
		o, out := onos.(*api.Router), *p
		out.Gateway = o.Gateway
		if o.Peer != nil && p.Peer != nil && *p.Peer.IP == *o.Peer.IP {
			out.Peer = o.Peer
		}
		return &out
	case *api.Port:
		out := *p
		out.IP = onos.(*api.Port).IP
		return &out
	}
	return present
}
