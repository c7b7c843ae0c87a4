package team

import (
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"

	"kvnet/handlers/dns"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/defaults"
	"kvnet/model/ipam"
	"kvnet/model/state"
)

// This file computes what a team may see of the store: the statuses of the read-only kinds, and pool usage.

// PortState says what the VM or Service of a Port does.
type PortState string

// The states of a Port.
const (
	PortStopped    PortState = "Stopped"
	PortStarting   PortState = "Starting"
	PortRunning    PortState = "Running"
	PortMigrating  PortState = "Migrating"
	PortLinkDown   PortState = "LinkDown"
	PortSwitchDown PortState = "SwitchDown"
	PortUnbound    PortState = "Unbound"
	PortVIP        PortState = "VIP"
)

// PortStatus is the status of a Port: an interface of a VM, or the VIP of a Service.
type PortStatus struct {
	// The VirtualMachine or VirtualMachineInstance.
	// +kubebuilder:validation:MaxLength=253
	VM string `json:"vm,omitempty"`
	// The pod, if the Port is not a VM's.
	// +kubebuilder:validation:MaxLength=253
	Pod string `json:"pod,omitempty"`
	// The name of the VM's or pod's interface.
	// +kubebuilder:validation:MaxLength=4096
	Interface string `json:"interface,omitempty"`
	// The Service whose VIP this is.
	// +kubebuilder:validation:MaxLength=63
	Service string `json:"service,omitempty"`
	// The network, as in networkName.
	// +kubebuilder:validation:MaxLength=4096
	Network string `json:"network"`
	// Stopped, Starting, Running, Migrating, LinkDown, SwitchDown or Unbound for a VM, and VIP for a Service. A stopped VM keeps its addresses. With SwitchDown, the administrator must repair the node.
	// +kubebuilder:validation:MaxLength=63
	State PortState `json:"state"`
	// The addresses in the network: that of IPv4, and then that of IPv6.
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:Type=string
	// +kubebuilder:validation:items:MaxLength=45
	Addresses []netip.Addr `json:"addresses,omitempty"`
	// The name under which the VMs of the network and of its Router find the addresses.
	// +kubebuilder:validation:MaxLength=253
	DNSName string `json:"dnsName,omitempty"`
	// The addresses that the guest agent reports, if the interface has no IPv4 address from kvnet.
	// +kubebuilder:validation:MaxItems=16
	// +kubebuilder:validation:items:Type=string
	// +kubebuilder:validation:items:MaxLength=45
	GuestAddresses []netip.Addr `json:"guestAddresses,omitempty"`
	// The addresses that the VM has declined by DHCP, because another machine in the network uses them.
	// +kubebuilder:validation:MaxItems=2
	// +kubebuilder:validation:items:Type=string
	// +kubebuilder:validation:items:MaxLength=45
	DeclinedAddresses []netip.Addr `json:"declinedAddresses,omitempty"`
	// The floating IPs that are forwarded to the addresses.
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:Type=string
	// +kubebuilder:validation:items:MaxLength=45
	ExternalAddresses []netip.Addr `json:"externalAddresses,omitempty"`
	// The MAC. Without macAddress, kvnet chooses one, which the interface keeps.
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=17
	MAC model.MAC `json:"mac,omitzero"`
	// The virtual MACs, and those of machines inside the VM, that kvnet has accepted.
	// +kubebuilder:validation:MaxItems=32
	// +kubebuilder:validation:items:Type=string
	// +kubebuilder:validation:items:MaxLength=17
	AllowedMACs []model.MAC `json:"allowedMacs,omitempty"`
	// In a ProviderNetwork: the allowedAddresses that kvnet has accepted.
	// +kubebuilder:validation:MaxItems=256
	// +kubebuilder:validation:items:Type=string
	// +kubebuilder:validation:items:MaxLength=49
	GrantedAddresses []netip.Prefix `json:"grantedAddresses,omitempty"`
	// In an ONOS-style network, which has no status: the conntrack zone of the VM's connections.
	ConntrackZone uint16 `json:"conntrackZone,omitempty"`
	// The node that runs the VM.
	// +kubebuilder:validation:MaxLength=253
	Node string `json:"node,omitempty"`
	// The groups that apply. default:ingress and default:egress are the defaults that no group has replaced.
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:MaxLength=4096
	SecurityGroups []string `json:"securityGroups,omitempty"`
	// The administrator's policies that apply, by name. One from REST or a file is rest:NAME.
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:MaxLength=4096
	FirewallPolicies []string `json:"firewallPolicies,omitempty"`
	// The last 10 denied and 100 audited connections, one for each service, newest first, if a group or policy has log or audit. They change at most once a minute.
	// +kubebuilder:validation:MaxItems=110
	Connections []Connection `json:"connections,omitempty"`
}

