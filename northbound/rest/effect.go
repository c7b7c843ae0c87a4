package rest

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gin-gonic/gin"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/internal/diagnosis"
	"kvnet/northbound/internal/reserved"
)

// maxWarnings is how many Warning headers an answer has for one object.
const maxWarnings = 8

// warnOf adds Warning headers that say what of a stored object has no effect, and which VMs have one of its addresses.
func (s *Server) warnOf(c *gin.Context, o model.Object) {
	db := s.db.Snapshot()
	warnAll(c, diagnosis.Warnings(db, o))
	var vms []string
	for _, p := range reserved.Ports(db.View, o) {
		vms = append(vms, fmt.Sprintf("%s (%s)", model.Shown(p.QualifiedVMName()), p.MAC))
	}
	if len(vms) > 0 {
		warn(c, "these VMs need other addresses, because kvnet responds for theirs: "+firstOf(vms))
	}
}

// warnOfNodes is warnOf for several nodes, with few headers in all.
func (s *Server) warnOfNodes(c *gin.Context, nodes []*model.Node) {
	var all []string
	db := s.db.Snapshot()
	for _, n := range nodes {
		all = append(all, diagnosis.Warnings(db, n)...)
		for o := range db.Nodes() {
			if o.Hostname != n.Hostname && o.DataIP == n.DataIP && n.DataIP.IsValid() {
				all = append(all, fmt.Sprintf("dataIp %s of node %s is also used by node %s: tunnels reach only one of them", n.DataIP, model.Shown(n.Hostname), model.Shown(o.Hostname)))
				break
			}
		}
	}
	if more := len(all) - maxWarnings; more > 0 {
		all = append(all[:maxWarnings], fmt.Sprintf("%d more warnings", more))
	}
	for _, message := range all {
		warn(c, message)
	}
}

// warnOfNewUplinks adds a Warning header if written nodes have new uplinks, and perhaps no agent to
// check them. Only the leader knows which hosts have one.
func (s *Server) warnOfNewUplinks(c *gin.Context, before state.Snapshot, hostnames []string) {
	if !s.managesBridges || s.requiresAgents {
		return
	}
	var unchecked []string
	db := s.db.Snapshot()
	for _, hostname := range slices.Compact(slices.Sorted(slices.Values(hostnames))) {
		old, n, h := before.Node(hostname), db.Node(hostname), before.Host(hostname)
		if n == nil || n.Type == model.NodeOther || h != nil && h.Agent.Version != "" {
			continue
		}
		for _, p := range n.PhysIntfs {
			named := old != nil && slices.ContainsFunc(old.PhysIntfs, func(o model.PhysicalIntf) bool { return o.Intf == p.Intf })
			if inOVS := before.Interface(hostname, p.Intf) != nil; !named && !inOVS {
				unchecked = append(unchecked, model.Shown(p.Intf)+" of node "+model.Shown(hostname))
			}
		}
	}
	if len(unchecked) > 0 {
		warn(c, "phyIntfs: without kvnet agent, a host loses the addresses of an uplink that is not an Open "+
			"vSwitch bridge; check that an agent runs, or that there is no address on "+firstOf(unchecked))
	}
}

// warnOfUsers adds a Warning header if objects go on referring to a deleted network.
func (s *Server) warnOfUsers(c *gin.Context, id string) {
	db := s.db.Snapshot()
	var users []string
	for r := range db.RoutersByInternal(id) {
		users = append(users, "router "+model.Shown(r.Name))
	}
	for r := range db.RoutersByExternal(id) {
		users = append(users, "router "+model.Shown(r.Name))
	}
	for b := range db.LoadBalancersByNetwork(id) {
		users = append(users, "load balancer "+model.Shown(b.Name))
	}
	ports := 0
	for range db.PortsByNetwork(id) {
		ports++
	}
	if ports > 0 {
		users = append(users, countOfPorts(ports))
	}
	if more := len(users) - maxWarnings; more > 0 {
		users = append(users[:maxWarnings], fmt.Sprintf("%d more", more))
	}
	if len(users) > 0 {
		warn(c, fmt.Sprintf("these objects still refer to the deleted network: %s", strings.Join(users, ", ")))
	}
}

// warnOfOutsiders adds a Warning header if a written network's prefix lacks addresses that are in use in it.
func (s *Server) warnOfOutsiders(c *gin.Context, n *model.Network) {
	db, prefix := s.db.Snapshot(), n.Prefix()
	if !prefix.IsValid() {
		return
	}
	var users []string
	for b := range db.LoadBalancersByNetwork(n.ID) {
		if b.VIP.IsValid() && !prefix.Contains(b.VIP) {
			users = append(users, fmt.Sprintf("load balancer %s (%s)", model.Shown(b.Name), b.VIP))
		}
	}
	for p := range db.PortsByNetwork(n.ID) {
		if p.IP.Is4() && !prefix.Contains(p.IP) {
			users = append(users, fmt.Sprintf("VM %s (%s)", model.Shown(p.QualifiedVMName()), p.IP))
		}
	}
	if len(users) > 0 {
		warn(c, fmt.Sprintf("still in the network, but outside of its cidr %s: %s", prefix, firstOf(users)))
	}
}

// warnOfBalancers adds a Warning header if a router was deleted or changed, and load balancers in its former
// networks are left without one. old may be nil.
func (s *Server) warnOfBalancers(c *gin.Context, old *model.Router) {
	if old == nil {
		return
	}
	db := s.db.Snapshot()
	var names []string
	for _, id := range old.Internal {
		if len(slices.Collect(db.RoutersByInternal(id))) == 0 {
			for b := range db.LoadBalancersByNetwork(id) {
				names = append(names, model.Shown(b.Name))
			}
		}
	}
	if len(names) > 0 {
		warn(c, "these load balancers do not work until a router has their network again: "+firstOf(names))
	}
}

// firstOf joins the first names in sorted order, and counts the rest.
func firstOf(names []string) string {
	slices.Sort(names)
	if more := len(names) - maxWarnings; more > 0 {
		names = append(names[:maxWarnings], fmt.Sprintf("%d more", more))
	}
	return strings.Join(names, ", ")
}

// warnOfMembers adds a Warning header if ports go on naming a deleted security group.
func (s *Server) warnOfMembers(c *gin.Context, id string) {
	ports := 0
	for range s.db.Snapshot().PortsByGroup(id) {
		ports++
	}
	if ports > 0 {
		warn(c, fmt.Sprintf("the security group is still used by %s: traffic that only its rules allowed is now dropped", countOfPorts(ports)))
	}
}

// warnOfPlugged adds a Warning header if VMs are plugged into a deleted node.
func (s *Server) warnOfPlugged(c *gin.Context, n *model.Node) {
	if n == nil || n.IntegrationDPID() == 0 {
		return
	}
	ports := 0
	for range s.db.Snapshot().PortsByDevice(n.IntegrationDPID()) {
		ports++
	}
	if ports > 0 {
		warn(c, fmt.Sprintf("the node still has %s: its VMs have no traffic until the node is recreated", countOfPorts(ports)))
	}
}

func countOfPorts(n int) string {
	if n == 1 {
		return "1 port"
	}
	return fmt.Sprintf("%d ports", n)
}
