package describe

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"kvnet/handlers"
	"kvnet/handlers/dhcp"
	"kvnet/handlers/dns"
	"kvnet/handlers/loadbalancer"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/diagnosis/distribution"
)

type details []api.Detail

const mostValues = 20

// add adds a detail with any number of values. Of many it shows the first.
func (d *details) add(name string, values ...string) {
	values = slices.DeleteFunc(slices.Clone(values), func(v string) bool { return v == "" })
	list := &api.DetailList{Items: values[:min(len(values), mostValues)], Omitted: max(len(values)-mostValues, 0)}
	text := cmp.Or(strings.Join(list.Items, ", "), "none")
	if list.Omitted > 0 {
		text += fmt.Sprintf(", and %d more", list.Omitted)
	}
	*d = append(*d, api.Detail{Name: name, Value: text, List: list})
}

// addLinks adds a detail whose values stand for objects.
func (d *details) addLinks(name string, links ...api.Link) {
	texts := make([]string, len(links))
	for i, l := range links {
		texts[i] = l.Text
	}
	d.add(name, texts...)
	d.link(links[:min(len(links), mostValues)]...)
}

// link adds links to the last detail.
func (d details) link(links ...api.Link) {
	d[len(d)-1].Links = append(d[len(d)-1].Links, links...)
}

// addWorkloads lists the VMs of ports, and the pods if there are any.
func (d *details) addWorkloads(ports []api.Link) {
	vms, pods := splitWorkloads(ports)
	d.addLinks("VMs", vms...)
	if len(pods) > 0 {
		d.addLinks("pods", pods...)
	}
}

func splitWorkloads(ports []api.Link) (vms, pods []api.Link) {
	for _, l := range ports {
		if pod, isPod := model.CutPodPrefix(l.Text); isPod {
			l.Text = pod
			pods = append(pods, l)
		} else {
			vms = append(vms, l)
		}
	}
	return vms, pods
}

// linksTo names objects, sorted.
func linksTo[T model.Object](objects iter.Seq[T]) (links []api.Link) {
	for o := range objects {
		name := o.Key()
		switch x := any(o).(type) {
		case *model.Port:
			name = cmp.Or(x.QualifiedVMName(), name)
		case *model.SecurityGroup:
			name = diagnosis.GroupName(x)
		}
		links = append(links, api.LinkTo(model.RefOf(o), name))
	}
	slices.SortFunc(links, compareLinks)
	return links
}

func compareLinks(a, b api.Link) int {
	return cmp.Or(strings.Compare(a.Text, b.Text), strings.Compare(a.Key, b.Key))
}

func shownNames[T model.Object](objects iter.Seq[T]) (names []string) {
	for _, l := range linksTo(objects) {
		names = append(names, l.Text)
	}
	return names
}

func linkByAddress(f *model.FloatingIP) api.Link {
	return api.LinkTo(model.RefOf(f), f.FloatingIP.String())
}

