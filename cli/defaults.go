package cli

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"

	"kvnet/internal/document"
	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/northbound/api"
)

// The functions of this file fill in the fields that REST requires and a file leaves out. Only a network's
// default MTU and what api.KeepAllocated keeps outlast a write.

// references finds the networks and routers that an object names, as they will be after the apply. A
// result is nil if there is none. The interface is nil while a file is checked without a server.
type references interface {
	network(id string) (*api.Network, error)
	router(name string) (*api.Router, error)
	portsOf(vm string, networks []string) ([]*api.Port, error)
	referenceHint(k *Kind, name string) string
	checkKept(k *Kind, key string) error
	tunnelMTU() (int32, error)
}

// clearAuto turns "auto" into an absent field, which keeps its stored value or has one allocated or derived.
// A port's ipAddress stays, because REST knows the word there.
func clearAuto(body any) error {
	var fields []**string
	switch o := body.(type) {
	case *api.Network:
		physical := o.Type == nil && o.PhysicalNetwork != nil || o.Type != nil && !model.NetworkType(*o.Type).IsTunnel()
		if physical && text(o.SegmentID) == autoAddress {
			return errors.New("segmentId is auto, which only a tunnel network allows: " + giveVLAN)
		}
		fields = append(fields, &o.SegmentID, &o.GatewayIP6)
	case *api.Port:
		fields = append(fields, &o.IP6)
	case *api.Router:
		fields = append(fields, &o.MAC, &cmp.Or(o.Peer, &api.PeerRouter{}).IP6)
		for i := range o.External {
			fields = append(fields, &o.External[i].IP, &o.External[i].IP6)
		}
	case *api.LoadBalancer:
		fields = append(fields, &o.VIP)
	case *api.FloatingIP:
		if text(o.FixedIP) == autoAddress && text(o.VMName) == "" {
			return errors.New("fixedIp is auto, which needs vmName: name the VM, or write the address")
		}
		fields = append(fields, &o.FloatingIP, &o.FixedIP)
	}
	for _, f := range fields {
		if text(*f) == autoAddress {
			*f = nil
		}
	}
	return nil
}

const giveVLAN = "write a VLAN id from 1 to 4094, or type: FLAT without segmentId for an untagged network"

func fillNetwork(n, stored *api.Network, refs references) error {
	n.NetworkID = cmp.Or(n.NetworkID, n.Name)
	n.Name = cmp.Or(n.Name, n.NetworkID)
	if stored != nil && stored.IsPlain() != n.IsPlain() {
		return model.ErrPlainChanged
	}
	n.CompletePlain()
	n.DefaultRoute = cmp.Or(n.DefaultRoute, new(true))
	switch {
	case n.Type != nil:
	case n.PhysicalNetwork != nil && n.SegmentID != nil:
		n.Type = new(string(model.NetworkVLAN))
	case n.PhysicalNetwork != nil:
		n.Type = new(string(model.NetworkFLAT))
	default:
		n.Type = new(string(model.NetworkVXLAN))
	}
	if n.MTU == nil && (n.IsPlain() || model.NetworkType(*n.Type).IsTunnel()) {
		mtu, err := defaultTunnelMTU(n, stored, refs)
		if err != nil {
			return err
		}
		n.MTU = &mtu
	}
	n.MTU, n.IPPool = cmp.Or(n.MTU, new(int32(defaults.PhysicalMTU))), cmp.Or(n.IPPool, &api.IPPool{})
	if n.GatewayIP != nil && n.IPPool.Start != nil && n.IPPool.End != nil {
		return nil
	}
	cidr, err := netip.ParsePrefix(text(n.CIDR))
	switch {
	case n.CIDR == nil:
		return errors.New("cidr is required: write the network's prefix, such as 10.1.0.0/24, or plain: true for a plain network")
	case err != nil:
		return fmt.Errorf("cidr %q is not an IP prefix: write an address and a length, such as 10.1.0.0/24", model.Shown(*n.CIDR))
	case cidr.Addr().Is6():
		return fmt.Errorf("cidr %s is IPv6: write it as cidr6, beside an IPv4 cidr", cidr)
	case cidr != cidr.Masked():
		return fmt.Errorf("cidr %s has host bits: write %s", cidr, cidr.Masked())
	}
	gateway, _ := netip.ParseAddr(text(n.GatewayIP)) // validation refuses what is no address
	complete, err := defaults.TunnelNetwork("", defaults.Subnet{CIDR: cidr, Gateway: gateway})
	if err != nil {
		return fmt.Errorf("cannot derive gatewayIp and ipPool: %w; correct that, or set both", err)
	}
	from := api.NetworkOf(complete)
	n.GatewayIP = cmp.Or(n.GatewayIP, from.GatewayIP)
	n.IPPool.Start, n.IPPool.End = cmp.Or(n.IPPool.Start, from.IPPool.Start), cmp.Or(n.IPPool.End, from.IPPool.End)
	return nil
}

// defaultTunnelMTU returns the cluster's default. A stored network keeps a larger MTU that was the default before the tunnels
// got longer headers, because its guests use that.
func defaultTunnelMTU(n, stored *api.Network, refs references) (mtu int32, err error) {
	if mtu = (defaults.Tunnels{}).MTU(); refs != nil {
		if mtu, err = refs.tunnelMTU(); err != nil {
			return 0, err
		}
	}
	var tag int32
	if n.IsPlain() {
		tag = model.VLANTagLength
	}
	for _, earlier := range []defaults.Tunnels{{}, {Family: model.IPv6}, {Encrypted: true}} {
		if stored != nil && stored.MTU != nil && *stored.MTU+tag == earlier.MTU() {
			mtu = max(mtu, earlier.MTU())
		}
	}
	return mtu - tag, nil
}

