package check

import (
	"fmt"
	"maps"
	"slices"

	"kvnet/handlers"
	"kvnet/internal/spelling"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis"
)

// policy reports that port security or security groups don't apply to all ports.
func (c *checker) policy() {
	policy := c.DB.Policy()
	if policy == nil {
		return
	}
	if !policy.Guarded() {
		c.add(warning, "port-security", "all ports", "port security is off, so VMs can send from any MAC and IP address: --guard is false",
			"list the VMs' extra addresses in allowedAddresses, then "+c.setServers("guard"))
	}
	if !policy.Enforced() {
		c.add(warning, "open-ports", "all ports", "security groups are off, so all ports are open: --security-groups is false",
			"give each port a security group, then "+c.setServers("security-groups")).
			establishes(fault{faultField, model.Ref{Kind: model.KindPolicy}, "securityGroups"})
	}
}

// linkToPort names a port by its MAC and its VM, followed by a place.
func linkToPort(p *model.Port, place string) api.Link {
	return api.LinkTo(model.RefOf(p), fmt.Sprintf("%s (%s)%s", p.MAC, model.Workload(p.QualifiedVMName()), place))
}

// bindings reports the ports that are bound to no interface. Those that an interface names have a finding of
// their own, if anything is wrong with it.
func (c *checker) bindings() {
	var anywhere, unbound, unreachable, plain []api.Link
	unread := map[string][]api.Link{} // by node
	for p := range c.wantedPorts() {
		attachments, missing := handlers.AllAttachments(c.DB.View, p)
		switch {
		case len(decide.InterfacesOf(c.DB, p)) > 0 || len(attachments) == 0 && missing != nil:
		case len(attachments) > 0 && attachments[0].Interface != "":
		case handlers.MayBeAnywhere(c.DB.View, p) && slices.ContainsFunc(attachments, c.hasInterface):
			anywhere = append(anywhere, linkToPort(p, ""))
		case slices.ContainsFunc(attachments, c.isOnUnreadNode):
			for _, a := range attachments {
				if c.isOnUnreadNode(a) {
					unread[a.Worker] = append(unread[a.Worker], linkToVM(p))
				}
			}
		case handlers.MayBeAnywhere(c.DB.View, p):
			unreachable = append(unreachable, linkToPort(p, " on any worker"))
		case c.DB.Network(p.NetworkID).IsPlain() && p.Origin == (model.Origin{}) && p.DeviceID != "":
			plain = append(plain, linkToPort(p, ""))
		case len(attachments) == 0: // its VM doesn't run
		case c.hasInterface(attachments[0]):
			unbound = append(unbound, linkToPort(p, ""))
		default:
			unreachable = append(unreachable, linkToPort(p, " on "+attachments[0].Worker))
		}
	}
	report := func(list []api.Link, found, remedy string) {
		if len(list) == 0 {
			return
		}
		var texts []string
		var refs []model.Ref
		for _, l := range list {
			texts = append(texts, l.Text)
			refs = append(refs, model.Ref{Kind: l.Kind, Key: l.Key})
		}
		c.add(warning, "binding", spelling.Count(len(list), "port"), found+": "+some(texts), remedy).mentions(firstFew(list)...).concerns(refs...)
	}
	const bind = "on the VM's worker: ovs-vsctl set interface NAME external_ids:attached-mac=MAC; kvnet sees that unless --manage-bridges is false"
	report(plain, "without traffic, because a port of a plain network must be bound to an interface of br-int", bind)
	report(unbound, "recognised only by MAC, which a VM on another unbound interface of the worker can forge", bind)
	report(anywhere, "recognised only by MAC on all workers, which a VM on any unbound interface can forge", "give the port a deviceId, or "+bind)
	report(unreachable, "unreachable, because no interface names the port and no unbound one has its network's VLAN tag",
		"nothing, if the VM is stopped or on no worker; else correct the port's deviceId, or plug the VM in with its network's tag and external_ids:attached-mac")
	for _, node := range slices.Sorted(maps.Keys(unread)) {
		c.unreadNode("binding", node, "ports that may be there are recognised only by MAC").affectsObjects(unread[node]...)
	}
}

// hasInterface reports whether a bridge may have the interface of an unbound port. That of an unread node does not count.
func (c *checker) hasInterface(a handlers.Attachment) bool {
	if !handlers.InterfacesKnown(c.DB.View, a.Worker) {
		return !c.isUnread(a.Worker)
	}
	return slices.ContainsFunc(handlers.UnboundInterfacesOf(c.DB.View, a.Switch), func(i model.UnboundInterface) bool { return diagnosis.Fits(a, i) })
}

// isUnread reports whether kvnet manages the bridges, and has yet to read a node's interfaces. With --manage-bridges=false there are no hosts.
func (c *checker) isUnread(node string) bool {
	return c.DB.Host(node) != nil && !handlers.InterfacesKnown(c.DB.View, node)
}

func (c *checker) isOnUnreadNode(a handlers.Attachment) bool { return c.isUnread(a.Worker) }

// unreadNode adds what follows from an unread node. Usually the node has a finding that says why it is unread.
func (c *checker) unreadNode(check, node, result string) *finding {
	return c.addFor(warning, check, nodeRef(node), "kvnet has not read its interfaces, so "+result, c.reachOVSDB(c.DB.Node(node))).
		causedBy(faultControl.on(node), faultOVSDB.on(node), faultSetup.on(node), faultNotReady.on(node))
}

// learningBridges reports the bridges on which NORMAL delivers frames, by the reason.
func (c *checker) learningBridges() {
	var unknown, unguarded, handMade []string
	for n := range c.wantedNodes() {
		for _, s := range handlers.SwitchesOn(c.DB.View, n.Hostname) {
			switch name := (handlers.Bridge{Node: s.Worker, Name: s.Name}).String(); {
			case !s.Learning, c.unsupported(n.Hostname):
			case c.isUnread(s.Worker):
				c.unreadNode("learning", s.Worker, "its bridges deliver by learned MACs and flood, which isolates VMs less than explicit output")
			case !handlers.InterfacesKnown(c.DB.View, s.Worker):
				unknown = append(unknown, name)
			case !c.DB.Policy().Guarded():
				unguarded = append(unguarded, name)
			default:
				handMade = append(handMade, name)
			}
		}
	}
	report := func(list []string, why, remedy string) {
		if len(list) > 0 {
			c.add(warning, "learning", some(list), "a learning bridge delivers by learned MACs and floods, which isolates VMs less than explicit output; it learns because "+why, remedy)
		}
	}
	report(unknown, "kvnet does not know its interfaces", c.setServers("manage-bridges")+", and let them reach the OVSDB of the hosts")
	report(unguarded, "port security is off", c.setServers("guard"))
	report(handMade, "its node has no phyIntfs, so an interface that names no VM may be an uplink", "name the uplinks in the node's phyIntfs")
}
