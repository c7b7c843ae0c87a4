package handlers_test

import (
	"net/netip"
	"strings"
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
	"kvnet/southbound/desired"
)

func TestADuplicateChangesNoRuleOfTheOlderObject(t *testing.T) {
	copied := func(l *handlertest.Lab, change func(*model.Router)) {
		r := handlertest.Router("a-copy", "new")
		change(r)
		l.Put(handlertest.Network(model.NetworkVXLAN, "new", "3000", "10.10.0.0/24"), r)
		l.Complete(r.Name, "gw1", 9)
	}
	for name, c := range map[string]struct {
		add  func(*handlertest.Lab)
		sign string // of what becomes of the younger one
	}{
		"a router's MAC": {
			func(l *handlertest.Lab) { copied(l, func(r *model.Router) { r.External.IPText = "172.16.0.101" }) },
			"dl_dst=" + (&model.Router{Name: "a-copy"}).SubstituteMAC().String() + ",actions=resubmit(,24),ct(commit,zone=9,nat(src=172.16.0.101),exec(move:NXM_NX_REG7[]->NXM_NX_CT_LABEL[0..31]))",
		},
		"a SNAT address": {
			func(l *handlertest.Lab) { copied(l, func(r *model.Router) { r.MAC[4]++ }) },
			"because the older router r1 has 172.16.0.100",
		},
		"a segment id": {
			func(l *handlertest.Lab) {
				l.Put(handlertest.Network(model.NetworkGRE, "a-copy", "1000", "10.10.0.0/24"))
			},
			"another segment id for network a-copy",
		},
		"a port's address": {
			func(l *handlertest.Lab) { l.Put(handlertest.Port(0x01, "net1", "10.10.0.11", "c1")) },
			"because the older port fa:16:3e:00:00:11 has 10.10.0.11",
		},
	} {
		l := wholeState(t)
		before := byMatch(l.Lines(""))
		c.add(l)
		l.Has(name, c.sign)
		after := byMatch(l.Lines(""))
		for match, actions := range before {
			if after[match] != actions {
				t.Errorf("%s: %s had %s, and has %s", name, match, actions, after[match])
			}
		}
	}
}

// byMatch returns the different actions that owners want for each match.
func byMatch(sorted []string) map[string]string {
	out := map[string]string{}
	for _, line := range sorted {
		if match, actions, ok := strings.Cut(line, ",actions="); ok && !strings.HasSuffix(out[match], " "+actions) {
			out[match] += " " + actions
		}
	}
	return out
}

func TestRoutersFloatingIPsAndBalancersFollowAVirtualAddress(t *testing.T) {
	l := wholeState(t)
	ip := netip.MustParseAddr("10.10.0.100")
	const a, b = "fa:16:3e:00:00:11", "fa:16:3e:00:00:12"
	for _, mac := range []string{a, b} {
		put(l, l.DB.Snapshot().PortByKey(mac), func(p *model.Port) { p.VMName, p.AllowedAddresses = mac, []netip.Prefix{netip.PrefixFrom(ip, 32)} })
	}
	put(l, l.DB.Snapshot().LoadBalancer("lb-net1"), func(lb *model.LoadBalancer) { lb.Members = []netip.Addr{ip} })
	l.Put(&model.FloatingIP{ID: "f", RouterName: "r1", FloatingIP: netip.MustParseAddr("172.16.0.99"), FixedIP: ip, VMName: new(a)})
	for _, x := range [][2]string{{a, b}, {b, a}} {
		holder, other := x[0], x[1]
		l.EditStatus(other, func(st *model.PortStatus) { st.VirtualIPs = nil })
		l.EditStatus(holder, func(st *model.PortStatus) { st.VirtualIPs = []netip.Addr{ip} })
		for _, owner := range []string{"snat/r1/port/", "fip/f", string(desired.OwnerOf("lb", "lb-net1", "member"))} {
			if got := strings.Join(l.Lines(owner), "\n"); !strings.Contains(got, "nw_dst=10.10.0.100,actions=set_field:"+holder+"->eth_dst") {
				t.Errorf("%s doesn't deliver to %s:\n%s", owner, holder, got)
			}
		}
		l.HasNot("the former holder", "nw_dst=10.10.0.100,actions=set_field:"+other)
	}
}
