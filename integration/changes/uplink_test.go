package changes

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/model"
	"kvnet/northbound/api"
)

// This file moves uplinks to other NICs. The former NIC keeps its cable, so the physical switch keeps its MACs there.

// uplink is a node's connection to a physical network.
type uplink struct{ node, physical, segment string }

// spareSuffix tells the cable of a spare NIC from the node's first.
const spareSuffix = "-e"

// spareNIC is the other NIC of an uplink. The uplink alternates between the two.
type spareNIC struct {
	name  string
	inUse bool
}

// moveExternalUplink prefers the gateway of a VM's floating IP. A router's own MAC also shows in its MLD reports.
func (s *site) moveExternalUplink(t *tenant) string {
	for _, f := range s.floating {
		if f.vm != nil {
			t = f.vm.network.tenant
		}
	}
	fromInternet := func(p *path) bool { return p.from == nil }
	return s.moveUplink(uplink{s.gatewayOf(t), "external", lab.SegmentExternal}, fromInternet)
}

func (s *site) moveGatewayUplink(*tenant) string {
	n := s.vlanNetwork()
	fromVLAN := func(p *path) bool { return p.from != nil && p.from.network == n }
	return s.moveUplink(uplink{s.gatewayOf(n.tenant), "flt", lab.SegmentProvider}, fromVLAN)
}

func (s *site) moveWorkerUplink(*tenant) string {
	v := s.vlanNetwork().tenant.client
	toVM := func(p *path) bool { return slices.Contains(p.want.receivers, v) }
	return s.moveUplink(uplink{v.worker, "flt", lab.SegmentProvider}, toVM)
}

func (s *site) vlanNetwork() *network { return s.tenants[1].front }

// writeNodes writes some nodes in one request, with the NICs that their uplinks use now.
func (s *site) writeNodes(names ...string) (body lab.NodeBody) {
	for _, node := range s.NodeBody().Nodes {
		if !slices.Contains(names, node.Hostname) {
			continue
		}
		for i := range node.PhysIntfs {
			p := &node.PhysIntfs[i]
			for u, nic := range s.spareNICs {
				if u.node == node.Hostname && u.physical == p.Network && nic.inUse {
					p.Intf = nic.name
				}
			}
		}
		body.Nodes = append(body.Nodes, node)
	}
	s.must(s.Server.Write(s.ctx, http.MethodPut, server.NodePath, body))
	return body
}

// moveUplink silences all flows until awaitInboundFlows, because each frame that left by the new NIC would tell the
// physical switch what kvnet must tell it. inbound selects the paths whose requests enter the node by the uplink.
func (s *site) moveUplink(u uplink, inbound func(*path) bool) string {
	s.inbound = inbound
	s.silent.Store(true)
	s.setUpstreamProbeDelay(3600)

	spare := s.spareNIC(u)
	spare.inUse = !spare.inUse
	var intf string
	for _, p := range s.writeNodes(u.node).Nodes[0].PhysIntfs {
		if p.Network == u.physical {
			intf = p.Intf
		}
	}
	s.Eventually(u.node+" uses "+intf, func() error {
		ports, err := s.Node(u.node).Shell(s.ctx, "ovs-ofctl -O OpenFlow13 dump-ports-desc "+model.PhysicalBridge(u.physical))
		if err == nil && !strings.Contains(ports, "("+intf+")") {
			return errors.New(ports)
		}
		return err
	})
	return fmt.Sprintf("the uplink of %s to %s moves to %s", u.node, u.physical, intf)
}

// spareNIC plugs the NIC in at its first use.
func (s *site) spareNIC(u uplink) *spareNIC {
	if s.spareNICs[u] == nil {
		name := "e-" + u.segment
		fabric, end := s.SegmentPort(u.node+spareSuffix, u.segment)
		s.must(lab.Veth(s.ctx, s.Node(u.node).NS, name, fabric, end))
		s.must(fabric.IP(s.ctx, "link", "set", end, "master", u.segment))
		s.spareNICs[u] = &spareNIC{name: name}
	}
	return s.spareNICs[u]
}

// setUpstreamProbeDelay says for how many seconds the upstream router uses a stale neighbour before it asks again.
func (s *site) setUpstreamProbeDelay(seconds int) {
	const setting = "%s/neigh/eth0/delay_first_probe_time=%d"
	s.must(s.outside.sysctl(fmt.Sprintf(setting, "ipv4", seconds), fmt.Sprintf(setting, "ipv6", seconds)))
}

// awaitInboundFlows checks the old flows to those who wait behind a moved uplink, and ends the silence.
func (s *site) awaitInboundFlows() error {
	if s.inbound == nil {
		return nil
	}
	// A flow that must not arrive would need markers, which break the silence.
	paths := slices.DeleteFunc(slices.Clone(s.paths), func(p *path) bool { return p.want.unknown || !p.want.arrives() || !s.inbound(p) })
	err := s.awaitFlows(nil, paths)
	if *verbose {
		s.t.Logf("%d paths enter by the uplink that has moved", len(paths))
	}
	const linuxDefault = 5
	s.setUpstreamProbeDelay(linuxDefault)
	s.forgetNeighbours(nil) // its entries would keep their long timers
	s.inbound = nil
	s.silent.Store(false)
	return err
}

// narrowUplink gives a worker's port on the physical switch too small an MTU, until kvnet check has named the worker.
func (s *site) narrowUplink(*tenant) string {
	n := s.vlanNetwork()
	if !n.attached {
		return n.ID + " has too few nodes for kvnet check to tell which is at fault"
	}
	worker := n.tenant.client.worker
	cable := worker
	if spare := s.spareNICs[uplink{worker, "flt", lab.SegmentProvider}]; spare != nil && spare.inUse {
		cable += spareSuffix
	}
	fabric, port := s.SegmentPort(cable, lab.SegmentProvider)
	s.must(fabric.IP(s.ctx, "link", "set", port, "mtu", "1300"))
	s.Eventually("kvnet check names the MTU of "+worker, func() error {
		_, response, err := s.Do(s.ctx, http.MethodPost, "/kvnet/v1/check", nil)
		s.must(err)
		var report api.Checkup
		s.must(json.Unmarshal(response, &report))
		found := slices.DeleteFunc(report.Findings, func(f api.Finding) bool { return f.Check != "mtu" })
		if len(found) != 1 || found[0].Subject != "node "+worker || !strings.Contains(found[0].Found, fmt.Sprint("packets of ", n.MTU, " bytes are lost")) {
			return fmt.Errorf("it finds %+v", found)
		}
		return nil
	})
	s.must(fabric.IP(s.ctx, "link", "set", port, "mtu", "1500"))
	return fmt.Sprintf("the port of %s on the physical switch is too narrow for a while", worker)
}