// detailsOf returns what the leader has decided about an object or sees of it, and what belongs to it.
func detailsOf(db state.Snapshot, o model.Object) (d details) {
	switch x := o.(type) {
	case *model.Network:
		d.add("bridge", x.Bridge())
		if x.Plain {
			d.addWorkloads(linksTo(db.PortsByNetwork(x.ID)))
			break
		}
		d.uplinks(db, x)
		d.add("free addresses", fmt.Sprint(decide.AddressPoolOf(db.View, x).Free()))
		if x.HasFloatingPool() {
			d.add("free floating IPs", fmt.Sprint(decide.FloatingPoolOf(db.View, x).Free()))
		}
		d.addWorkloads(linksTo(db.PortsByNetwork(x.ID)))
		d.add("router", shownNames(db.RoutersByInternal(x.ID))...)
		d.add("external network of", shownNames(db.RoutersByExternal(x.ID))...)
		d.add("load balancers", shownNames(db.LoadBalancersByNetwork(x.ID))...)
		if x.DNSDomain != "" {
			d.add("local names at DNS servers", addressTexts(dns.ServersOf(db.View, x.ID))...)
		}
	case *model.Port:
		d.port(db, x)
		d.awaitedMACs(db, x)
		d.clusterIngress(db, x)
		d.firewallPoliciesOf(db, x)
	case *model.FirewallPolicy:
		d.firewallPolicy(db, x)
	case *model.Router:
		d.site(db, x.Name)
		d.bandwidth("external bandwidth", x.Bandwidth, model.Bandwidth{})
		if mac := db.RouterMAC(x); mac != x.MAC && !mac.IsZero() {
			d.add("substitute MAC", fmt.Sprintf("%s, because an older router or port has %s", mac, x.MAC))
		} else if active := db.ActiveRouterMAC(x); active != mac && !active.IsZero() {
			d.add("substitute MAC", fmt.Sprintf("%s, until all nodes have removed the rules of the previous router with %s", active, x.MAC))
		}
		for _, route := range decide.UpstreamRoutes(db.View, x) {
			d.add("upstream route to "+route.Destination.String(), "via "+route.Nexthop.String())
		}
		d.add("answers pings at", pingAddresses(db, x)...)
		d.peerings(db, x)
		for n := range db.Gateways() {
			for _, fault := range decide.GatewayFaults(db, x, n) {
				d.add("problem of gateway "+n.Hostname, fault.Message)
			}
		}
		d.addLinks("floating IPs", linksTo(db.FloatingIPsByRouter(x.Name))...)
		d.forwardedPorts(db, x.Name, x.SNATIP())
	case *model.FloatingIP:
		d.distribution(db, x)
		d.site(db, x.RouterName)
		if p := db.PortOfFloatingIP(x); p != nil {
			d.addLinks("forwards to port", api.LinkTo(model.RefOf(p), cmp.Or(p.QualifiedVMName(), p.Key())))
		} else {
			d.add("forwards to load balancer", diagnosis.BalancersBehind(db, x)...)
		}
		d.forwardedPorts(db, x.RouterName, x.FloatingIP)
		if route, why := handlers.FloatingIPRoute(db.View, x); why != "" {
			d.add("upstream route", "none: "+why)
		} else if route.Destination.IsValid() {
			d.add("upstream route to "+route.Destination.String(), "via "+route.Nexthop.String())
		}
	case *model.LoadBalancer:
		d.balancer(db, x)
	case *model.SecurityGroup:
		d.addWorkloads(linksTo(db.PortsByGroup(x.ID)))
		d.addLinks("used as remote group by", linksTo(db.SecurityGroupsByRemote(x.ID))...)
	case *model.Node:
		d.node(db, x)
	}
	d.evpn(db, o)
	if name := dns.NameOf(db.View, o); name != "" {
		d.add("DNS name", name)
	}
	return d
}

func addressTexts(addresses []netip.Addr) (out []string) {
	for _, ip := range addresses {
		out = append(out, ip.String())
	}
	return out
}

// clusterIngress adds how ordinary Services reach a port, and the interfaces of its VM that kvnet does not filter.
func (d *details) clusterIngress(db state.Snapshot, p *model.Port) {
	if n := db.Network(p.NetworkID); n != nil && n.ClusterIngress && !p.IsPod() {
		d.add("cluster ingress", cmp.Or(db.PortStatus(p), &model.PortStatus{}).ClusterIngress)
	}
	if len(p.ForeignInterfaces) > 0 {
		d.add("interfaces outside kvnet", p.ForeignInterfaces...)
	}
}

