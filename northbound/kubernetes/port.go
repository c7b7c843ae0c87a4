package kubernetes

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/northbound/api"
)

// lookAtPorts is look for the ports of all VMs of a name. A port belongs to an interface of a
// VM and keeps its address for as long as the VM exists: while the VM is stopped, and when it
// starts with another MAC.
func (m *mirror) lookAtPorts(ctx context.Context, name string) error {
	if !m.objects[machines].synced() || !m.objects[instances].synced() || !m.objects[networkDefinitions].synced() {
		return nil
	}
	errs := []error{m.revoke(ctx, name)}
	var present []*model.Port // from Kubernetes
	for p := range m.db.Snapshot().PortsByVM(name) {
		if p.Origin != (model.Origin{}) {
			present = append(present, p)
		}
	}
	var writes []func()
	for _, o := range m.owners(name) {
		if o.err != nil { // what was there stays
			present = slices.DeleteFunc(present, func(p *model.Port) bool { return p.Origin.UID == string(o.UID) })
			continue
		}
		given := map[string]int{} // how many elements of the annotation are used, by network
		for _, i := range o.vm.interfaces {
			old, ours := m.presentPort(present, o, i.name), m.ours(i)
			if !ours && (old == nil || old.NetworkID != i.network) {
				continue
			}
			present = slices.DeleteFunc(present, func(p *model.Port) bool { return p == old })
			if !ours {
				continue // the network may come back
			}
			addresses, withheld := m.addressesOf(o, i, given[i.network], old)
			given[i.network]++
			writes = append(writes, func() {
				for _, err := range append(withheld, m.port(ctx, o, i, addresses, old)) {
					if err != nil {
						errs = append(errs, &refusal{o, fmt.Errorf("interface %q: %w", i.name, err)})
					}
				}
			})
		}
	}
	for _, p := range present { // first, because another interface may have the MAC now
		errs = append(errs, m.unplugged(ctx, p))
	}
	for _, write := range writes {
		write()
	}
	return errors.Join(errs...)
}

// owners are the VMs of a name: VirtualMachines, each with what its instance says, and instances
// without one.
func (m *mirror) owners(name string) (out []*object) {
	running := m.objects[instances].by(byName, name)
	for _, o := range m.objects[machines].by(byName, name) {
		whole := *o
		if i := m.objects[instances].at(o.path()); i != nil && o.err == nil {
			if i.err != nil {
				whole.err = i.err
			} else {
				vm := *o.vm // the addresses and groups of the VirtualMachine are the later ones
				vm.interfaces, vm.node = i.vm.interfaces, i.vm.node
				vm.running, vm.started = true, i.vm.addresses
				whole.vm = &vm
			}
		}
		out = append(out, &whole)
	}
	for _, o := range running {
		if m.objects[machines].at(o.path()) == nil {
			out = append(out, o)
		}
	}
	slices.SortFunc(out, compare)
	return out
}

// presentPort is the port that a VM's interface has already. A VM that was deleted and created
// again has that of the former one.
func (m *mirror) presentPort(present []*model.Port, o *object, name string) (former *model.Port) {
	for _, p := range present {
		switch {
		case p.Origin.Part != name:
		case p.Origin.UID == string(o.UID):
			return p
		case former == nil && !m.alive(p.Origin):
			former = p
		}
	}
	return former
}

// alive reports whether there is a VM with that UID.
func (m *mirror) alive(o model.Origin) bool {
	return m.objects[machines].uid(o.UID) != nil || m.objects[instances].uid(o.UID) != nil
}

// ours reports whether an interface is in a network of kvnet's. Of two definitions of one name
// the older has the network.
func (m *mirror) ours(i vmInterface) bool {
	first, _ := m.objects[networkDefinitions].first(i.network)
	return m.db.Snapshot().Network(i.network) != nil && (first == nil || first.path() == i.namespace+"/"+i.network)
}

