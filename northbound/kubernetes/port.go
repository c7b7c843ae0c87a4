package kubernetes

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"path"
	"slices"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/effect"
	"kvnet/northbound/internal/readiness"
	"kvnet/northbound/kubernetes/internal/team"
)

// portRequest is an interface of a VM that is to have a port.
type portRequest struct {
	vm *object
	vmInterface
	attachment attachment
	// index counts the VM's earlier interfaces in the same network.
	index int
	// old is the stored port of the interface, or nil.
	old *model.Port
	// former is what the interface has had. restoring says that its Port shows that, and not only the VM's annotation.
	former    team.Interface
	restoring bool
	lost      []lostValue
	// grantedMACs are the allowed MACs that the Port shows.
	grantedMACs []model.MAC
	// notes say what the VM asks for and does not get, although it has a port.
	notes []error
}

// current returns the stored port if it is in the requested network, or nil.
func (r *portRequest) current() *model.Port {
	if r.old != nil && r.old.NetworkID == r.attachment.network {
		return r.old
	}
	return nil
}

func (r *portRequest) note(format string, args ...any) {
	r.notes = append(r.notes, fmt.Errorf(format, args...))
}

// lookAtPorts is look for the ports of a VM. A port belongs to an interface of a
// VM and keeps its address for as long as the VM exists: while the VM is stopped, and when it
// starts with another MAC.
func (m *mirror) lookAtPorts(ctx context.Context, key string) error {
	return m.reconcileVM(ctx, key, m.port)
}

// reconcileVM deletes the ports that a VM no longer has, and calls write for each of its interfaces.
func (m *mirror) reconcileVM(ctx context.Context, key string, write func(context.Context, *portRequest) error) error {
	if !m.objects[machines].synced() || !m.objects[instances].synced() || !m.objects[networkDefinitions].synced() {
		return nil
	}
	_, present := m.portScope(key)
	errs := []error{m.revoke(ctx, present)}
	vms, present := m.portScope(key) // as revoke has left them
	report := func(o *object, i vmInterface, list ...error) {
		for _, err := range list {
			if err != nil && !errors.Is(err, errForeign) {
				errs = append(errs, &refusal{o, fmt.Errorf("interface %q: %w", i.name, err)})
			}
		}
	}
	var requests []*portRequest
	for _, o := range vms {
		if o.err != nil { // what was there stays
			present = slices.DeleteFunc(present, func(p *model.Port) bool { return p.Origin.UID == string(o.UID) && !m.denied(o, p) })
			continue
		}
		given := map[string]int{} // how many elements of the annotation are used, by network
		for _, i := range o.vm.interfaces {
			r, err := m.request(o, i, m.presentPort(present, o, i.name))
			if err == nil || m.keepsPort(r, err) {
				present = slices.DeleteFunc(present, func(p *model.Port) bool { return p == r.old })
			}
			if err != nil {
				report(o, i, err)
				continue
			}
			r.index = given[r.network]
			given[r.network]++
			requests = append(requests, r)
		}
	}
	for _, p := range present { // first, because another interface may have the MAC now
		errs = append(errs, m.unplugged(ctx, p))
	}
	for _, r := range requests {
		err := write(ctx, r)
		report(r.vm, r.vmInterface, append(r.notes, err)...)
	}
	return errors.Join(errs...)
}

// request resolves an interface of a VM. old is its stored port, or nil.
func (m *mirror) request(o *object, i vmInterface, old *model.Port) (*portRequest, error) {
	a, err := m.attach(o, i, old)
	r := &portRequest{vm: o, vmInterface: i, attachment: a, old: old, former: o.allocated.Interfaces[i.name]}
	if old == nil || a.network == "" || old.NetworkID == a.network || !o.vm.runsIn(old.InterfaceIDs) {
		return r, err
	}
	// KubeVirt changes networkName in the spec first, and then migrates the VM to a pod in the new network.
	former := m.formerInterface(o, old)
	if a, formerErr := m.attach(o, former, old); formerErr == nil && a.network == old.NetworkID {
		r.vmInterface, r.attachment = former, a
		r.notes = []error{err, transient{postponed{
			fmt.Errorf("networkName %s takes effect when the VM migrates or restarts; until then it stays in network %s", i.definition(), a.network),
		}}}
		return r, nil
	}
	return r, err
}

// keepsPort reports whether the stored port stays although the interface cannot be resolved: its network
// may come back.
func (m *mirror) keepsPort(r *portRequest, err error) bool {
	switch {
	case r.old == nil || errors.Is(err, errDenied):
		return false
	case r.attachment.network == "" || r.current() != nil:
		return true
	}
	// A team's network is kept while its kind cannot be read, and then no team claims the interface.
	return r.attachment.legacy && path.Base(r.old.NetworkID) == r.network && m.db.Snapshot().Network(r.old.NetworkID) != nil
}

// denied reports whether an invalid VM has lost access to the network of a port.
func (m *mirror) denied(o *object, p *model.Port) bool {
	readable := *o
	readable.vm = cmp.Or(o.vm, &vm{})
	_, err := m.attach(&readable, m.formerInterface(o, p), p)
	return errors.Is(err, errDenied)
}

