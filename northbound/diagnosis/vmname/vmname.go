// Package vmname finds the ports that a user means by the name, MAC or address of a VM.
package vmname

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/model/state"
)

// Ports returns the port with a MAC, or those of the VMs that are called NAME or NAMESPACE/NAME. If no VM has that
// name, .INTERFACE after it selects one interface of a VM in Kubernetes, as in the name of its Port. A pod is pod:NAME, or
// just NAME if that is no VM's.
func Ports(db state.Snapshot, name string) []*model.Port {
	if ports := interfacesOf(db, name); len(ports) > 0 {
		return ports
	}
	at := strings.IndexByte(name, '/') + 1
	return interfacesOf(db, name[:at]+model.PodPrefix+name[at:])
}

func interfacesOf(db state.Snapshot, name string) []*model.Port {
	ports := portsOf(db, name)
	if dot := strings.LastIndexByte(name, '.'); len(ports) == 0 && dot > 0 && dot < len(name)-1 {
		return slices.DeleteFunc(portsOf(db, name[:dot]), func(p *model.Port) bool {
			return p.Origin.Part != name[dot+1:] && defaults.HashedInterfaceName(p.Origin.Part) != name[dot+1:]
		})
	}
	return ports
}

func portsOf(db state.Snapshot, name string) []*model.Port {
	if mac, err := net.ParseMAC(name); err == nil && len(mac) == len(model.MAC{}) {
		if p := db.Port(model.MAC(mac)); p != nil {
			return []*model.Port{p}
		}
	}
	ports := slices.Collect(db.PortsByVM(name))
	if namespace, vm, ok := strings.Cut(name, "/"); ok && namespace != "" {
		for p := range db.PortsByVM(vm) {
			if pathOf(p) == name {
				ports = append(ports, p)
			}
		}
	}
	return ports
}

// PortsAt returns the ports that hold an address, which may be invalid, in any network.
func PortsAt(db state.Snapshot, ip netip.Addr) (ports []*model.Port) {
	if p := WithLinkLocal(db, ip); p != nil {
		return []*model.Port{p}
	}
	if !ip.IsValid() {
		return nil
	}
	view := db.In(model.FamilyOf(ip))
	for n := range view.Networks() {
		if p := view.HolderOfAddress(n.ID, ip); p != nil {
			ports = append(ports, db.Port(p.MAC))
		}
	}
	return ports
}

// WithLinkLocal returns the port of which a MAC yields a link-local address, or nil.
func WithLinkLocal(db state.Snapshot, ip netip.Addr) *model.Port {
	mac := model.EmbeddedMAC(ip)
	if p := db.PortWithMAC(mac); p != nil && model.WithMAC(model.LinkLocal, mac) == ip {
		return p
	}
	return nil
}

// OfOneVM reports whether ports have the same VM name and namespace.
func OfOneVM(ports []*model.Port) bool {
	return !slices.ContainsFunc(ports, func(p *model.Port) bool { return pathOf(p) != pathOf(ports[0]) })
}

func pathOf(p *model.Port) string { return defaults.VMPath(p.Origin.Namespace, p.VMName, p.NetworkID) }

// One returns the only one of the ports that a name in a field matches. For several, a *model.InvalidError lists them.
func One(field, name string, ports []*model.Port) (*model.Port, error) {
	if len(ports) == 1 {
		return ports[0], nil
	}
	if len(ports) == 0 {
		return nil, &model.InvalidError{Message: fmt.Sprintf("%s: %q is not a VM, or the MAC or address of a port", field, model.Shown(name))}
	}
	var choices []string
	ways := "by its MAC"
	for _, p := range ports[:min(len(ports), 8)] {
		choice := fmt.Sprintf("%s in network %s", p.MAC, p.NetworkID)
		switch path := pathOf(p); {
		case p.Origin.Part != "" && OfOneVM(ports):
			choice += " (" + path + "." + model.Shown(p.Origin.Part) + ")"
			ways = "by its MAC or as VM.INTERFACE"
		case path != p.VMName && path != name:
			choice += " (" + model.Workload(path) + ")"
			ways = "by its MAC or as namespace/name"
		}
		choices = append(choices, choice)
	}
	return nil, &model.InvalidError{
		Message: fmt.Sprintf("%s: %q matches %d ports; name one %s: %s", field, model.Shown(name), len(ports), ways, strings.Join(choices, ", ")),
	}
}
