package rest

import (
	"net"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/gin-gonic/gin"

	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/model/ipam"
	"kvnet/model/state"
	"kvnet/northbound/rest/internal/view"
)

// selection is the objects that the parameters namespace, network and name of a request mean.
type selection struct {
	db           state.Snapshot
	namespace    string
	hasNamespace bool // an empty one means the objects without a namespace
	network      string
	names        map[string]bool     // nil: all
	addresses    map[netip.Addr]bool // those among the names
}

func selectionOf(c *gin.Context, db state.Snapshot) selection {
	s := selection{db: db, network: c.Query("network"), addresses: map[netip.Addr]bool{}}
	s.namespace, s.hasNamespace = c.GetQuery("namespace")
	for _, name := range c.QueryArray("name") {
		if s.names == nil {
			s.names = map[string]bool{}
		}
		s.names[name] = true
		if mac, err := net.ParseMAC(name); err == nil {
			s.names[mac.String()] = true
		}
		if ip, err := netip.ParseAddr(name); err == nil {
			s.addresses[ip] = true
		}
	}
	return s
}

// objects returns the selected objects of a kind, by key.
func (s selection) objects(kind model.Kind) []model.Object {
	return slices.DeleteFunc(s.candidates(kind), func(o model.Object) bool {
		return !s.isInNetwork(o) || !s.isNamed(o) || s.hasNamespace && defaults.NamespaceOf(s.db.View, o) != s.namespace
	})
}

// candidates uses an index if there is one.
func (s selection) candidates(kind model.Kind) (found []model.Object) {
	var ports []*model.Port
	switch {
	case kind == model.KindPort && s.names != nil && len(s.addresses) == 0:
		for name := range s.names {
			ports = s.appendPorts(ports, name)
			ports = slices.AppendSeq(ports, s.db.PortsByVM(defaults.ID(s.namespace, name)))
		}
	case kind == model.KindPort && s.network != "":
		ports = slices.Collect(s.db.PortsByNetwork(s.network))
	case s.namespace != "":
		return s.db.NamespaceCandidates(kind, s.namespace)
	default:
		return slices.Collect(s.db.Objects(kind))
	}
	slices.SortFunc(ports, func(a, b *model.Port) int { return slices.Compare(a.MAC[:], b.MAC[:]) })
	for _, p := range slices.Compact(ports) {
		found = append(found, p)
	}
	return found
}

// appendPorts appends at least the ports that a MAC or a VM's name means.
func (s selection) appendPorts(ports []*model.Port, name string) []*model.Port {
	if p := s.db.PortByKey(name); p != nil {
		ports = append(ports, p)
	}
	for _, vm := range slices.Compact([]string{name, withoutNamespace(name)}) {
		directory, pod := path.Split(vm)
		ports = slices.AppendSeq(slices.AppendSeq(ports, s.db.PortsByVM(vm)), s.db.PortsByVM(directory+model.PodPrefix+pod))
	}
	return ports
}

func withoutNamespace(name string) string { return name[strings.IndexByte(name, '/')+1:] }

func (s selection) isInNetwork(o model.Object) bool {
	if s.network == "" {
		return true
	}
	switch o := o.(type) {
	case *model.Network:
		return o.ID == s.network
	case *model.Port:
		return o.NetworkID == s.network
	case *model.LoadBalancer:
		return o.NetworkID == s.network
	case *model.Router:
		return o.External != nil && o.External.NetworkID == s.network
	case *model.FloatingIP:
		return slices.ContainsFunc(s.db.AddressesOf(o), func(h ipam.Holder) bool { return h.Network == s.network })
	}
	return false
}

func (s selection) isNamed(o model.Object) bool {
	if s.names == nil {
		return true
	}
	has := func(name string) bool { return s.names[name] || s.names[withoutNamespace(name)] }
	if has(o.Key()) {
		return true
	}
	switch o := o.(type) {
	case *model.Port:
		vm := defaults.VMPath(o.Origin.Namespace, o.VMName, o.NetworkID)
		pod, _ := model.CutPodPrefix(vm)
		return has(vm) || has(pod) || s.addresses[o.IP] || s.addresses[o.IP6] || s.addresses[view.Addressing6(s.db, o).OfPort(o)]
	case *model.Network:
		return has(o.Name)
	case *model.SecurityGroup:
		return has(o.Name)
	case *model.LoadBalancer:
		return s.addresses[o.VIP] || s.addresses[o.VIP6] || s.addresses[view.Addressing6(s.db, o).OfLoadBalancer(o)]
	case *model.FloatingIP:
		return s.addresses[o.FloatingIP]
	}
	return false
}