// portScope returns the VMs that the key of a subject covers, the oldest first, and their stored ports.
// A port of an earlier release records no namespace. While one exists, the key covers all VMs of its name.
func (m *mirror) portScope(key string) (vms []*object, ports []*model.Port) {
	namespace, name := path.Split(key)
	anyNamespace := false
	for p := range m.db.Snapshot().PortsByVM(name) {
		if p.Origin != (model.Origin{}) {
			ports, anyNamespace = append(ports, p), anyNamespace || p.Origin.Namespace == ""
		}
	}
	if anyNamespace {
		return m.vmsBy(byName, name), ports
	}
	ports = slices.DeleteFunc(ports, func(p *model.Port) bool { return p.Origin.Namespace+"/" != namespace })
	if o := m.vmAt(key); o != nil {
		return []*object{o}, ports
	}
	return nil, ports
}

// vmAt returns the VirtualMachine with a namespace/name and what its instance says, or else the instance, or nil.
func (m *mirror) vmAt(key string) *object {
	if o := m.objects[machines].at(key); o != nil {
		return m.withInstance(o)
	}
	return m.objects[instances].at(key)
}

// isStarted reports whether a result of vmAt has an instance.
func (o *object) isStarted() bool { return o.kind == instances || o.vm != nil && o.vm.running }

// isStopped is also true if that instance has ended.
func (o *object) isStopped() bool {
	return !o.isStarted() || o.vm != nil && (o.vm.phase == phaseSucceeded || o.vm.phase == phaseFailed)
}

// vmsIn returns the VMs of a namespace, the oldest first.
func (m *mirror) vmsIn(namespace string) []*object { return m.vmsBy(byNamespace, namespace) }

// vmsBy returns VirtualMachines, each with what its instance says, and instances without one.
func (m *mirror) vmsBy(index, value string) (out []*object) {
	for _, o := range m.objects[machines].by(index, value) {
		out = append(out, m.withInstance(o))
	}
	for _, o := range m.objects[instances].by(index, value) {
		if m.objects[machines].at(o.path()) == nil {
			out = append(out, o)
		}
	}
	slices.SortFunc(out, compare)
	return out
}

// withInstance returns a copy of a VirtualMachine with what its instance says.
func (m *mirror) withInstance(o *object) *object {
	whole := *o
	switch i := m.objects[instances].at(o.path()); {
	case i == nil || o.err != nil:
	case i.err != nil:
		whole.err = i.err
	default:
		vm := *i.vm // the addresses and groups of the VirtualMachine are the later ones
		vm.vmAnnotations = o.vm.vmAnnotations
		vm.running, vm.started = true, i.vm.addresses
		whole.vm = &vm
	}
	return &whole
}

// vmOf returns the VM that a port came from, or nil.
func (m *mirror) vmOf(p *model.Port) *object {
	if o := m.objects[machines].uid(p.Origin.UID); o != nil {
		return m.withInstance(o)
	}
	return m.objects[instances].uid(p.Origin.UID)
}

// portsOf returns the stored ports of a VM.
func (m *mirror) portsOf(vm *object) (out []*model.Port) {
	for p := range m.db.Snapshot().PortsByVM(vm.Name) {
		if p.Origin.UID == string(vm.UID) {
			out = append(out, p)
		}
	}
	return out
}

// presentPort is the port that a VM's interface has already. A VM that was deleted and created
// again in the same namespace has that of the former one.
func (m *mirror) presentPort(present []*model.Port, o *object, name string) (former *model.Port) {
	for _, p := range present {
		switch {
		case p.Origin.Part != name:
		case p.Origin.UID == string(o.UID):
			return p
		case former != nil || m.alive(p.Origin):
		case p.Origin.Namespace == o.Namespace, p.Origin.Namespace == "" && m.legacy.has(o.Namespace): // earlier releases stored none
			former = p
		}
	}
	return former
}

// alive reports whether there is a VM with that UID.
func (m *mirror) alive(o model.Origin) bool {
	return m.objects[machines].uid(o.UID) != nil || m.objects[instances].uid(o.UID) != nil
}

// port writes the port of an interface.
func (m *mirror) port(ctx context.Context, r *portRequest) error {
	if err := m.checkMultusDefault(r.vmInterface); err != nil {
		r.notes = append(r.notes, err)
	}
	m.noteHosts(r)
	if r.mac.IsZero() {
		if r.old == nil && !m.mayReserve(r) {
			return nil // KubeVirt is about to report one
		}
		r.mac = m.chooseMAC(r)
	}
	if ok, err := m.claimMAC(ctx, r); !ok {
		return err
	}
	if ok, err := m.applyLimits(ctx, r); !ok {
		return err
	}
	next, err := m.wantedPort(r)
	if err != nil {
		return err
	}
	m.requestFormerAddress(r, next)
	if r.restoring && (next.IP != r.former.Address || next.AwaitsIP()) {
		m.reportLostValues(r)
		return nil // another port may be about to take back what this one would get
	}
	if err = m.checkAddress(r, next); err == nil {
		err = r.checkReserved(m.db.Snapshot().View, next)
	}
	if err != nil {
		current := r.current()
		if current == nil || !current.IP.IsValid() || current.IP == next.IP || !r.vm.vm.running {
			return errors.Join(fmt.Errorf("%w, so the interface has no port", err), m.deletePort(ctx, r.old))
		}
		r.note("%w; the running instance keeps %s", err, current.IP)
		next.IP, next.IPGiven = current.IP, current.IPGiven
	}
	m.noteObstacles(r, next)
	if err := m.storePort(ctx, r, next); err != nil {
		return err
	}
	m.reportLostValues(r)
	m.noteReportedAddresses(r, next)
	return nil
}

