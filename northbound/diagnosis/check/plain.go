package check

import (
	"context"
	"fmt"
	"slices"
	"time"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/northbound/diagnosis/mactable"
	"kvnet/southbound/openflow/wire"
)

// floodSample is how long the drops of flood meters are watched. Their counters never reset, and a past storm is no fault.
const floodSample = time.Second

// plainNetwork reports full MAC tables, misplaced MACs, and ports that flood more than they may. foreignRules reports a switch that cannot be read.
func (c *checker) plainNetwork(ctx context.Context, n *model.Network) {
	tables := mactable.Read(ctx, c.DB.View, c.Session, n.ID)
	var full []string
	for _, t := range tables {
		if len(t.Entries) >= model.MaxLearnedMACs {
			full = append(full, t.Worker)
		}
	}
	ref := model.RefOf(n)
	if len(full) > 0 {
		c.addFor(warning, "plain", ref, fmt.Sprintf("its table of %d MACs is full on %s, so frames for further ones are flooded", model.MaxLearnedMACs, some(full)),
			"find the VM with the most MACs: "+command("describe", ref))
	}
	const endLoop = "look for a guest that bridges two interfaces of the network, and remove one from its bridge, or turn on spanning tree there"
	// A loop between busy or slow switches stays below the flood limits, and still cuts VMs off.
	if owners, senders := c.misplacedMACs(n, tables); len(owners) > 0 {
		c.addFor(warning, "plain", ref, fmt.Sprintf("frames with the MAC of another VM have come from %s, which now gets that VM's frames; that suggests a loop or a copied MAC",
			some(senders)), endLoop).affects(owners...)
	}
	control, other := c.floodingVMs(ctx, tables)
	if len(control) > 0 {
		c.addFor(warning, "plain", ref, fmt.Sprintf("control frames such as ARP from %s are dropped, because a port may flood %d a second; that suggests a loop",
			some(control), model.MaxFloodRate), endLoop)
	}
	if len(other) > 0 {
		c.addFor(warning, "plain", ref, fmt.Sprintf("frames from %s are dropped, because a port may flood %d a second; that suggests a multicast stream, a receiver that never sends, or a loop",
			some(other), model.MaxFloodRate), "see what they are with kvnet capture. Slow a stream down, or move it to an ordinary network. If frames repeat, "+endLoop)
	}
}

// misplacedMACs returns the VMs whose own MAC a switch has learned at another VM, and those other VMs. A VM may use one MAC
// on all its ports, as a bond does.
func (c *checker) misplacedMACs(n *model.Network, tables []mactable.Table) (owners, senders []string) {
	for _, t := range tables {
		for _, e := range t.Entries {
			owner := c.DB.Port(e.MAC)
			sender := t.Ports[e.Location]
			if owner != nil && sender != nil && owner.NetworkID == n.ID && vmName(owner) != vmName(sender) {
				owners = append(owners, vmName(owner))
				senders = append(senders, vmName(sender))
			}
		}
	}
	return sortedSet(owners), sortedSet(senders)
}

// floodMeter is one of a port's two meters for flooded frames.
type floodMeter struct {
	port      *model.Port
	isControl bool
}

// floodingVMs returns the VMs whose control frames are dropped now, and those that lose only other flooded frames.
func (c *checker) floodingVMs(ctx context.Context, tables []mactable.Table) (control, other []string) {
	before := c.floodDrops(ctx, tables)
	if len(before) == 0 {
		return nil, nil
	}
	select {
	case <-ctx.Done():
		return nil, nil
	case <-time.After(floodSample):
	}
	for m, drops := range c.floodDrops(ctx, tables) {
		if drops <= before[m] {
			continue
		}
		if m.isControl {
			control = append(control, vmName(m.port))
		} else {
			other = append(other, vmName(m.port))
		}
	}
	other = slices.DeleteFunc(other, func(vm string) bool { return slices.Contains(control, vm) })
	return sortedSet(control), sortedSet(other)
}

// floodDrops returns the counters of the flood meters that have ever dropped a frame.
func (c *checker) floodDrops(ctx context.Context, tables []mactable.Table) map[floodMeter]uint64 {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	db := c.DB.View.CacheFacts()
	drops := map[floodMeter]uint64{}
	for _, t := range tables {
		s := c.Session(t.DPID)
		if s == nil || t.Err != nil {
			continue
		}
		byID := map[uint32]floodMeter{}
		for location, p := range t.Ports {
			byID[location] = floodMeter{port: p}
			byID[handlers.ControlMeterOf(db, p, t.Worker)] = floodMeter{port: p, isControl: true}
		}
		counters, _ := s.MeterDrops(ctx, wire.AllMeters) // A switch without meters has its own finding.
		for _, counter := range counters {
			if m, ok := byID[counter.ID]; ok && counter.Packets > 0 {
				drops[m] += counter.Packets
			}
		}
	}
	return drops
}

// nameForMTU names a network in a finding about its MTU.
func nameForMTU(n *model.Network) string {
	if n.Plain {
		return fmt.Sprintf("%s (plain, so a VLAN tag adds %d bytes)", n.ID, model.VLANTagLength)
	}
	return n.ID
}
