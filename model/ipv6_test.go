package model_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"kvnet/model"
)

func TestTheIPv6AddressOfAPort(t *testing.T) {
	parse := func(s string) netip.Addr { a, _ := netip.ParseAddr(s); return a }
	mac := model.MAC{0x52, 0x54, 0, 0x12, 0x34, 0x56}
	const eui64 = "fd00::5054:ff:fe12:3456"
	for _, c := range []struct {
		mode          model.IPv6Mode
		ip, ip6, want string
	}{
		{"", "10.0.0.5", "", "fd00::a00:5"},
		{"", "", "", eui64},
		{model.ModeSLAAC, "10.0.0.5", "", eui64},
		{model.ModeExternal, "10.0.0.5", "", eui64},
		{model.ModeSLAAC, "10.0.0.5", "fd00::7", "fd00::7"},
		{"", "10.0.0.5", "fd01::7", "fd00::a00:5"},
		{"", "fd00::8", "", "fd00::8"},
	} {
		n := &model.Network{CIDR6: netip.MustParsePrefix("fd00::/64"), IPv6Mode: c.mode}
		if got := n.Addressing6().OfPort(&model.Port{MAC: mac, IP: parse(c.ip), IP6: parse(c.ip6)}); got != parse(c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
	if got := new(model.Network).Addressing6().OfPort(&model.Port{MAC: mac, IP6: parse("fd00::7")}); got.IsValid() {
		t.Errorf("without cidr6 a port has %s", got)
	}
	if got := fmt.Sprint(model.EmbeddedMAC(parse(eui64)) == mac, model.EmbeddedIPv4(parse("fd00::a00:5"))); got != "true 10.0.0.5" {
		t.Errorf("the inverses give %s", got)
	}
}

func TestAUniqueLocalPrefixIsValidAndDependsOnTheID(t *testing.T) {
	var faults model.Faults
	a, b := model.UniqueLocalPrefix("a"), model.UniqueLocalPrefix("b")
	if model.ValidateCIDR6(a, &faults); len(faults) > 0 || a == b || !a.Addr().IsPrivate() {
		t.Errorf("%s and %s: %v", a, b, faults)
	}
}

func TestInvalidIPv6FieldsOfANetwork(t *testing.T) {
	cidr6 := func(s string) func(*model.Network) {
		return func(n *model.Network) { n.CIDR6 = netip.MustParsePrefix(s) }
	}
	linkLocal := netip.MustParseAddr("fe80::1")
	for _, c := range []struct {
		change func(*model.Network)
		want   string
	}{
		{cidr6("2001:db8::/64"), ""},
		{cidr6("fd00::/48"), "must have the length 64"},
		{cidr6("fd00::1/64"), "has host bits"},
		{cidr6("fe80::/64"), "not a global or unique local"},
		{func(n *model.Network) { n.MTU = 1279 }, "the minimum of IPv6"},
		{func(n *model.Network) { n.CIDR6, n.IPv6Mode = netip.Prefix{}, model.ModeSLAAC }, "need cidr6"},
		{func(n *model.Network) { n.GatewayIP6 = linkLocal }, "not a host address in cidr6"},
		{func(n *model.Network) { n.GatewayIP6, n.IPv6Mode = linkLocal, model.ModeExternal }, ""},
		{func(n *model.Network) { n.Type, n.SegmentID, n.IPv6Mode = model.NetworkVXLAN, "1", model.ModeExternal }, "needs a FLAT or VLAN"},
	} {
		ip := netip.MustParseAddr("10.0.0.1")
		n := &model.Network{ID: "n", Type: model.NetworkFLAT, MTU: 1280, CIDR: "10.0.0.0/24", GatewayIP: ip, IPPool: model.IPPool{Start: ip, End: ip},
			CIDR6: netip.MustParsePrefix("fd00::/64")}
		c.change(n)
		var faults model.Faults
		if n.Validate(&faults); (len(faults) == 0) != (c.want == "") || !strings.Contains(fmt.Sprint(faults.Err()), c.want) {
			t.Errorf("got %v, want %q", faults.Err(), c.want)
		}
	}
}