// uplinks adds the nodes of a FLAT or VLAN network, grouped by the uplink that carries it there.
func (d *details) uplinks(db state.Snapshot, n *model.Network) {
	if n.Type.IsTunnel() {
		return
	}
	nodes := map[string][]string{}
	for node := range db.Nodes() {
		u, name := handlers.UplinksOf(db.View, node.Hostname, n.ID), "no uplink"
		switch {
		case len(u.Names) > 0:
			name = "uplink " + strings.Join(u.Names, " and ")
		case u.Problem != nil && u.SharedWith != "":
			name = "VLAN id in use by network " + model.Shown(u.SharedWith)
		case u.Problem != nil:
			name = "waiting for " + u.Problem.Message
		}
		nodes[name] = append(nodes[name], node.Hostname)
	}
	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		slices.Sort(nodes[name])
		d.add(name+" on", nodes[name]...)
	}
}

func (d *details) site(db state.Snapshot, router string) {
	site, peer := handlers.SiteOf(db.View, router), "not resolved"
	if !site.PeerMAC.IsZero() {
		peer = site.PeerMAC.String()
	}
	d.add("gateway", site.Hostname)
	if site.PeerIP.IsValid() { // only the switch knows the MAC of an IPv6 next hop
		d.add("next hop MAC", peer)
	}
	if site.Zone != 0 {
		d.add("conntrack zone", fmt.Sprint(site.Zone))
	}
}

// pingAddresses returns the gateway addresses of a router's networks.
func pingAddresses(db state.Snapshot, r *model.Router) (addresses []string) {
	for _, id := range r.Internal {
		if n := db.Network(id); n != nil && n.GatewayIP.IsValid() {
			addresses = append(addresses, n.GatewayIP.String())
		}
	}
	return addresses
}

// distribution adds the node that answers for a floating IP, if its external network distributes them.
func (d *details) distribution(db state.Snapshot, f *model.FloatingIP) {
	answering := distribution.Of(db.View, f)
	if answering == nil {
		return
	}
	d.add("answering node", answering.Node)
	if answering.Reason == "" {
		d.add("traffic", "passes the answering node, and not the router's gateway")
	}
	if answering.Reason != "" {
		d.add("not distributed", fmt.Sprintf("%s (%s)", distribution.Explain(db, f), answering.Reason))
	}
}

func (d *details) port(db state.Snapshot, p *model.Port) {
	places := handlers.PlacesOf(db.View, p)
	d.add("node", places[0].Worker)
	for _, to := range places[1:] {
		d.add("migration target", to.Worker)
	}
	var plugs []string
	var floating []api.Link
	for _, i := range decide.InterfacesOf(db, p) {
		plugs = append(plugs, fmt.Sprintf("%s on %s of %s (%s)", i.Name, i.Bridge, i.Hostname, map[bool]string{true: "up", false: "down"}[i.Up]))
	}
	virtual := virtualAddressesOf(db, p)
	for _, ip := range append([]string{p.IP.String()}, virtual...) {
		for f := range db.FloatingIPsByFixed(ip) {
			if db.PortOfFloatingIP(f) == p {
				floating = append(floating, linkByAddress(f))
			}
		}
	}
	d.add("binding", bindingOf(db, p))
	d.add("interfaces", plugs...)
	d.bandwidth("bandwidth", p.Bandwidth, model.BandwidthOf(db.Network(p.NetworkID)))
	if db.Network(p.NetworkID).IsPlain() {
		d.add("plain network", "any MAC, address and VLAN tag passes, and no policy but a quarantine applies")
		return
	}
	if len(p.AllowedAddresses) > 0 || p.Addressless() {
		d.add("virtual addresses", virtual...)
	}
	if len(p.AllowedMACs) > 0 {
		var usable []string
		for _, mac := range handlers.AllowedMACs(db.View, p) {
			text := mac.String()
			if holder := handlers.PortAt(db.View, p.NetworkID, mac); holder != nil && holder.MAC != p.MAC {
				text += " (held by " + holder.VMName + ")"
			}
			usable = append(usable, text)
		}
		d.add("allowed MACs in effect", usable...)
	}
	if n := db.Network(p.NetworkID); n != nil && !p.IsPod() && !n.DHCPOptions.IsZero() {
		d.add("DHCP lease", dhcp.Describe(db.View, p.MAC)...)
	}
	d.add("router", shownNames(db.RoutersByInternal(p.NetworkID))...)
	d.addLinks("floating IP", floating...)
	d.add("member of", slices.Collect(db.LoadBalancersByMember(p.NetworkID, p.IP))...)
}

