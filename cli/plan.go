package cli

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/api/lint"
	"kvnet/northbound/client"
)

// The results of apply and delete.
const (
	created    = "created"
	configured = "configured"
	unchanged  = "unchanged"
	deleted    = "deleted"
)

// change is what applying one object does.
type change struct {
	object
	result string
	// before and after are the object as the server shows it. before is nil for a new one.
	before, after any
	// body is what a write sends.
	body any
	// expected are the warnings of its write, or those that one would give.
	expected  []string
	addresses addressUse
	// request is nil if the object is unchanged.
	request func() (api.WriteRequest, error)
	// rewrite returns a request that writes the object once it exists. It is nil for a deletion.
	rewrite func() (api.WriteRequest, error)
	// addressOf is the key of a port that has yet to get the address which this floating IP forwards to.
	addressOf string
	// needs are the objects whose changes must not come after this one.
	needs []objectID
	// withPrevious puts it into one transaction with the change before it.
	withPrevious bool
	// finalWarnings are those that it gets once the routers which it names are written too. They count only if isEarly is set.
	finalWarnings []string
	isEarly       bool
	// deletedToo has all objects that the same command deletes.
	deletedToo map[objectID]bool
	// done says that carryOut has finished it.
	done bool
	// failure is the error of its write, or of the trial of that.
	failure error
}

// failed says which change an error is about.
func (c *change) failed(err error) error {
	if c.result == deleted {
		return fmt.Errorf("delete %s: %w", c.objectID, err)
	}
	return fmt.Errorf("apply %s (line %d of %s): %w", c.objectID, c.node.Line, printable(c.file), err)
}

// addressUse says whether an object names an address of a network, or has one allocated from it.
type addressUse struct{ network, ip string }

func (a addressUse) allocated() bool { return a.ip == autoAddress }
func (a addressUse) named() bool     { return a.ip != "" && !a.allocated() }

func addressUseOf(preview any) addressUse {
	var network, ip *string
	switch o := preview.(type) {
	case *api.Port:
		network, ip = o.NetworkID, o.IP
	case *api.Router:
		network, ip = externalOf(*o).Network, externalOf(*o).IP
	case *api.LoadBalancer:
		network, ip = o.NetworkID, o.VIP
	case *api.FloatingIP:
		network, ip = o.NetworkName, o.FloatingIP
	}
	if ip == nil {
		return addressUse{}
	}
	return addressUse{text(network), *ip}
}

// planner knows the server's objects, with the changes that are planned so far.
type planner struct {
	*catalog
	// stored are the objects without those changes.
	stored *catalog
	// namespace is set if stored has all objects of that one.
	namespace  string
	prunable   []version
	isPrunable map[objectID]bool
	byVM       map[string][]*api.Port // nil until a floating IP needs it
	// searched are the VMs whose ports the server was asked for.
	searched []string
	// defaults asks the server. It is nil without one.
	defaults func() (*api.Defaults, error)
}

func newPlanner(stored *catalog) *planner {
	return &planner{catalog: newCatalog(stored.one, stored.all), stored: stored}
}

func (s Session) planner(ctx context.Context) *planner {
	p := newPlanner(onServer(ctx, s.Client))
	p.defaults = sync.OnceValues(func() (*api.Defaults, error) { return s.Client.Defaults(ctx) })
	return p
}

func (p *planner) tunnelMTU() (int32, error) {
	if p.defaults != nil {
		switch d, err := p.defaults(); {
		case err != nil:
			return 0, fmt.Errorf("get the default mtu: %w", err)
		case d != nil:
			return d.TunnelMTU, nil
		}
	}
	return defaults.Tunnels{}.MTU(), nil
}

// emptyPlanner stands for a server without objects.
func emptyPlanner() *planner {
	return newPlanner(newCatalog(func(*Kind, string) (any, error) { return nil, nil }, func(*Kind) (map[string]any, error) { return nil, nil }))
}

// portsOf returns the ports of a VM: at least those in some networks. It may be called once all ports are planned.
func (p *planner) portsOf(vm string, networks []string) ([]*api.Port, error) {
	loadedPorts := func() map[string][]*api.Port {
		loaded := map[string]any{}
		if !p.complete[ports] {
			maps.Copy(loaded, p.stored.objects[ports])
		}
		maps.Copy(loaded, p.objects[ports])
		return portsByVM(loaded)
	}
	if p.byVM == nil {
		p.byVM = loadedPorts()
	}
	elsewhere := func(id string) bool { return defaults.Namespace(id) != p.namespace }
	isInNamespace := p.namespace != "" && p.byVM[vm] != nil && !slices.ContainsFunc(networks, elsewhere)
	if isInNamespace || p.complete[ports] || slices.Contains(p.searched, vm) {
		return p.byVM[vm], nil
	}
	var err error
	if p.searched = append(p.searched, vm); len(p.searched) > fewObjects {
		_, err = p.all(ports)
	} else {
		err = p.stored.loadSelected(ports, client.Selection{Names: []string{vm}})
	}
	p.byVM = loadedPorts()
	return p.byVM[vm], err
}

