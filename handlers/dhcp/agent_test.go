package dhcp_test

import (
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/gopacket/gopacket/layers"
	"pgregory.net/rapid"

	"kvnet/handlers"
	"kvnet/handlers/dhcp"
	"kvnet/handlers/internal/offload"
	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

const (
	owner4 flow.Owner = "dhcp/port/" + vmF
	owner6            = owner4 + "/" + handlers.IPv6Owner
)

// newBoundLab binds vmF to port 7, and stores the leader's lease times.
func newBoundLab(t *testing.T, changes ...func(*model.Network)) *lab {
	l := newDualStackLab(t, changes...)
	p := *l.DB.Snapshot().Port(macF)
	p.VMName = "web"
	l.Put(&p, &model.Policy{Guard: true, LeaseTimes: model.LeaseTimes{Lease: 24 * time.Hour, Renew: time.Hour}})
	l.KnowInterfaces("w1")
	l.Bind(vmF, "tap", model.BridgeIntegration)
	l.DB.SwitchConnected(model.Switch{DPID: 0xc1}, []model.SwitchPort{{DPID: 0xc1, Name: "tap", Number: 7}})
	return l
}

// forAgent returns a frame of vmF as an owner's rule sends it.
func (l *lab) forAgent(owner flow.Owner, frame []byte) offload.Packet {
	return offload.Packet{InPort: 7, Frame: frame, Subject: handlers.SubjectOf(macF), Record: l.Record(owner, dhcp.New())}
}

func oneOf[T any](t *rapid.T, label string, values ...T) T {
	return rapid.SampledFrom(values).Draw(t, label)
}

func TestAgentAndLeaderSendTheSameFrames(t *testing.T) {
	ip := netip.MustParseAddr("192.168.10.2")
	changes := []func(*model.Network){
		withDNS, withLongestOptions, inMode(model.ModeSLAAC),
		func(n *model.Network) { n.DefaultRoute = false },
		func(n *model.Network) { n.DNSDomain = "internal" },
		func(n *model.Network) {
			n.HostRoutes = []model.HostRoute{{Destination: netip.MustParsePrefix("10.1.0.1/16"), Nexthop: ip}, {Destination: netip.MustParsePrefix("10.2.0.0/16")}}
		},
		func(n *model.Network) {
			n.DHCPOptions = model.DHCPOptions{HostName: true, DomainName: "red.test", SearchDomains: []string{"test"}, NTPServers: []netip.Addr{ip}, BootServer: ip, BootFile: "boot"}
		},
	}
	exchanges := exchanges6()
	responses := map[flow.Owner]int{}
	rapid.Check(t, func(r *rapid.T) {
		l := newBoundLab(t, slices.DeleteFunc(slices.Clone(changes), func(func(*model.Network)) bool { return rapid.Bool().Draw(r, "without a change") })...)
		link := packet.Ethernet{Src: oneOf(r, "sender", macF, macF, macF, model.MAC{0xfa, 0x16, 0x3e, 0, 0, 0x11}), VLAN: oneOf[uint16](r, "tag", 0, 100)}
		q := query{
			kind: oneOf(r, "kind", layers.DHCPMsgTypeDiscover, layers.DHCPMsgTypeRequest, layers.DHCPMsgTypeInform, layers.DHCPMsgTypeRelease),
			mac:  link.Src.String(), tag: link.VLAN, broadcast: rapid.Bool().Draw(r, "broadcast"), maxSize: oneOf[uint16](r, "size", 0, 576),
			ciaddr: oneOf(r, "ciaddr", "", "192.168.10.31", ip.String()), clientID: oneOf(r, "client id", "", "id"),
		}
		message := exchanges[oneOf(r, "DHCPv6", slices.Sorted(maps.Keys(exchanges))...)].message
		compare := func(owner flow.Owner, frame []byte) {
			l.sent = nil
			l.responder.HandlePacketIn(0xc1, 7, frame)
			var got []sent
			for _, out := range dhcp.NewAgentResponder().React(l.forAgent(owner, frame), time.Now()).Outputs {
				got = append(got, sent{0xc1, out.InPort, out.Frame})
			}
			if !reflect.DeepEqual(got, l.sent) {
				r.Fatalf("the agent sends %v, and the leader %v", got, l.sent)
			}
			responses[owner] += len(got)
		}
		compare(owner4, q.frame(t))
		compare(owner6, routerSolicitation(t, link))
		compare(owner6, frame6(t, link, slices.Concat(message, wantsFQDN)))
	})
	if responses[owner4] == 0 || responses[owner6] == 0 {
		t.Errorf("the responses that were compared: %v", responses)
	}
}

func TestWhichPortsHaveRecords(t *testing.T) {
	for name, c := range map[string]struct {
		change     func(*lab)
		has4, has6 bool
	}{
		"bound":                     {func(*lab) {}, true, true},
		"unbound":                   {func(l *lab) { l.Bind(vmF, "", "") }, false, false},
		"the policy of v0.7.0":      {func(l *lab) { l.Put(&model.Policy{Guard: true}) }, false, false},
		"beside an external router": {func(l *lab) { l.Delete(model.KindRouter, "r1") }, true, true},
		"declined": {func(l *lab) {
			l.EditStatus(vmF, func(st *model.PortStatus) { st.Declined = netip.MustParseAddr("192.168.10.31") })
		}, false, true},
	} {
		l := newBoundLab(t)
		c.change(l)
		for owner, want := range map[flow.Owner]bool{owner4: c.has4, owner6: c.has6} {
			if got := l.Record(owner, dhcp.New()) != nil; got != want {
				t.Errorf("%s: %s has a record: %t", name, owner, got)
			}
		}
	}
}

func TestTheAgentForwardsDeclinesAndLaterVersionsToTheLeader(t *testing.T) {
	l := newBoundLab(t)
	later := func(p offload.Packet) offload.Packet {
		p.Record[0]++
		return p
	}
	for name, in := range map[string]offload.Packet{
		"DHCPDECLINE": l.forAgent(owner4, query{kind: layers.DHCPMsgTypeDecline}.frame(t)),
		"IPv4":        later(l.forAgent(owner4, query{kind: layers.DHCPMsgTypeDiscover}.frame(t))),
		"IPv6":        later(l.forAgent(owner6, routerSolicitation(t, packet.Ethernet{Src: macF}))),
	} {
		if got := dhcp.NewAgentResponder().React(in, time.Now()); !reflect.DeepEqual(got, in.ForwardToLeader(7)) {
			t.Errorf("%s: the packet is %s", name, got.Result)
		}
	}
}

func TestTheAgentLimitsEachPortByItself(t *testing.T) {
	in := newBoundLab(t).forAgent(owner4, query{kind: layers.DHCPMsgTypeDiscover}.frame(t))
	agent := dhcp.NewAgentResponder()
	now := time.Now()
	for _, in.InPort = range []uint32{7, 8} {
		responses := 0
		for range 100 {
			responses += len(agent.React(in, now).Outputs)
		}
		if responses != 20 {
			t.Errorf("port %d gets %d responses at once, want 20", in.InPort, responses)
		}
	}
}