// bandwidth adds the limits in force, if an object or its network sets any.
func (d *details) bandwidth(name string, own, network model.Bandwidth) {
	if own.IsZero() && network.IsZero() {
		return
	}
	source := func(own, network *int32) string {
		if own == nil && network != nil {
			return " (the network's default)"
		}
		return ""
	}
	rates := own.Or(network).Rates()
	d.add(name, fmt.Sprint("ingress ", rates.Ingress, source(own.IngressKbps, network.IngressKbps)),
		fmt.Sprint("egress ", rates.Egress, source(own.EgressKbps, network.EgressKbps)))
}

func bindingOf(db state.Snapshot, p *model.Port) string {
	st := db.PortStatus(p)
	switch {
	case st != nil && st.Interface != "":
		worker := string(st.DeviceID)
		if n := db.NodeByIntegration(st.DeviceID); n != nil {
			worker = n.Hostname
		}
		return fmt.Sprintf("%s on %s of %s", st.Interface, st.Bridge, worker)
	case p.BindsOnlyByPod(db.Network(p.NetworkID)):
		return "unbound" + misplaced(db, p) + ": it has no traffic until its VM's pod is attached"
	case db.Network(p.NetworkID).IsPlain():
		return "unbound" + misplaced(db, p) + ": in a plain network it has no traffic"
	case db.Policy().Guarded():
		return "unbound" + misplaced(db, p) + ": recognised only by its source MAC, which is weaker protection"
	}
	return "unbound, and port security is off"
}

// misplaced says why an interface that names a port cannot be bound to it, as a clause that follows "unbound".
func misplaced(db state.Snapshot, p *model.Port) string {
	n := db.Network(p.NetworkID)
	for _, i := range decide.InterfacesOf(db, p) {
		switch {
		case n == nil:
		case !n.AttachesTo(i.Bridge):
			return fmt.Sprintf(", because %s is on %s, which does not carry the network", i.Name, i.Bridge)
		case !i.HasTagOf(n):
			return fmt.Sprintf(", because %s has %s and the network needs %s", i.Name, tagText(i.Tag), tagText(n.VLAN()))
		}
	}
	return ""
}

func tagText(tag uint16) string {
	if tag == 0 {
		return "no tag"
	}
	return fmt.Sprintf("tag %d", tag)
}

// virtualAddressesOf returns the announced addresses whose packets go to a port.
func virtualAddressesOf(db state.Snapshot, p *model.Port) (out []string) {
	if st := db.PortStatus(p); st != nil {
		for _, ip := range st.VirtualIPs {
			if holder := db.HolderOfAddress(p.NetworkID, ip); holder != nil && holder.MAC == p.MAC {
				text := ip.String()
				if mac := st.MACOf(ip); mac != p.MAC {
					text += " at " + mac.String()
				}
				out = append(out, text)
			}
		}
	}
	return out
}

// forwardedPorts says which floating IP gets which ports of a router's shared address.
func (d *details) forwardedPorts(db state.Snapshot, router string, ip netip.Addr) {
	cached := db.View.CacheFacts()
	for f := range db.FloatingIPsByAddress(ip) {
		if f.ShareAddress && f.RouterName == router {
			d.add("ports of floating IP "+f.ID, loadbalancer.ForwardedPorts(cached, f)...)
		}
	}
}

