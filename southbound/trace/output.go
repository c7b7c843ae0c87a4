package trace

import (
	"cmp"
	"slices"

	"kvnet/southbound/flow"
)

func (t *Tracer) output(c *cursor, to flow.Port) {
	switch to {
	case flow.Controller:
		t.end(c, Controller, Port{})
	case flow.InPort:
		t.leave(c, c.in, c.VLAN)
	case flow.Normal:
		t.normal(c)
	case flow.Flood:
		for _, p := range c.towards() {
			t.leave(c, p, c.VLAN)
		}
	default:
		if p, ok := c.bridge.Port(to); !ok {
			t.end(c, NoPort, p)
		} else if p != c.in {
			t.leave(c, p, c.VLAN)
		}
	}
}

// normal forwards a packet as an ordinary switch does.
func (t *Tracer) normal(c *cursor) {
	if c.in.Tag != 0 && c.VLAN != 0 {
		t.end(c, OtherVLAN, c.in)
		return
	}
	vlan := cmp.Or(c.in.Tag, c.VLAN)
	for _, p := range c.towards() {
		switch p.Tag {
		case 0:
			t.leave(c, p, vlan)
		case vlan:
			t.leave(c, p, 0)
		default:
			t.fork(c, func(c *cursor) {
				c.VLAN = vlan
				t.end(c, OtherVLAN, p)
			})
		}
	}
}

// towards returns the ports behind which the packet's receiver may be. It leaves out those of
// other machines, which ignore a flooded packet.
func (c *cursor) towards() (ports []Port) {
	for _, p := range c.bridge.Ports {
		switch {
		case p == c.in:
		case p.MAC.IsZero():
			ports = append(ports, p)
		case p.MAC == c.EthDst:
			return []Port{p}
		}
	}
	return ports
}

// leave sends a copy of the packet out of a port, with a VLAN tag unless that is 0.
func (t *Tracer) leave(c *cursor, out Port, vlan uint16) {
	p := c.Packet
	p.VLAN, c.reported = vlan, len(c.steps)
	hop := t.network.Follow(c.bridge, out, p)
	steps := append(slices.Clip(c.steps), Step{Bridge: c.bridge, In: c.in, Packet: p, Hop: &hop})
	switch {
	case hop.Bridge != nil:
		t.enter(steps, hop.Bridge, hop.In, hop.Packet)
	case hop.Lost:
		t.paths = append(t.paths, Path{steps, Lost, out, p})
	default:
		t.paths = append(t.paths, Path{steps, Arrived, out, p})
	}
}
