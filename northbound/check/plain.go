package check

import (
	"context"
	"fmt"
	"time"

	"kvnet/model"
	"kvnet/northbound/internal/mactable"
	"kvnet/southbound/openflow/wire"
)

// floodSample is how long the drops of flood meters are watched. Their counters never reset, and a past storm is no fault.
const floodSample = time.Second

// plainNetwork reports full MAC tables, and ports that flood more than they may. foreignRules reports a switch that cannot be read.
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
	if vms := c.floodingVMs(ctx, tables); len(vms) > 0 {
		c.addFor(warning, "plain", ref, fmt.Sprintf("frames from %s are dropped, because a port may flood %d a second; that suggests a loop", some(vms), model.MaxFloodRate),
			"look for a guest that bridges two interfaces of the network, and remove one from its bridge, or turn on spanning tree there")
	}
}

// floodingVMs returns the VMs whose flood meters drop frames now.
func (c *checker) floodingVMs(ctx context.Context, tables []mactable.Table) (vms []string) {
	before := c.floodDrops(ctx, tables)
	if len(before) == 0 {
		return nil
	}
	select {
	case <-ctx.Done():
		return nil
	case <-time.After(floodSample):
	}
	for p, drops := range c.floodDrops(ctx, tables) {
		if drops > before[p] {
			vms = append(vms, vmName(p))
		}
	}
	return sortedSet(vms)
}

// floodDrops returns the counters of the ports whose flood meter has ever dropped a frame.
func (c *checker) floodDrops(ctx context.Context, tables []mactable.Table) map[*model.Port]uint64 {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	drops := map[*model.Port]uint64{}
	for _, t := range tables {
		s := c.Session(t.DPID)
		if s == nil || t.Err != nil {
			continue
		}
		meters, _ := s.MeterDrops(ctx, wire.AllMeters) // A switch without meters has its own finding.
		for _, m := range meters {
			if p := t.Ports[m.ID]; p != nil && m.Packets > 0 {
				drops[p] += m.Packets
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
