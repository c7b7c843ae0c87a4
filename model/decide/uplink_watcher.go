package decide

import (
	"cmp"

	"kvnet/internal/uplinks"
	"kvnet/model"
	"kvnet/model/state"
)

// UplinkChange names a patch port that leads to an uplink which has begun to work anew: by another interface, or after
// it had no carrier. Physical switches may then have the MACs and multicast groups behind it on the wrong port.
type UplinkChange struct {
	Switch model.DPID
	Port   string
}

// UplinkWatcher finds such changes in what the hosts' databases report. The first report of a host is no change, so a takeover has none.
type UplinkWatcher struct {
	links map[string]map[string]uplinkState // by hostname and physical network
}

// uplinkState is how a physical bridge is attached to its uplink.
type uplinkState struct {
	port      string // empty: it has none that is up
	noCarrier bool   // of the NICs, which are not the port if the uplink is a bridge of the host
}

// NewUplinkWatcher returns a watcher that starts from a state.
func NewUplinkWatcher(db state.Snapshot) *UplinkWatcher {
	w := &UplinkWatcher{links: map[string]map[string]uplinkState{}}
	for n := range db.Nodes() {
		w.observe(db, n.Hostname)
	}
	return w
}

// Update takes in the changes that have led to a state.
func (w *UplinkWatcher) Update(db state.Snapshot, changes []model.Change) (out []UplinkChange) {
	hosts := map[string]bool{}
	for _, c := range changes {
		switch o := cmp.Or(c.New, c.Old).(type) {
		case *model.Node:
			hosts[o.Hostname] = true
		case *model.Host:
			hosts[o.Hostname] = true
		case *model.Interface:
			hosts[o.Hostname] = true
		}
	}
	for hostname := range hosts {
		out = append(out, w.observe(db, hostname)...)
	}
	return out
}

func (w *UplinkWatcher) observe(db state.Snapshot, hostname string) (out []UplinkChange) {
	n := db.Node(hostname)
	if n == nil {
		delete(w.links, hostname)
		return nil
	}
	host := db.Host(hostname)
	if host == nil || !host.Managed {
		return nil
	}
	former, known := w.links[hostname]
	links := map[string]uplinkState{}
	for _, p := range n.PhysIntfs {
		if _, duplicate := links[p.Network]; duplicate {
			continue
		}
		l := uplinkState{port: attachedPort(db, hostname, p), noCarrier: former[p.Network].noCarrier}
		if host.Settled { // a new leader's first reports lack the carriers of the host's bridges
			i := db.Interface(hostname, p.Intf)
			l.noCarrier = i == nil || !i.Up
		}
		links[p.Network] = l
		if !known || l == former[p.Network] || l.port == "" || l.noCarrier {
			continue
		}
		out = append(out, UplinkChange{n.IntegrationDPID(), model.PatchPort(p.Network)})
		if n.IsCombined() {
			out = append(out, UplinkChange{n.GatewayDPID(), n.GatewayPatchPort(p.Network)})
		}
	}
	w.links[hostname] = links
	return out
}

// attachedPort returns the port that joins a physical bridge to its uplink, if Open vSwitch reports its link as up.
func attachedPort(db state.Snapshot, hostname string, p model.PhysicalIntf) string {
	patch := db.Interface(hostname, model.PatchPortPeer(p.Network))
	if patch == nil {
		return ""
	}
	candidates := []string{
		uplinks.Veth(p.Intf).Inner,
		uplinks.Patch(p.Intf).Inner,
		uplinks.Patch(model.PhysicalBridge(p.Network)).Inner, // the host keeps br-NAME
		p.Intf, // last, because a Linux bridge is listed as a port too
	}
	for _, name := range candidates {
		if i := db.Interface(hostname, name); i != nil && i.Bridge == patch.Bridge && i.Up {
			return name
		}
	}
	return ""
}
