package check

import (
	"cmp"
	"iter"
	"slices"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis/distribution"
)

// unfitNodes reports the gateways that leave their own VMs' distributed floating IPs to others. A drain has its own warning.
func (c *checker) unfitNodes(floatingIPs iter.Seq[*model.FloatingIP]) {
	type cause struct{ hostname, text string }
	findings, db := map[cause]*finding{}, c.DB
	db.View = db.CacheFacts()
	for f := range floatingIPs {
		n := distribution.UnfitNode(db.View, f)
		if n == nil || n.Drained || n.Cordoned {
			continue
		}
		why := cause{n.Hostname, distribution.WhyUnfit(db, n, f.RouterName)}
		if findings[why] == nil {
			findings[why] = c.unfitNode(n, db.Router(f.RouterName), why.text)
		}
		findings[why].affectsObjects(api.LinkTo(model.RefOf(f), "distribution of floating IP "+f.FloatingIP.String()))
	}
}

func (c *checker) unfitNode(n *model.Node, r *model.Router, why string) *finding {
	f := c.addFor(warning, "gateway", model.RefOf(n), "the node "+why+", so its VMs' floating IPs depend on their routers' gateways",
		"they work meanwhile; if this lasts, check the node's uplink, and what kvnet describe says of their routers").
		causedBy(faultControl.on(n.Hostname), faultNotReady.on(n.Hostname))
	for _, x := range decide.FaultsOn(c.DB, r, n) {
		if x.Network != nil && x.Network.ID == r.External.NetworkID {
			f.causedBy(faultUplink.onUplinks(n.Hostname, physicalOf(x)...)...)
		}
	}
	return f
}

// lacksFloatingNetwork reports whether a network distributes floating IPs, but not to a node.
func (c *checker) lacksFloatingNetwork(n *model.Node) bool {
	status := cmp.Or(c.DB.NodeStatus(n.Hostname), &model.NodeStatus{})
	for network := range c.DB.Networks() {
		if network.DistributedFloatingIPs && !slices.Contains(status.FloatingNetworks, network.ID) {
			return true
		}
	}
	return false
}
