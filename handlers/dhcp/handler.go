package dhcp

import (
	"fmt"

	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/offload"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// Name is the name of the handler.
const Name = "dhcp"

// New makes the handler. It has an owner for each port that kvnet serves.
func New() desired.Handler {
	return desired.Handler{Name: Name, Each: []desired.Each{rule.For(requests)}}
}

// requests sends a port's DHCP requests to the controller, and nowhere else: no other server can answer them.
func requests(db state.View, p *model.Port, out *rule.Output) {
	if a := advertisements.Of(db, p.NetworkID); len(a.messages) > 0 { // also after the network has lost its IPv6
		requests6(db, out.Owner(db.In(model.IPv6), Name, "port", p.Key()), p, a)
	}
	if handlers.ForwardsDHCP(db, p) {
		return
	}
	set := out.Owner(db, Name, "port", p.Key())
	attachments, _ := handlers.Attachments(db, p)
	for _, a := range attachments {
		via := pathOf(db, a, p)
		request := set.On(a.DPID).Matching(handlers.DHCPRequest).About(p.MAC)
		via.divert(request.In(flow.TableServices, flow.PrioritySpecific))
		via.send(request.FromMAC(p.MAC), p.MAC)
	}
}

// requests6 sends router solicitations and DHCPv6 to the controller. Its rules carry the port's advertisements, so a
// guest gets them when it is attached and whenever they change.
func requests6(db state.View, set *rule.Set, p *model.Port, network advertising) {
	forward := act.Resubmit(flow.TableEgress)
	solicitsLAN := network.served && handlers.HasExternalRouter(db.In(model.IPv6), p.NetworkID)
	attachments, _ := handlers.Attachments(db, p)
	for _, a := range attachments {
		via := path6Of(db, a, p)
		sent := set.On(a.DPID).In(flow.TableServices, flow.PrioritySpecific).About(p.MAC)
		for i, m := range network.messages {
			carrier := sent.Announce(announcement(a, p.MAC, m))
			switch {
			case i > 0 || !network.served: // no port sends this, so the rule only carries
				carrier.ICMPType(flow.RouterAdvertisement).FromIP(m.source).Drop()
			case solicitsLAN: // its router gets it too, from an address that is surely the port's
				via.divert(carrier.ICMPType(flow.RouterSolicitation).After(flow.Clone{act.SetIPSrc(p.LinkLocalAddress()), forward}))
			default:
				via.divert(carrier.ICMPType(flow.RouterSolicitation))
			}
		}
		request := sent.Matching(handlers.DHCPv6Request).About(p.MAC)
		switch {
		case network.served:
			via.divert(request)
		case network.endsLeases: // another server may have taken over, so the controller gets a copy
			via.divert(request.After(flow.Clone{forward}))
		default:
			continue
		}
		via.send(sent.IP(), p.MAC) // package virtualip claims the leader's rule too
		if solicitsLAN && via.toAgent != nil {
			// Only the leader repeats solicitations on the LAN, so it gets them too. This overrides the agent's rule for all of IPv6.
			solicitation := sent.In(flow.TableMetered, flow.PrioritySpecific+1).FromMAC(p.MAC).ICMPType(flow.RouterSolicitation)
			offload.WhileLeased(solicitation).Do(act.PortMeter(p.MAC), act.ToLeader, via.toAgent)
		}
	}
}

// announcement sends an advertisement to a port, or is nil for a migration target.
func announcement(a handlers.Attachment, mac model.MAC, m advertisement) *flow.Announcement {
	if a.Target {
		return nil
	}
	return &flow.Announcement{
		Scope: fmt.Sprintf("router advertisement from %s to %s on %s", m.source, mac, a.DPID),
		Frame: string(m.frame(mac, 0)), Actions: toPort(a, mac),
	}
}

// path is how a port's requests get from one bridge to the leader, or to the agent while that holds its lease.
type path struct {
	// toAgent sends a request with the port's record. It is nil if only the leader may respond.
	toAgent flow.Action
}

func pathOf(db state.View, a handlers.Attachment, p *model.Port) path {
	// The leader must see whether a VM that has declined its address accepts it later.
	if times, ok := timesForAgent(db, a); ok && !db.PortStatus(p).Declines(p) {
		if l, ok := leaseOf(db, p.MAC); ok {
			return path{offload.Send(offload.GuestsID, l.record(times))}
		}
	}
	return path{}
}

func path6Of(db state.View, a handlers.Attachment, p *model.Port) path {
	if times, ok := timesForAgent(db, a); ok {
		if record, ok := record6Of(db, p, times); ok {
			return path{offload.Send(offload.GuestsID, record)}
		}
	}
	return path{}
}

// divert finishes a rule that sends requests on to flow.TableMetered.
func (p path) divert(requests rule.Draft) {
	if p.toAgent != nil {
		requests = requests.After(offload.LookUp)
	}
	requests.Goto(flow.TableMetered)
}

// send writes the rules of that table, which pass them through the port's meter.
func (p path) send(requests rule.Draft, port model.MAC) {
	meter := act.PortMeter(port)
	metered := requests.In(flow.TableMetered, flow.PrioritySpecific)
	metered.Do(meter, act.ToLeader)
	if p.toAgent != nil {
		offload.WhileLeased(metered).Do(meter, p.toAgent)
	}
}

// timesForAgent returns the lease times, if the agent may respond on a bridge. It cannot tell who has sent the frames of an unbound port.
func timesForAgent(db state.View, a handlers.Attachment) (times LeaseTimes, ok bool) {
	if a.Interface != "" {
		times = storedTimes.Of(db, struct{}{})
	}
	return times, times != LeaseTimes{}
}

var storedTimes = state.NewFact(func(db state.View, _ struct{}) LeaseTimes {
	if p := db.Policy(); p != nil {
		return LeaseTimes(p.LeaseTimes)
	}
	return LeaseTimes{}
})