// maxShown is the length of a list in a Port. Only what was stored above a limit is longer.
const maxShown = 64

// VMPort returns what the store knows of a VM's interface. State and Node are left to the caller.
func VMPort(db state.View, p *model.Port) PortStatus {
	namespace := p.Origin.Namespace
	s := PortStatus{VM: p.VMName, Interface: p.Origin.Part, MAC: p.MAC, AllowedMACs: p.AllowedMACs, Network: networkName(namespace, p.NetworkID)}
	if p.IsPod() {
		s.VM = ""
		s.Pod = p.Origin.Name
	}
	if p.IP.IsValid() {
		s.Addresses = []netip.Addr{p.IP}
		s.ExternalAddresses = ExternalAddresses(db, p.NetworkID, p.IP)
	}
	if IsProvider(p.NetworkID) {
		s.GrantedAddresses = p.AllowedAddresses
	}
	s.DNSName = dns.NameOf(db, p)
	if db.PortStatus(p).Declines(p) {
		s.DeclinedAddresses = s.Addresses
	}
	s.Addresses = withValid(s.Addresses, db.Network(p.NetworkID).Addressing6().OfPort(p))
	for _, id := range p.SecurityGroups[:min(len(p.SecurityGroups), maxShown)] {
		s.SecurityGroups = append(s.SecurityGroups, groupName(p, id))
	}
	for _, name := range db.FirewallPolicyNames(p) {
		if !slices.Contains(p.FirewallPolicies, name) {
			name = restPolicyPrefix + model.Shown(name)
		}
		s.FirewallPolicies = append(s.FirewallPolicies, name)
	}
	s.FirewallPolicies = s.FirewallPolicies[:min(len(s.FirewallPolicies), maxShown)]
	return s
}

// groupName returns the name by which the team of a port knows a group.
func groupName(p *model.Port, id string) string {
	switch owner, name, _, _ := defaults.SplitID(id); {
	case id == defaults.IngressGroupID(p.NetworkID):
		return "default:" + defaults.Ingress
	case id == defaults.EgressGroupID(p.NetworkID):
		return "default:" + defaults.Egress
	case owner == p.Origin.Namespace && name != "":
		return name
	}
	return id
}

// restPolicyPrefix marks the policies that kubectl does not list.
const restPolicyPrefix = "rest:"

// OwnPolicies returns the policies that are objects of Kubernetes.
func (s PortStatus) OwnPolicies() []string {
	return slices.DeleteFunc(slices.Clone(s.FirewallPolicies), func(name string) bool { return strings.HasPrefix(name, restPolicyPrefix) })
}

// ServicePortStatus returns the Port of a Service. ok is false while it has no VIP.
func ServicePortStatus(db state.View, service *Object) (s PortStatus, ok bool) {
	lb := stored[*model.LoadBalancer](db, service.ID())
	if lb == nil || !lb.VIP.IsValid() {
		return s, false
	}
	return PortStatus{
		Service: service.Name, Network: networkName(service.Namespace, lb.NetworkID), State: PortVIP, DNSName: dns.NameOf(db, lb),
		Addresses: withValid([]netip.Addr{lb.VIP}, vip6(db, lb)), ExternalAddresses: ExternalAddresses(db, lb.NetworkID, lb.VIP),
	}, true
}