// wantedPort returns the port that a request describes.
func (m *mirror) wantedPort(r *portRequest) (*model.Port, error) {
	addresses := m.addressesOf(r)
	body := &api.Port{VMName: &r.vm.Name, NetworkID: &r.attachment.network, MAC: new(r.mac.String()), IP: new(cmp.Or(addresses.ip, "auto")), SecurityGroups: m.groupsOf(r)}
	for _, p := range addresses.allowed {
		body.AllowedAddresses = append(body.AllowedAddresses, p.String())
	}
	if n := m.db.Snapshot().Node(r.vm.vm.node); n != nil {
		body.DeviceID = new(string(n.IntegrationBridge))
	} else if r.old != nil && r.old.DeviceID != "" {
		body.DeviceID = new(string(r.old.DeviceID)) // a VM that is stopped has no other place
	}
	next, err := portOf(body, r.old)
	if err != nil {
		return nil, err
	}
	next.Bandwidth = m.bandwidthOf(r)
	next.ForeignInterfaces = m.interfacesOutside(r.vm.vm, isKvnets)
	next.Origin = r.vm.origin()
	next.Origin.Part = r.name
	if r.old == nil { // a stored port keeps its own, because its connections are marked with it
		next.Incarnation = crc32.ChecksumIEEE([]byte(r.vm.UID))
	}
	if macs := m.allowedMACsOf(r, next, addresses.macs); len(macs) > 0 {
		next.AllowedMACs = macs
	}
	if n := m.db.Snapshot().Network(next.NetworkID); n != nil && n.Origin.Kind == networkDefinitions.name {
		next.NetworkNamespace = r.attachment.owner
	}
	if n := m.db.Snapshot().Network(next.NetworkID); n != nil && n.ExternalIPv4 && next.AwaitsIP() {
		next.IPGiven = false
	}
	next.InterfaceIDs = r.usableIDs(slices.Concat(r.ids, m.receiverIDs(r)))
	return next, nil
}

// storePort writes a port, and gives it an address if it needs one.
func (m *mirror) storePort(ctx context.Context, r *portRequest, next *model.Port) error {
	err := m.putPort(ctx, r.old, next)
	var none *store.NoAddressError
	switch current := r.current(); {
	case !errors.As(err, &none):
	case r.attachment.legacy && !r.attachment.confined:
		// A port without an address may use any free one, which a guest or a team's VM must not.
		next.IPGiven = false
		return errors.Join(err, m.putPort(ctx, r.old, next))
	case current != nil && current.IP.IsValid(): // its address was to be replaced
		return errors.Join(err, m.deletePort(ctx, current))
	}
	return err
}

// noteObstacles notes what keeps a port from working.
func (m *mirror) noteObstacles(r *portRequest, p *model.Port) {
	db := m.db.Snapshot()
	if err := m.networkConflicts(p.NetworkID); err != nil {
		r.note("network %s: %w", p.NetworkID, err)
	}
	if why := effect.DeclinedAddress(db.View, cmp.Or(db.Port(p.MAC), p)); why != "" {
		r.note("%s", why)
	}
	if w := team.DNSServerWarning(db.View, r.vm.Namespace, team.Claim{Network: p.NetworkID, Address: p.IP}); w != "" && r.attachment.confined {
		r.note("%s", w)
	}
	for _, id := range readiness.MissingGroups(db, p) {
		r.notes = append(r.notes, transient{fmt.Errorf("security group %s does not exist, so what it would allow is dropped", model.Shown(id))})
	}
}

// noteHosts notes the nodes of a VM on which no port works.
func (m *mirror) noteHosts(r *portRequest) {
	db := m.db.Snapshot()
	for _, host := range r.vm.vm.hosts() {
		n, o := db.Node(host), m.objects[nodes].at(host)
		switch {
		case n != nil && n.IsDedicatedGateway():
			r.note("node %s is a gateway, where VMs get no DHCP, port security or security groups: "+
				"set runVMs for it in the chart's gateways or in its gateway-config annotation, or taint the node and move the VM", host)
		case n == nil && o != nil && o.wanted == nil && o.err == nil:
			r.note("node %s is reserved for the control plane, and kvnet does not serve it: move the VM", host)
		}
	}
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

// deletePort deletes a port, which may be nil.
func (m *mirror) deletePort(ctx context.Context, p *model.Port) error {
	if p == nil {
		return nil
	}
	return m.write(ctx, p, nil)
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
