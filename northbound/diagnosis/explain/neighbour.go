package explain

import (
	"slices"
	"strings"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/trace"
)

// withNeighbours corrects a path by what neighbour discovery does, which rules do not show.
func (f *fabric) withNeighbours(p trace.Path) trace.Path {
	last := p.Last()
	hasRouters := f.routes(last.Bridge) || last.Bridge.Name == model.BridgeTunnel
	if p.End == trace.Controller && last.Rule != nil && hasRouters && strings.HasPrefix(string(last.Rule.Owner), "virtualip/") {
		// The server gets a copy, to look for the holder of the address.
		p.Steps, p.End = p.Steps[:len(p.Steps)-1], trace.Dropped
		return p
	}
	var silent *trace.Hop
	for i, s := range p.Steps {
		if s.Hop == nil && silent == nil {
			silent = f.silentNextHop(s)
		} else if s.Hop != nil && silent != nil && !s.Hop.Lost {
			s.Hop = silent
			return trace.Path{Steps: append(slices.Clip(p.Steps[:i]), s), End: trace.Lost, Port: p.Port, Packet: s.Packet}
		}
	}
	return p
}

// silentNextHop returns the end of a packet for which a step chooses an IPv6 upstream router that does not respond, or nil.
func (f *fabric) silentNextHop(s trace.Step) *trace.Hop {
	if s.Table != flow.TableGwNextHop || s.Rule == nil || s.Rule.Priority != flow.PriorityFallback || !s.Packet.Dst.Is6() {
		return nil
	}
	r := f.DB.RouterByMAC(handlers.Subject(s.Rule.Match.Metadata.Value).MAC())
	if r == nil {
		return nil
	}
	site := handlers.SiteOf(f.DB.In(model.IPv6), r.Name)
	if h := f.DB.NextHop(site.External, site.PeerIP); h == nil || !slices.Contains(h.Unreachable, s.Bridge.Node) {
		return nil
	}
	f.note("Until the IPv6 upstream router has responded once, packets go to that of IPv4. They arrive if that routes IPv6 too.")
	return new(lost("upstream router %s of router %s does not respond to neighbour solicitations from %s", site.PeerIP, r.Name, s.Bridge.Node))
}
