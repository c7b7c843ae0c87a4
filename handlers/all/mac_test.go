package all_test

import (
	"net/netip"
	"strings"
	"testing"

	"kvnet/handlers/all"
	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
)

// No interface has the MAC of a group. What is sent to one reaches everybody, and
// answers with one are not believed.
func TestNoRuleWritesTheMACOfAGroup(t *testing.T) {
	group := model.MAC{3, 0, 0, 0, 0, 0x99}
	const member = "fa:16:3e:00:00:31"
	for name, change := range map[string]func(*handlertest.Lab){
		"router": func(l *handlertest.Lab) { l.Edit("r1", func(r *model.Router) { r.MAC = group }) },
		"peer router": func(l *handlertest.Lab) {
			l.Edit("r1", func(r *model.Router) {
				p := *r.Peer
				p.MAC, p.Write = group, p.Write+1
				r.Peer = &p
			})
		},
		"port": func(l *handlertest.Lab) {
			p := *l.DB.Snapshot().Get(model.KindPort, member).(*model.Port)
			p.MAC = group
			l.Delete(model.KindPort, member)
			l.Put(&p)
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := handlertest.NewCloud(t, all.Handlers()...)
			vip := netip.MustParseAddr("192.168.10.200")
			http := int32(80)
			l.Put(&model.LoadBalancer{Name: "lb", NetworkID: "flat1", VIP: vip, Members: []netip.Addr{netip.MustParseAddr("192.168.10.31")},
				Rules: []model.LoadBalancerRule{{Protocol: "TCP", PortRangeMin: &http, PortRangeMax: &http}}})
			l.Put(&model.LoadBalancerStatus{Name: "lb", Life: l.DB.Snapshot().LoadBalancer("lb").Created, GroupID: 0x6b000001},
				&model.FloatingIP{ID: "f", RouterName: "r1", NetworkName: "ext-net", FloatingIP: netip.MustParseAddr("172.16.0.9"), FixedIP: vip})
			l.Has("before", "group_id=")
			l.Has("before", "set_field:"+member)
			change(l)
			l.HasNot(name, "set_field:"+group.String())
			l.HasNot(name, strings.ReplaceAll(group.String(), ":", "")) // in an announcement
			if name == "router" {
				l.HasNot(name, "dl_dst="+group.String())
			}
			l.Has(name, "a unicast "+map[string]string{"router": "mac on router", "peer router": "peerRouter.mac", "port": "macAddress"}[name])
		})
	}
}