// addressesOf returns the addresses of a VM's n-th interface in a network, and an error for each that
// the VM asks for and does not get now. old is the interface's stored port, or nil.
func (m *mirror) addressesOf(o *object, i vmInterface, n int, old *model.Port) (out addressing, withheld []error) {
	asked := nth(o.vm.addresses[i.network], n)
	allowed, refused := m.granted(o, i, asked.allowed, old)
	for _, p := range refused {
		withheld = append(withheld, fmt.Errorf("allowedAddresses: %s is refused: it is not within the %s of network %s, which belongs to another namespace", p, grantKey, i.network))
	}
	out = addressing{asked.ip, allowed}
	// A running guest keeps using its lease, and port security would drop its packets.
	edited := o.vm.running && asked.ip != nth(o.vm.started[i.network], n).ip
	if ip, err := netip.ParseAddr(asked.ip); err == nil && edited && old != nil && old.NetworkID == i.network && old.IP.IsValid() && old.IP != ip {
		out.ip = old.IP.String()
		withheld = append(withheld, fmt.Errorf("ipAddress %s takes effect at the VM's next start; the running instance keeps %s", ip, old.IP))
	}
	return out, withheld
}

// port writes the port of an interface in the place of old.
func (m *mirror) port(ctx context.Context, o *object, i vmInterface, addresses addressing, old *model.Port) error {
	db := m.db.Snapshot()
	if i.mac.IsZero() {
		if old == nil {
			return nil // KubeVirt is about to choose one
		}
		i.mac = old.MAC
	}
	body := &api.Port{VMName: &o.Name, NetworkID: &i.network, MAC: new(i.mac.String()), IP: new(cmp.Or(addresses.ip, "auto")), SecurityGroups: o.vm.groups}
	for _, p := range addresses.allowed {
		body.AllowedAddresses = append(body.AllowedAddresses, p.String())
	}
	if n := db.Node(o.vm.node); n != nil {
		body.DeviceID = new(string(n.IntegrationBridge))
	} else if old != nil && old.DeviceID != "" {
		body.DeviceID = new(string(old.DeviceID)) // a VM that is stopped has no other place
	}
	next, err := portOf(body, old)
	if err != nil {
		return err
	}
	next.Origin = o.origin()
	next.Origin.Part = i.name
	next.InterfaceIDs = i.ids
	if p := db.Port(next.MAC); p != nil && (old == nil || p.MAC != old.MAC) {
		if p.Origin == (model.Origin{}) {
			return fmt.Errorf("port %s: %w", p.MAC, errByREST)
		}
		return fmt.Errorf("its MAC %s is that of VM %q", p.MAC, p.VMName)
	}
	err = m.putPort(ctx, old, next)
	var none *store.NoAddressError
	if errors.As(err, &none) { // better a port without address than none
		next.IPGiven = false
		err = errors.Join(err, m.putPort(ctx, old, next))
	}
	if err == nil {
		err = m.shared(next.MAC)
	}
	return err
}

// shared says who else has the address of a port. Two VMs may ask for one.
func (m *mirror) shared(mac model.MAC) error {
	db := m.db.Snapshot()
	p := db.Port(mac)
	if p == nil || !p.IP.IsValid() {
		return nil
	}
	for other := range db.PortsByAddress(p.NetworkID, p.IP) {
		if other.MAC != mac {
			return fmt.Errorf("its address %s is that of VM %q, too", p.IP, other.VMName)
		}
	}
	return nil
}

// portOf is the port that a body of REST means, with what old has got from kvnet.
func portOf(body *api.Port, old *model.Port) (*model.Port, error) {
	raw, err := json.Marshal(body)
	if err != nil {
		return nil, err
	}
	if body, err = api.Decode[api.Port](raw); err != nil {
		return nil, err
	}
	if old == nil {
		return body.Apply(nil).(*model.Port), nil
	}
	return body.Apply(old).(*model.Port), nil
}

// putPort stores next in the place of old, which may have another MAC, or be nil.
func (m *mirror) putPort(ctx context.Context, old, next *model.Port) error {
	switch {
	case old == nil:
		return m.put(ctx, store.Write{New: next})
	case old.MAC != next.MAC:
		return m.put(ctx, store.Write{Old: old}, store.Write{New: next})
	}
	return m.write(ctx, old, next)
}

// unplugged deletes a port whose interface is gone, with its VM or alone.
func (m *mirror) unplugged(ctx context.Context, p *model.Port) error {
	if !m.alive(p.Origin) {
		k := machines
		if p.Origin.Kind == instances.name {
			k = instances
		}
		if err := m.definitions.defined(ctx, k); err != nil {
			return fmt.Errorf("port %s is kept: %w", p.MAC, err)
		}
	}
	return m.write(ctx, p, nil)
}