// ExternalAddresses returns the floating IPs that are forwarded to an address of a network.
func ExternalAddresses(db state.View, network string, ip netip.Addr) (out []netip.Addr) {
	for r := range db.RoutersByInternal(network) {
		for f := range db.FloatingIPsByTarget(r.Name, ip) {
			out = withValid(out, f.FloatingIP)
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return out[:min(len(out), maxShown)]
}

// networkName returns the networkName by which the VMs of a namespace refer to a network.
func networkName(namespace, id string) string {
	if ref, ok := RefOf(Key{model.KindNetwork, id}); ok && (ref.Kind == KindProviderNetwork || ref.Namespace == namespace) {
		return ref.Name
	}
	return id
}

// PoolUsage counts the addresses of one pool. The gateway's is neither used nor free.
type PoolUsage struct {
	// The prefix.
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=49
	CIDR netip.Prefix `json:"cidr"`
	// The addresses that are allocated or reserved, also in other networks of the address space.
	Used uint64 `json:"used"`
	// The addresses that can still be allocated.
	Free uint64 `json:"free"`
}

// UsageOf counts the addresses of a network's pool. Those that other networks of its address space hold are used.
func UsageOf(db state.View, n *model.Network) PoolUsage {
	first, last := decide.PoolRange(n)
	all := ipam.NewPool(n.Prefix(), first, last)
	all.Exclude(n.GatewayIP)
	free := decide.AddressPoolOf(db, n).Free()
	return PoolUsage{CIDR: n.Prefix(), Used: all.Free() - free, Free: free}
}

// Percent returns the used share, rounded down to a multiple of ten. It is 100 only if no address is free.
func (u PoolUsage) Percent() int {
	if u.Free == 0 {
		return 100
	}
	return 10 * min(9, int(10*float64(u.Used)/(float64(u.Used)+float64(u.Free))))
}

// AvailableNetworkStatus is the status of an AvailableNetwork: a ProviderNetwork as one namespace sees it.
type AvailableNetworkStatus struct {
	// If true, a Router can name the network as external. Otherwise VMs can name it as networkName.
	External bool `json:"external"`
	// The MTU.
	MTU int32 `json:"mtu"`
	// The network's prefixes.
	// +kubebuilder:validation:MaxItems=2
	Subnets []AvailableSubnet `json:"subnets"`
	// The prefixes, inside which a Router with routeExternal may route Networks without NAT.
	// +kubebuilder:validation:MaxItems=256
	// +kubebuilder:validation:items:Type=string
	// +kubebuilder:validation:items:MaxLength=49
	RoutedPrefixes []netip.Prefix `json:"routedPrefixes,omitempty"`
	// The addresses that FloatingIPs and Services get, instead of those of the subnet's pool.
	FloatingPool *Pool `json:"floatingPool,omitempty"`
	// If External, kvnet gives VMs no IPv4 addresses: they have static ones, or use the network's own DHCP server.
	// +kubebuilder:validation:Enum=DHCP;External
	IPv4Mode IPv4Mode `json:"ipv4Mode,omitempty"`
	// The ranges, inside which VMs may have allowedMacs, and a vendor's MAC or one of 52:54:00 as their own.
	// +kubebuilder:validation:MaxItems=64
	GrantedMACs []MACRange `json:"grantedMacs,omitempty"`
	// The prefixes, inside which VMs may have allowedAddresses, or Routers, FloatingIPs and Services may request an address.
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:Type=string
	// +kubebuilder:validation:items:MaxLength=49
	GrantedAddresses []netip.Prefix `json:"grantedAddresses,omitempty"`
}

// AvailableSubnet is a prefix of an AvailableNetwork.
type AvailableSubnet struct {
	// The prefix.
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=49
	CIDR netip.Prefix `json:"cidr"`
	// The gateway address.
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=45
	Gateway netip.Addr `json:"gateway"`
	// The addresses that kvnet allocates, to all namespaces that may use the network.
	Pool AvailablePool `json:"pool"`
	// How full the pool is, rounded down to a multiple of ten. It is 100 only if no address is free.
	// ---
	// An exact count would show each allocation of one team to all others.
	// +kubebuilder:validation:Format=int32
	UsedPercent int `json:"usedPercent"`
}

// AvailablePool is a range of addresses of either family.
type AvailablePool struct {
	// The first address.
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=45
	Start netip.Addr `json:"start"`
	// The last address.
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=45
	End netip.Addr `json:"end"`
}

// Provider returns the stored network of a ProviderNetwork, or nil.
func (t Translator) Provider(name string) *model.Network {
	return stored[*model.Network](t.DB, Ref{Kind: KindProviderNetwork, Name: name}.ID())
}

// Available returns a ProviderNetwork as a namespace sees it. ok is false unless its selector selects the namespace.
func (t Translator) Available(namespace, name string, usedPercent int) (s AvailableNetworkStatus, ok bool) {
	spec, n := specOf[*ProviderNetworkSpec](t.Cluster.Get(Ref{Kind: KindProviderNetwork, Name: name})), t.Provider(name)
	labels, known := t.Cluster.NamespaceLabels(namespace)
	if spec == nil || n == nil || !known || !spec.NamespaceSelector.Matches(labels) {
		return s, false
	}
	subnets := []AvailableSubnet{{n.Prefix(), n.GatewayIP, AvailablePool(n.IPPool), usedPercent}}
	if a := n.Addressing6(); a.Prefix.IsValid() { // each port, VIP and router has an address of both families, so they run out together
		pool := AvailablePool{model.WithIPv4(a.Prefix, n.IPPool.Start), model.WithIPv4(a.Prefix, n.IPPool.End)}
		if a.Mode != model.ModeDHCPv6 && !spec.External {
			pool = AvailablePool{a.Prefix.Addr().Next(), netipx.PrefixLastIP(a.Prefix)}
		}
		subnets = append(subnets, AvailableSubnet{a.Prefix, n.Gateway6(), pool, usedPercent})
	}
	var macs []MACRange
	for _, r := range n.GrantedMACs {
		macs = append(macs, MACRange(r))
	}
	return AvailableNetworkStatus{spec.External, n.MTU, subnets, n.RoutedPrefixes, orNil(Pool(n.FloatingPool)), spec.IPv4Mode, macs, n.GrantedAddresses}, true
}
