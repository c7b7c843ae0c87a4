package cli

import (
	"cmp"

	"kvnet/model"
	"kvnet/northbound/api"
)

// The functions of this file return an object as the server would show it after a write. A value that
// the server has yet to allocate is shown as "auto".

func previewNetwork(n, stored *api.Network) *api.Network {
	var old model.Object
	if stored != nil {
		old = stored.Apply(nil)
	}
	out := api.NetworkOf(n.Apply(old).(*model.Network))
	if api.Unallocated(n) != nil {
		out.SegmentID = new(autoAddress)
	}
	return out
}

// previewRouter keeps the gateway if the file leaves it out. It omits a learned MAC of the upstream router.
func previewRouter(r, stored *api.Router) *api.Router {
	var old model.Object
	if stored != nil {
		old = stored.Apply(nil)
	}
	next := r.Apply(old).(*model.Router)
	out := api.RouterOf(next, next.Gateway, cmp.Or(next.Peer, &model.PeerRouter{}).MAC)
	out.MAC = orAuto(out.MAC)
	if len(r.External) > 0 {
		out.External[0].IP = orAuto(r.External[0].IP)
	}
	return out
}

func previewPort(p, _ *api.Port) *api.Port {
	out := api.PortOf(p.Apply(nil).(*model.Port))
	if text(p.IP) == autoAddress {
		out.IP = p.IP
	}
	return out
}

func previewFloatingIP(f, _ *api.FloatingIP) *api.FloatingIP {
	out := api.FloatingIPOf(f.Apply(nil).(*model.FloatingIP))
	out.FloatingIP = orAuto(out.FloatingIP)
	return out
}

func previewLoadBalancer(l, _ *api.LoadBalancer) *api.LoadBalancer {
	out := api.LoadBalancerOf(l.Apply(nil).(*model.LoadBalancer))
	out.VIP = orAuto(out.VIP)
	return out
}

func previewSecurityGroup(g, _ *api.SecurityGroup) *api.SecurityGroup {
	return api.SecurityGroupOf(g.Apply(nil).(*model.SecurityGroup))
}

func previewNode(n, stored *api.Node) *api.Node {
	if stored == nil {
		return api.NodeOf(n.Model(), model.NodeInit, "")
	}
	return api.NodeOf(n.Update(stored.Model()), model.NodeState(text(stored.State)), "")
}

func orAuto(value *string) *string { return cmp.Or(value, new(autoAddress)) }