func (d *details) balancer(db state.Snapshot, lb *model.LoadBalancer) {
	routers := shownNames(db.RoutersByInternal(lb.NetworkID))
	var floating []api.Link
	for f := range db.FloatingIPsByFixed(lb.VIP.String()) {
		if slices.Contains(routers, f.RouterName) {
			floating = append(floating, linkByAddress(f))
		}
	}
	d.add("router", routers...)
	d.addLinks("floating IPs", floating...)
	if len(lb.Members) == 0 {
		d.add("members", "none, so it refuses every client")
	}
	for _, ip := range db.WithAllMembers(lb).Members {
		health := "not checked"
		if h := db.LoadBalancerStatus(lb.Name).HealthOf(ip); lb.HealthCheck != nil {
			health = strings.TrimSuffix(string(h.State)+": "+h.Reason, ": ")
		}
		ports := slices.Collect(db.PortsByAddress(lb.NetworkID, ip))
		if p := db.In(model.IPv6).PortByAddress(lb.NetworkID, ip); p != nil {
			ports = []*model.Port{p}
		}
		d.add("member "+ip.String(), cmp.Or(strings.Join(shownNames(slices.Values(ports)), ", "), "no port"), health)
		d.link(linksTo(slices.Values(ports))...)
	}
}

func (d *details) node(db state.Snapshot, n *model.Node) {
	d.add("state", strings.TrimSuffix(string(db.NodeState(n.Hostname))+": "+db.NodeReason(n.Hostname), ": "))
	if n.Drained {
		d.add("drained", "yes: routers avoid this gateway")
	}
	if n.Cordoned {
		d.add("cordoned", "yes: routers avoid this gateway until kubectl uncordon")
	}
	if n.IsCombined() {
		d.add("roles", "worker, gateway")
	}
	if n.IsGateway() {
		d.add("routers", slices.Sorted(db.RoutersByGateway(n.Hostname))...)
		d.add("external MAC", handlers.ExternalMAC(db.View, n).String())
	}
	if floating := distribution.ByHome(db.View)[n.Hostname]; len(floating) > 0 {
		d.addLinks("distributed floating IPs", linksTo(slices.Values(floating))...)
	}
	if h := db.Host(n.Hostname); h != nil {
		d.host(h)
	}
	var bridges details
	for id, b := range handlers.Bridges(db.View) {
		if b.Node != n.Hostname {
			continue
		}
		var ports []string
		for p := range db.SwitchPorts(id) {
			if p.Name != b.Name {
				ports = append(ports, fmt.Sprintf("%s (%d%s)", p.Name, p.Number, map[bool]string{false: ", down"}[p.Enabled]))
			}
		}
		bridges.add(b.Name, cmp.Or(diagnosis.Uncontrolled(db.Switch(id)), "connected"), "datapath id "+id.String())
		bridges.add(b.Name+" ports", ports...)
	}
	slices.SortFunc(bridges, func(a, b api.Detail) int { return strings.Compare(a.Name, b.Name) })
	*d = append(*d, bridges...)
}

// host adds what the node's OVSDB and its agent say.
func (d *details) host(h *model.Host) {
	if h.Datapath != "" {
		d.add("datapath", h.Datapath)
	}
	r := &h.Agent
	if r.Version == "" {
		return
	}
	d.add("agent", r.Version)
	d.add("agent problems", r.Problems...)
	if !r.CertificateExpiry.IsZero() {
		d.add("certificate valid until", r.CertificateExpiry.Format(time.RFC3339))
	}
	d.add("conntrack table", fmt.Sprintf("%d%% full", r.ConntrackPercent))
	var mtus, devices []string
	for _, i := range r.MTUs {
		mtus = append(mtus, fmt.Sprintf("%s (%d)", i.Name, i.MTU))
	}
	for _, t := range r.TunnelDevices {
		devices = append(devices, fmt.Sprintf("%s (UDP port %d)", t.Name, t.UDPPort))
	}
	d.add("MTUs", mtus...)
	d.add("other tunnel devices", devices...)
}
