package golden

import (
	"fmt"
	"slices"

	"kvnet/integration/ovs"
	"kvnet/model"
)

// routes are the ways between the networks of routers. ONOS has a rule for each VM and each
// other network of its router. kvnet has one for each two networks, and uses Snat-P and
// Snat-T of the VM. Without SNAT these are Net-R2 and Net-R3, one priority below (row R-8 of
// docs/deviations.md).
func (w *wanted) routes(want State) error {
	for _, router := range w.routers {
		gw := w.gatewayOf(want, router)
		var networks []string
		for _, id := range internal(router) {
			if w.networks[id] != nil {
				networks = append(networks, id)
			}
		}
		if gw == nil || len(networks) < 2 && !w.balanced(networks) {
			continue
		}
		integration, tunnel := text(gw, "integrationBridge"), text(gw, "tunnelBridge")
		mac := text(router, "mac")
		for _, to := range networks {
			for _, from := range networks {
				tag, pop := untagged, ""
				if t := w.tag(from); t != 0 {
					tag, pop = fmt.Sprintf("dl_vlan=%d", t), "pop_vlan,"
				}
				back := fromNowhere
				if w.tunnelled(to) {
					back = ""
				}
				if from == to {
					continue
				}
				if err := add(want, integration, "table=31, priority=41000,ip,%s,dl_dst=%s,nw_src=%s,nw_dst=%s actions=%sset_field:%s->eth_src,%sgoto_table:32",
					tag, mac, text(w.networks[from], "cidr"), text(w.networks[to], "cidr"), pop, mac, back); err != nil {
					return err
				}
			}
			for _, port := range w.ports {
				place := w.nodeOf(text(port, "deviceId"))
				if text(port, "networkId") != to || w.tunnelled(to) && place == nil {
					continue
				}
				vm, ip, out := text(port, "macAddress"), text(port, "ipAddress"), push(w.tag(to))+"goto_table:80"
				if hasSnatP(want, integration, mac, ip) {
					continue
				}
				if w.tunnelled(to) {
					out = fmt.Sprintf("%soutput:%d", fromNowhere, intToTun)
					if err := add(want, tunnel, "priority=29999,ip,dl_dst=%s,nw_dst=%s actions=set_field:0x%x->tun_id,set_field:%s->tun_dst,output:%d",
						vm, ip, w.segment(to), text(place, "dataIp"), w.tunnelPort(to)); err != nil {
						return err
					}
				}
				if err := add(want, integration, "table=32, priority=40499,ip,dl_src=%s,nw_dst=%s actions=set_field:%s->eth_dst,%s", mac, ip, vm, out); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// balanced reports whether one of some networks has a balancer, whose answers come from the router.
func (w *wanted) balanced(networks []string) bool {
	for _, lb := range w.lbs {
		if slices.Contains(networks, text(lb, "networkId")) {
			return true
		}
	}
	return false
}

// hasSnatP reports whether SNAT leads packets of a router to a VM.
func hasSnatP(want State, device, router, ip string) bool {
	id, _ := model.ParseDPID(device)
	return slices.ContainsFunc(want[id], func(r ovs.Flow) bool {
		return r.Table == 32 && r.Priority == 40500 && r.Has("dl_src="+router) && r.Has("nw_dst="+ip)
	})
}

// gatewayOf is the node that answers for the networks of a router.
func (w *wanted) gatewayOf(want State, router map[string]any) map[string]any {
	for device, rules := range want {
		node := w.nodeOf(device.String())
		if text(node, "type") != "GATEWAY" {
			continue
		}
		for _, r := range rules {
			mac, _ := r.Field("dl_dst")
			segment, arrives := r.Field("tun_id")
			switch {
			case r.Table == 31 && r.Priority == 43000 && mac == text(router, "mac"): // Net-PI
				return node
			case r.Table == 0 && r.Priority == 31000 && arrives && // Net-G
				slices.Contains(internal(router), w.bySegment("set_field:"+segment+"->tun_id")):
				return node
			}
		}
	}
	return nil
}

// add adds a rule to a device, unless it is there.
func add(want State, device, format string, args ...any) error {
	id, err := model.ParseDPID(device)
	if err != nil {
		return err
	}
	r, err := ovs.ParseFlow(fmt.Sprintf(format, args...))
	if err != nil {
		return err
	}
	slices.Sort(r.Match)
	if !slices.ContainsFunc(want[id], func(o ovs.Flow) bool { return withDevice(id, o) == withDevice(id, r) }) {
		want[id] = append(want[id], r)
	}
	return nil
}
