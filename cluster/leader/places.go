package leader

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

// placesChanged marks the ports whose VMs may be elsewhere after a change.
func (d *Decider) placesChanged(snap state.Snapshot, c model.Change) {
	switch c.Kind {
	case model.KindPort:
		d.ports[c.Key] = struct{}{}
		for _, p := range model.Versions[*model.Port](c) {
			for _, i := range decide.InterfacesOf(snap, p) {
				d.nodes[i.Hostname] = struct{}{}
			}
			for key := range snap.PortStatusesByVirtualIP(p.NetworkID, p.IP) {
				d.ports[key] = struct{}{}
			}
		}
	case model.KindPortStatus:
		d.ports[c.Key] = struct{}{}
		for _, st := range model.Versions[*model.PortStatus](c) {
			for _, x := range st.Plugs() {
				if n := snap.NodeByIntegration(x.DeviceID); n != nil {
					d.nodes[n.Hostname] = struct{}{}
				}
			}
		}
	case model.KindInterface:
		for _, i := range model.Versions[*model.Interface](c) {
			d.nodes[i.Hostname] = struct{}{}
			d.behind(snap, i)
		}
	case model.KindNetwork:
		for p := range snap.PortsByNetwork(c.Key) {
			d.ports[p.Key()] = struct{}{}
			for _, i := range decide.InterfacesOf(snap, p) {
				d.nodes[i.Hostname] = struct{}{}
			}
		}
	case model.KindHost:
		if old, now := model.OldNew[*model.Host](c); old == nil || now == nil || old.Managed != now.Managed {
			d.plugged(snap, c.Key)
		}
	case model.KindNode:
		d.plugged(snap, c.Key)
	case model.KindSwitch:
		old, now := model.OldNew[*model.Switch](c)
		if old != nil && now != nil && old.Connected == now.Connected && old.Silent == now.Silent {
			return
		}
		for _, sw := range model.Versions[*model.Switch](c) {
			if n := snap.NodeByBridge(sw.DPID); n != nil && n.IntegrationDPID() == sw.DPID {
				d.plugged(snap, n.Hostname)
			}
		}
	}
}

// plugged marks the ports of the VMs on a host.
func (d *Decider) plugged(snap state.Snapshot, hostname string) {
	for i := range snap.InterfacesByHost(hostname) {
		d.behind(snap, i)
	}
	if n := snap.Node(hostname); n != nil {
		for key := range snap.PortStatusesByDevice(n.IntegrationDPID()) {
			d.ports[key] = struct{}{}
		}
	}
}

// behind marks the port of the VM behind an interface.
func (d *Decider) behind(snap state.Snapshot, i *model.Interface) {
	d.ports[i.AttachedMAC.String()] = struct{}{}
	if i.ID != "" {
		for p := range snap.PortsByInterface(i.ID) {
			d.ports[p.Key()] = struct{}{}
		}
	}
}

// places decides where the VMs of the marked ports are.
func (d *Decider) places(ds []store.Decision, snap state.Snapshot) []store.Decision {
	place := decide.Place
	if d.c.UnmanagedBridges {
		place = decide.PlaceUnmanaged
	}
	for key := range d.ports {
		ds = d.add(ds, snap, model.KindPortStatus, key, func() model.Object {
			if p := snap.PortByKey(key); p != nil {
				if st := place(snap, p); st != nil {
					return st
				}
			}
			return nil
		})
	}
	clear(d.ports)
	return ds
}

// Heard stores the new place of a VM that was heard on a port of a switch, if that is the
// VM's.
func (d *Decider) Heard(ctx context.Context, mac model.MAC, sw model.DPID, port uint32) error {
	changed, err := d.updatePorts(ctx, func(snap state.Snapshot) []*model.PortStatus {
		if next := decide.Moved(snap, mac, sw, port); next != nil {
			return []*model.PortStatus{next}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("store the port binding of VM %s: %w", mac, err)
	}
	if len(changed) > 0 {
		d.c.Logger.Info("a VM has migrated", "port", mac, "to", changed[0].DeviceID)
	}
	return nil
}

// Announced stores that the VM of a port has announced a virtual address, if it may hold it.
func (d *Decider) Announced(ctx context.Context, mac model.MAC, ip netip.Addr) error {
	return d.storeVirtual(ctx, mac, ip, func(snap state.Snapshot) []*model.PortStatus { return decide.Announced(snap, mac, ip) })
}

func (d *Decider) storeVirtual(ctx context.Context, mac model.MAC, ip netip.Addr, changes func(state.Snapshot) []*model.PortStatus) error {
	changed, err := d.updatePorts(ctx, changes)
	if err != nil {
		return fmt.Errorf("store virtual address %s of port %s: %w", ip, mac, err)
	}
	if len(changed) > 0 {
		d.c.Logger.Info("a port holds a virtual address", "port", mac, "address", ip)
	}
	return nil
}

// SentFrom stores that the VM of a port has sent from an allowed MAC. ip is the address that it has announced there, or invalid.
func (d *Decider) SentFrom(ctx context.Context, port, mac model.MAC, ip netip.Addr) error {
	changed, err := d.updatePorts(ctx, func(snap state.Snapshot) []*model.PortStatus { return decide.SentFrom(snap, snap.Port(port), mac) })
	if err != nil {
		return fmt.Errorf("store virtual MAC %s of port %s: %w", mac, port, err)
	}
	if len(changed) > 0 {
		d.c.Logger.Info("a port holds a virtual MAC", "port", port, "mac", mac)
	}
	if !ip.IsValid() {
		return nil
	}
	return d.storeVirtual(ctx, port, ip, func(snap state.Snapshot) []*model.PortStatus {
		return decide.AnnouncedBy(snap, snap.Port(port), mac, ip)
	})
}

// Declined stores that the VM of a port has declined its address by DHCP. An invalid address clears that.
func (d *Decider) Declined(ctx context.Context, mac model.MAC, ip netip.Addr) error {
	_, err := d.updatePorts(ctx, func(snap state.Snapshot) []*model.PortStatus {
		if next := decide.Declined(snap, mac, ip); next != nil {
			return []*model.PortStatus{next}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("store whether port %s declines its address: %w", mac, err)
	}
	return nil
}

// updatePorts stores the statuses that change returns in one transaction, and returns them.
func (d *Decider) updatePorts(ctx context.Context, change func(state.Snapshot) []*model.PortStatus) ([]*model.PortStatus, error) {
	for {
		snap := d.c.DB.Snapshot()
		changed := change(snap)
		if len(changed) == 0 {
			return nil, nil
		}
		ds := make([]store.Decision, len(changed))
		for i, next := range changed {
			ds[i] = store.Decision{Old: snap.Get(model.KindPortStatus, next.Key()), New: next}
		}
		rev, err := d.c.Store.Decide(ctx, d.c.Term, ds)
		if err == nil {
			return changed, d.c.DB.WaitRevision(ctx, rev)
		}
		if !errors.Is(err, store.ErrConflict) {
			return nil, err
		}
		// Somebody decided about one of the ports meanwhile: look again when the snapshot shows it.
		if err := d.c.DB.Wait(ctx, func(s state.Snapshot) bool {
			return slices.ContainsFunc(ds, func(x store.Decision) bool { return s.Get(model.KindPortStatus, x.New.Key()) != x.Old })
		}); err != nil {
			return nil, err
		}
	}
}