func portsByVM(objects map[string]any) map[string][]*api.Port {
	byVM := map[string][]*api.Port{}
	for _, o := range objects {
		if port, ok := o.(*api.Port); ok {
			byVM[text(port.VMName)] = append(byVM[text(port.VMName)], port)
		}
	}
	return byVM
}

// plan compares a manifest with the server, and returns the changes in the order of writing.
func (s Session) plan(ctx context.Context, m Manifest) (_ []change, err error) {
	if err := m.checkPools(); err != nil {
		return nil, err
	}
	p := s.planner(ctx)
	if s.Prune {
		if err := m.checkComplete(s.Namespace); err != nil {
			return nil, nothingChanged(err)
		}
		if err := s.loadPrunable(ctx, p); err != nil {
			return nil, err
		}
	}
	if err := p.stored.loadPorts(m.objects); err != nil {
		return nil, err
	}
	// Floating IPs come last, and their default ids depend on the planned routers.
	others, floating := m.objects, []object(nil)
	if i := slices.IndexFunc(m.objects, func(o object) bool { return o.kind == floatingIPs }); i >= 0 {
		others, floating = m.objects[:i], m.objects[i:]
	}
	changes, err := p.plan(nil, others)
	if err != nil {
		return nil, err
	}
	if floating, err = p.withIDs(floating); err != nil {
		return nil, err
	}
	if changes, err = p.plan(changes, floating); err != nil {
		return nil, err
	}
	if err := p.checkScope(changes); err != nil {
		return nil, err
	}
	if !s.Force {
		if err := p.checkTenants(changes); err != nil {
			return nil, err
		}
	}
	if s.DryRun != "" {
		if err := p.expectWarnings(changes); err != nil {
			return nil, err
		}
	}
	if err := p.joinWires(changes); err != nil {
		return nil, err
	}
	if s.Prune {
		return p.withDeletions(inWriteOrder(changes))
	}
	return inWriteOrder(changes), nil
}

// plan appends the changes of some objects.
func (p *planner) plan(changes []change, objects []object) ([]change, error) {
	changes = slices.Grow(changes, len(objects))
	for _, o := range objects {
		stored, err := p.stored.one(o.kind, o.key)
		if err != nil {
			return nil, err
		}
		c, err := o.kind.store.plan(o, stored, p)
		if err != nil {
			return nil, o.invalid(err)
		}
		p.set(o.kind, o.key, c.after)
		changes = append(changes, c)
	}
	return changes, nil
}

// joinWires gives the changes in all physical networks of one VLAN the same addressUse.network, because these
// networks may share their addresses.
func (p *planner) joinWires(changes []change) error {
	if !slices.ContainsFunc(changes, func(c change) bool { return c.addresses.allocated() }) {
		return nil
	}
	first := map[string]string{} // by segmentId
	for i := range changes {
		use := &changes[i].addresses
		if use.network == "" {
			continue
		}
		n, err := p.network(use.network)
		if err != nil {
			return err
		}
		if n != nil && !model.NetworkType(text(n.Type)).IsTunnel() {
			use.network = cmp.Or(first[text(n.SegmentID)], use.network)
			first[text(n.SegmentID)] = use.network
		}
	}
	return nil
}

// expectWarnings finds the warnings of the writes, given the objects as they will be after all of them.
func (p *planner) expectWarnings(changes []change) error {
	var planned []model.Object
	for _, k := range []*Kind{networks, routers, securityGroups} {
		objects, err := p.all(k)
		if err != nil {
			return err
		}
		for _, o := range objects {
			planned = append(planned, modelOf(o))
		}
	}
	db := state.New()
	if err := db.Replace(1, planned); err != nil {
		return fmt.Errorf("index the planned objects: %w", err)
	}
	for i, c := range changes {
		if c.request != nil {
			changes[i].expected = lint.Checks.Run(db.Snapshot(), modelOf(c.body), lint.OnWrite).Strings()
		}
	}
	return nil
}