// checkPools refuses to write a physical network with the default pool, which has the addresses of the site's other hosts too.
func (m Manifest) checkPools() error {
	for _, o := range m.objects {
		pool := o.node.Get("ipPool")
		if o.kind != networks || !pool.Absent() && (pool.Kind != document.Object || !pool.Get("start").Absent() || !pool.Get("end").Absent()) {
			continue
		}
		written, err := o.kind.store.model(o.node)
		if n, ok := written.(*model.Network); ok && !n.Type.IsTunnel() && !n.IsNodeEgress() {
			err = errors.New("ipPool is required on a physical network, where other hosts have addresses too: write the range that kvnet may use, as FIRST-LAST")
		}
		if err != nil {
			return o.invalid(err)
		}
	}
	return nil
}

// fillRouter gives a next hop only to a router without external.ip. With one, no peerRouter is valid
// and means none.
func fillRouter(r, _ *api.Router, refs references) error {
	if len(r.External) != 1 || r.External[0].IP != nil || r.External[0].Network == nil {
		return nil
	}
	peer := cmp.Or(r.Peer, &api.PeerRouter{})
	if refs == nil {
		peer.IP = cmp.Or(peer.IP, new("240.0.0.1")) // a reserved address stands for the default, so that the other fields count
		return nil
	}
	if r.Peer = peer; peer.IP != nil {
		return nil
	}
	n, err := poolNetwork(refs, "external", *r.External[0].Network)
	if err == nil {
		peer.IP = new(defaults.Router("", nil, n.Apply(nil).(*model.Network)).Peer.IP.String())
	}
	return err
}

// poolNetwork returns the network from which an address is to be allocated.
func poolNetwork(refs references, path, id string) (*api.Network, error) {
	n, err := refs.network(id)
	if n == nil && err == nil {
		if err := refs.checkKept(networks, id); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		err = fmt.Errorf("%s: there is no network %q to take an address from%s", path, model.Shown(id), refs.referenceHint(networks, id))
	}
	if n != nil && n.IsPlain() {
		err = fmt.Errorf("%s: network %q is plain, so it has no addresses", path, model.Shown(id))
	}
	return n, err
}

// checkPool refuses a body whose address is to be allocated from a network that has none.
func checkPool(body any, refs references) (err error) {
	switch o := body.(type) {
	case *api.Router:
		if external := externalOf(*o); external.Network != nil && external.IP == nil {
			_, err = poolNetwork(refs, "external", *external.Network)
		}
	case *api.LoadBalancer:
		if o.VIP == nil {
			_, err = poolNetwork(refs, "networkId", text(o.NetworkID))
		}
	case *api.FloatingIP:
		if o.FloatingIP == nil {
			_, err = poolNetwork(refs, "networkName", text(o.NetworkName))
		}
	}
	return err
}

func fillFloatingIP(f, _ *api.FloatingIP, refs references) error {
	if f.ShareAddress != nil && *f.ShareAddress && f.ID == nil && f.VMName == nil {
		return errors.New("id is required with shareAddress, because other floating IPs may have the same address")
	}
	f.ID = cmp.Or(f.ID, f.VMName, f.FloatingIP)
	if refs == nil {
		f.NetworkName = cmp.Or(f.NetworkName, new(""))
	}
	if f.NetworkName != nil {
		return nil
	}
	r, err := refs.router(text(f.RouterName))
	if err != nil {
		return err
	}
	if f.NetworkName = externalOf(*cmp.Or(r, &api.Router{})).Network; f.NetworkName == nil {
		if err := refs.checkKept(routers, text(f.RouterName)); err != nil {
			return fmt.Errorf("routerName: %w", err)
		}
		return fmt.Errorf("routerName: there is no router %q with an external network, so networkName has no default%s",
			model.Shown(text(f.RouterName)), refs.referenceHint(routers, text(f.RouterName)))
	}
	return nil
}

func fillSecurityGroup(g, _ *api.SecurityGroup, _ references) error {
	g.ID = cmp.Or(g.ID, g.Name)
	g.Name = cmp.Or(g.Name, g.ID)
	given, directions := map[string]bool{}, make([]model.SecurityGroupRule, len(g.Rules))
	for i, r := range g.Rules {
		given[text(r.ID)], directions[i].Direction = true, text(r.Direction)
	}
	for i, numbered := range defaults.Group(text(g.ID), directions...).Rules {
		id := numbered.ID
		for n := 2; g.Rules[i].ID == nil && given[id]; n++ {
			id = fmt.Sprintf("%s-%d", numbered.ID, n)
		}
		r := &g.Rules[i]
		r.ID, r.SecurityGroupID = cmp.Or(r.ID, &id), cmp.Or(r.SecurityGroupID, g.ID)
		if r.Protocol != nil {
			r.Protocol = new(model.CanonicalProtocol(*r.Protocol))
		}
	}
	return nil
}

// fillNode gives a dataIp only to a node without type. With one, no dataIp is valid and means none.
func fillNode(n, stored *api.Node, _ references) error {
	if n.Type == nil {
		n.Type = new(string(model.NodeWorker))
		if text(n.GatewayBridgeName) != "" && n.EnableGateway == nil {
			n.Type = new(string(model.NodeGateway))
		}
		n.DataIP = cmp.Or(n.DataIP, n.ManagementIP)
	}
	if stored != nil && stored.EnableGateway != nil {
		n.EnableGateway = cmp.Or(n.EnableGateway, new(false)) // REST would keep the stored value
	}
	return nil
}

func noDefaults[T any](_, _ *T, _ references) error { return nil }
