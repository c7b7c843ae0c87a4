package vmport

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/diagnosis/readiness"
	"kvnet/northbound/kubernetes/internal/legacy"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
	"kvnet/northbound/kubernetes/internal/warning"
)

// This file says what keeps a port from working.

// A request knows more about these checks than the stored port shows.
var (
	addressInUse     = diagnosis.Checks.Named("AddressInUse")
	missingReference = diagnosis.Checks.Named("MissingPortReference")
	outsideCIDR      = diagnosis.Checks.Named("OutsideCIDR")
	reservedAddress  = diagnosis.Checks.Named("ReservedAddress")
	segmentInUse     = diagnosis.Checks.Named("SegmentInUse")
)

// noteObstacles notes what keeps a port from working.
func (r *request) noteObstacles(p *model.Port) {
	db := r.in.DB
	if err := legacy.NetworkConflicts(r.in, p.NetworkID); err != nil {
		r.warn(segmentInUse, "network %s: %v", p.NetworkID, err)
	}
	if w := team.DNSServerWarning(db.View, r.vm.Namespace, team.Claim{Network: p.NetworkID, Address: p.IP}); w != nil && r.attachment.confined {
		r.notes = append(r.notes, w[0])
	}
	for _, id := range readiness.MissingGroups(db, p) {
		r.notes = append(r.notes, source.Transient(warning.New(missingReference, "security group %s does not exist, so what it would allow is dropped", model.Shown(id))))
	}
}

// noteClosedInterface notes a port whose groups admit another of the VM's networks, but not its own. They were
// probably written before the VM got this interface.
func (r *request) noteClosedInterface(p *model.Port) {
	db := r.in.DB
	own := db.Network(p.NetworkID)
	if r.pod != nil || len(r.vm.VM.Interfaces) < 2 || r.attachment.legacy || own == nil {
		return
	}
	var admitted []netip.Prefix
	for _, id := range p.SecurityGroups {
		g := db.SecurityGroup(id)
		if g == nil {
			return
		}
		for _, rule := range g.Rules {
			switch list, _ := rule.List(); {
			case list.Egress:
			case list.Group != "", !list.Peer.IsZero(), rule.RemoteIPPrefix.Overlaps(own.Prefix()), !rule.RemoteIPPrefix.IsValid() && rule.Protocol == nil:
				return
			default:
				admitted = append(admitted, rule.RemoteIPPrefix)
			}
		}
	}
	for _, other := range r.in.PortsOf(r.vm) {
		if n := db.Network(other.NetworkID); n != nil && slices.Contains(admitted, n.Prefix()) {
			r.notes = append(r.notes, source.Transient(warning.New(diagnosis.ClosedInterface, "its SecurityGroups admit the network of interface %q, but not its own. "+
				"A group applies to all interfaces of a VM: add an ingress rule such as {cidr: %s} to one of them. If it is meant to be closed, give the VM's template the annotation %s: %s",
				other.Origin.Part, own.Prefix(), warning.IgnoreAnnotation, diagnosis.ClosedInterface.Name)))
			return
		}
	}
}

// noteRenumbering notes that a running guest loses the address of its lease. next may be nil.
func (r *request) noteRenumbering(next *model.Port) {
	if r.restoring || r.pod != nil || r.old == nil || next == nil || !r.old.IP.IsValid() || next.IP == r.old.IP || r.vm.VM.Phase != source.PhaseRunning {
		return
	}
	former := team.Claim{Network: r.old.NetworkID, Address: r.old.IP}
	why := errors.New("its network or its request has changed")
	if next.NetworkID != r.old.NetworkID {
		why = fmt.Errorf("interface %q is in network %s now", r.Name, next.NetworkID)
	}
	r.lost = append(r.lost, Lost{r.vm, former, why})
}

// noteHosts notes the nodes of a VM on which no port works.
func (r *request) noteHosts() {
	db := r.in.DB
	for _, host := range r.vm.VM.Hosts() {
		n, o := db.Node(host), r.in.At(source.Nodes, host)
		switch {
		case n != nil && n.IsDedicatedGateway():
			r.warn(diagnosis.UnfitNode, "node %s is a gateway, where VMs get no DHCP, port security or security groups: "+
				"set runVMs for it in the chart's gateways or in its gateway-config annotation, or taint the node and move the VM", host)
		case n == nil && o != nil && o.Wanted == nil && o.Err == nil:
			r.warn(diagnosis.UnfitNode, "node %s is reserved for the control plane, and kvnet does not serve it: move the VM", host)
		}
	}
}

// noteReportedAddresses notes the addresses that the guest has, as after an import, and that port security drops.
func (r *request) noteReportedAddresses(p *model.Port) {
	db := r.in.DB
	n := db.Network(p.NetworkID)
	if policy := db.Policy(); n == nil || n.Plain || policy != nil && !policy.Guard {
		return
	}
	for _, ip := range r.Reported {
		var remedy string
		switch {
		case ip == p.IP || ip == n.Addressing6().OfPort(p) || p.Allows(ip), ip.Is6() && !n.CIDR6.Contains(ip):
			continue
		case ip.Is6():
			remedy = fmt.Sprintf("let it use only %s, or list the address in allowedAddresses of the annotation %s", n.Addressing6().OfPort(p), source.AddressesAnnotation)
		case !n.Prefix().Contains(ip):
			remedy = fmt.Sprintf("let it use DHCP, or attach the VM to a network with that address; this one is %s", n.Prefix())
		case r.attachment.confined && !n.ExternalIPv4 && !decide.InPool(n, ip):
			remedy = "let it use DHCP, or ask the network's owner for a pool with that address, or on a ProviderNetwork for ipv4Mode: External; then request it as ipAddress"
		default:
			remedy = fmt.Sprintf(`let it use DHCP, or give the VM's template the annotation %s: '[{"network":%q,"ipAddress":"%s"}]' and restart the VM`, source.AddressesAnnotation, r.Network, ip)
		}
		r.notes = append(r.notes, source.Transient(warning.New(diagnosis.GuestAddressDropped, "the guest has the address %s, whose packets port security drops: %s", ip, remedy)))
	}
}

var errMultusDefault = warning.New(diagnosis.InvalidValue, "multus.default is not supported, and the VM's pod cannot start: the plugin kvnet gives a pod no address. "+
	"Remove the field; a VM needs no pod network")

// checkMultusDefault refuses an interface that is to replace the pod network, if kvnet's plugin attaches it.
func checkMultusDefault(in source.Input, i source.Interface) error {
	if !i.MultusDefault {
		return nil
	}
	if definition := in.At(source.NetworkDefinitions, i.Definition()); definition == nil || definition.Plugin.Type != source.PluginKvnet {
		return nil
	}
	return errMultusDefault
}
