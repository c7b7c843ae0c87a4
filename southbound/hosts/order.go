package hosts

import (
	"slices"
	"strings"
	"time"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

const (
	// hostsAtOnce is how many hosts without a change are read at a time.
	hostsAtOnce = 4
	// dialSpacing spreads their handshakes.
	dialSpacing = 5 * time.Millisecond
)

// order decides which hosts a new leader reads at once: dedicated gateways, new nodes, and those with a sign of a change.
// The others take turns. A change that gives no sign is therefore late, but not lost. The zero value delays nobody.
type order struct {
	waiting  map[string]*turn      // by node
	nodeOf   map[model.DPID]string // of the bridges for VMs
	segments []uint32              // of the networks with a dedicated bridge
	suspects map[string]struct{}   // the nodes that review has to look at
}

func newOrder(db state.Snapshot, headStart time.Duration) order {
	var nodes []*model.Node
	for n := range db.Nodes() {
		// If new nodes took turns, their ports would be bound and planned a few at a time, which costs much more.
		if st := db.NodeStatus(n.Hostname); !n.IsDedicatedGateway() && st.Operable() && st.InterfacesKnown && !st.Unconfirmed && st.InitRequest == n.InitRequest {
			nodes = append(nodes, n)
		}
	}
	if len(nodes) <= hostsAtOnce {
		return order{}
	}
	o := order{waiting: map[string]*turn{}, nodeOf: map[model.DPID]string{}, suspects: map[string]struct{}{}}
	for n := range db.Networks() {
		if segment, ok := n.Segment(); ok && n.Type.IsTunnel() && n.HasDedicatedBridge() {
			o.segments = append(o.segments, segment)
		}
	}
	slots := make(chan struct{}, hostsAtOnce)
	for i, n := range nodes {
		o.waiting[n.Hostname] = newTurn(time.Now().Add(headStart+time.Duration(i)*dialSpacing), slots)
		o.suspects[n.Hostname] = struct{}{}
		for _, d := range o.bridgesOf(n) {
			o.nodeOf[d] = n.Hostname
		}
	}
	return o
}

// bridgesOf returns the bridges that a node has for VMs, by name.
func (o *order) bridgesOf(n *model.Node) map[string]model.DPID {
	bridges := map[string]model.DPID{model.BridgeIntegration: n.IntegrationDPID()}
	for _, segment := range o.segments {
		bridges[model.TenantBridge(segment)] = model.TenantDPID(n.Hostname, segment)
	}
	return bridges
}

// turnOf returns nil if a node need not wait.
func (o *order) turnOf(node string) *turn { return o.waiting[node] }

// release ends the wait or the turn of a node.
func (o *order) release(node string) {
	if t := o.waiting[node]; t != nil {
		t.end()
		delete(o.waiting, node)
	}
}

// changed releases the nodes that a change waits for, or leaves them to review.
func (o *order) changed(db state.Snapshot, c model.Change) {
	if len(o.waiting) == 0 {
		return
	}
	switch c.Kind {
	case model.KindNode:
		o.release(c.Key)
	case model.KindRouterStatus: // its new gateway must report its uplinks and tunnels
		if old, now := model.OldNew[*model.RouterStatus](c); now != nil && (old == nil || old.Gateway != now.Gateway) {
			o.release(now.Gateway)
		}
	case model.KindSwitchPort: // all ports of a bridge are new when it connects
		for _, p := range model.Versions[*model.SwitchPort](c) {
			o.suspects[o.nodeOf[p.DPID]] = struct{}{}
		}
	case model.KindPort:
		for _, p := range model.Versions[*model.Port](c) {
			o.releaseHostsOf(db, p)
		}
	case model.KindInterface: // a port is bound to a new interface only after its former host has been read
		if i, ok := c.New.(*model.Interface); ok {
			o.releaseHostsOf(db, db.Port(i.AttachedMAC))
			for p := range db.PortsByInterface(i.ID) {
				o.releaseHostsOf(db, p)
			}
		}
	}
}

// releaseHostsOf releases the node that a port names, and the one that it is bound on. The port may be nil.
func (o *order) releaseHostsOf(db state.Snapshot, p *model.Port) {
	if p == nil {
		return
	}
	devices := []model.DeviceID{p.DeviceID}
	if st := db.PortStatus(p); st != nil && st.DeviceID != p.DeviceID {
		devices = append(devices, st.DeviceID)
	}
	for _, device := range devices {
		if d, ok := device.DPID(); ok {
			o.release(o.nodeOf[d])
		}
	}
}

// review releases the suspects on which a VM may be starting, stopping or moving.
func (o *order) review(db state.Snapshot) {
	for name := range o.suspects {
		if n := db.Node(name); n != nil && o.waiting[name] != nil && o.hasChange(db, n) {
			o.release(name)
		}
	}
	clear(o.suspects)
}

// hasChange compares the ports that a node's bridges report by OpenFlow with what the former leader has stored.
func (o *order) hasChange(db state.Snapshot, n *model.Node) bool {
	stored, settled := storedInterfaces(db, n)
	if !settled {
		return true
	}
	bridges := o.bridgesOf(n)
	patches := append(n.PhysicalPorts(), flow.PortIntToTun)
	for bridge, d := range bridges {
		for p := range db.SwitchPorts(d) {
			_, known := stored[p.Name]
			if !known && p.Name != bridge && !slices.Contains(patches, p.Name) && !strings.HasPrefix(p.Name, model.TenantPatchPrefix) {
				return true
			}
			delete(stored, p.Name)
		}
	}
	for _, bridge := range stored {
		if sw := db.Switch(bridges[bridge]); sw != nil && sw.Connected {
			return true
		}
	}
	return false
}

// storedInterfaces returns the bridge of each interface for VMs that a node is known to have.
// settled is false if a VM migrates, or waits for its port.
func storedInterfaces(db state.Snapshot, n *model.Node) (bridgeOf map[string]string, settled bool) {
	status := db.NodeStatus(n.Hostname)
	if status == nil {
		return nil, false
	}
	bridgeOf = map[string]string{}
	for _, u := range status.Unbound {
		if u.HasMAC || u.HasID {
			return nil, false
		}
		bridgeOf[u.Name] = u.Bridge
	}
	for key := range db.PortStatusesByDevice(n.IntegrationDPID()) {
		st, ok := db.Get(model.KindPortStatus, key).(*model.PortStatus)
		if !ok || len(st.Targets) > 0 {
			return nil, false
		}
		bridgeOf[st.Interface] = st.Bridge
		bridgeOf[st.ClusterIngress] = st.Bridge
	}
	delete(bridgeOf, "")
	return bridgeOf, true
}
