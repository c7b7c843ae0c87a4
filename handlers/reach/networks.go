package reach

import (
	"context"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"kvnet/handlers"
	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

const (
	// networkInterval is the time between the rounds of a trial of a network.
	networkInterval = 300 * time.Millisecond
	// networkPace is the least time between the starts of two trials. It bounds the cost of many networks.
	networkPace = 50 * time.Millisecond
	// trialsAtOnce bounds the trials that wait for lost probes.
	trialsAtOnce = 32
	// maxSenders is how many workers send probes on a network.
	maxSenders = 3
)

// watchNetworks runs a trial of each FLAT and VLAN network of a router, again and again.
func (p *Prober) watchNetworks(ctx context.Context) {
	reports := map[string]*report{}
	defer func() {
		for _, r := range reports {
			p.publish(r, result{})
		}
	}()
	for wait := period; pause.For(ctx, wait); {
		networks := routedNetworks(p.db.Snapshot())
		if wait = period; len(networks) == 0 {
			wait = pause.Aligned(period)
		}
		maps.DeleteFunc(reports, func(id string, r *report) bool {
			if networks[id] == nil {
				p.publish(r, result{})
			}
			return networks[id] == nil
		})
		var trials errgroup.Group
		trials.SetLimit(trialsAtOnce)
		for _, id := range slices.Sorted(maps.Keys(networks)) {
			if reports[id] == nil {
				reports[id] = &report{network: id}
			}
			r := reports[id]
			trials.Go(func() error {
				if res := p.run(ctx, networkTrial(p.db.Snapshot(), networks[id])); ctx.Err() == nil {
					p.publish(r, res)
				}
				return nil
			})
			if !pause.For(ctx, networkPace) {
				break
			}
		}
		_ = trials.Wait() // none fails
	}
}

// routedNetworks returns the FLAT and VLAN networks behind routers, if there are several gateways.
func routedNetworks(db state.Snapshot) map[string]*model.Network {
	if !severalGateways.Of(db.View, struct{}{}) {
		return nil
	}
	out := map[string]*model.Network{}
	for r := range db.Routers() {
		for _, id := range r.Internal {
			if n := db.Network(id); n != nil && !n.Type.IsTunnel() {
				out[id] = n
			}
		}
	}
	return out
}

// networkTrial has the first workers with a working uplink for a network send a probe, which all gateways get.
func networkTrial(db state.Snapshot, n *model.Network) trial {
	gateways := map[model.DPID]string{}
	t := trial{subjects: map[string]subject{}, interval: networkInterval}
	for g := range db.Gateways() {
		d := g.GatewayDPID()
		if controls(db, d) && len(uplinks(db, g, n, d, g.GatewayPatchPort)) > 0 && !decide.LacksCarrier(db, g, n, false) {
			gateways[d], t.subjects[g.Hostname] = g.Hostname, subject{node: g, loopback: d}
		}
	}
	if len(gateways) == 0 { // one suffices: its probes of an unresponsive gateway count only if its path works
		return trial{}
	}
	for w := range db.Workers() {
		actions := uplinks(db, w, n, w.IntegrationDPID(), model.PatchPort)
		dead := slices.ContainsFunc(w.PhysIntfs, func(p model.PhysicalIntf) bool {
			i := db.Interface(w.Hostname, p.Intf)
			return i != nil && !i.Up && slices.Contains(handlers.UplinksOf(db.View, w.Hostname, n.ID).Names, p.Network)
		})
		if len(actions) == 0 || dead || !controls(db, w.IntegrationDPID()) {
			continue
		}
		others := gateways
		if w.IsCombined() { // its own br-gw gets the probe without the wire
			others = maps.Clone(gateways)
			delete(others, w.GatewayDPID())
		}
		t.probes = append(t.probes, probe{from: w.IntegrationDPID(), actions: actions, source: sourceMAC(w), vlan: n.VLAN(), proves: others, sender: w.Hostname})
		if len(t.probes) == maxSenders {
			break
		}
	}
	if len(t.probes) == 0 {
		return trial{}
	}
	return t
}

// uplinks returns the actions that send a frame from a bridge of a node into a network. patchPort names
// that bridge's ports.
func uplinks(db state.Snapshot, node *model.Node, n *model.Network, bridge model.DPID, patchPort func(string) string) (out []flow.Action) {
	for _, name := range handlers.UplinksOf(db.View, node.Hostname, n.ID).Names {
		if port := db.SwitchPort(bridge, patchPort(name)); port != nil {
			out = append(out, flow.Output{Port: flow.NumberedPort(port.Number)})
		}
	}
	return out
}
