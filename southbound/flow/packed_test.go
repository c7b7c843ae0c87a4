package flow_test

import (
	"net/netip"
	"reflect"
	"testing"

	"kvnet/model"
	"kvnet/southbound/flow"
)

// fullMatch has a value in every field.
func fullMatch() flow.Match {
	return flow.Match{
		InPort: flow.Port{Name: "p", Number: 1}, EthSrc: model.MAC{1}, EthDst: model.MAC{2}, EthType: 3, VLAN: flow.VLANID(4), IPProto: 5,
		IPSrc: netip.MustParsePrefix("10.0.0.6/32"), IPDst: netip.MustParsePrefix("10.0.7.1/24"),
		TPSrc: flow.PortMask{Value: 8, Mask: 9}, TPDst: flow.ExactPort(10), ICMPType: flow.Uint8(11), ICMPCode: flow.Uint8(0), IPTTL: flow.Uint8(27), ARPOp: 12, ARPSHA: model.MAC{22},
		ARPSPA: netip.MustParsePrefix("13.0.0.0/8"), ARPTPA: netip.MustParsePrefix("0.0.0.0/0"), TunID: flow.Uint64(0),
		CTState: flow.Masked32{Value: 14, Mask: 15}, Metadata: flow.Masked64{Value: 16, Mask: 17}, ConjID: 18,
		Connection: true, TCPFlags: flow.Masked16{Value: 19, Mask: 20}, Fragment: 21, Registers: flow.Register(0, 0),
		TunSrc: netip.MustParsePrefix("23.0.0.0/8"), PktMark: flow.Masked32{Value: 24, Mask: 25}, CTMark: flow.Masked32{Mask: 26},
		NDLinkAddress: flow.MAC(model.MAC{}), NDTarget: netip.MustParsePrefix("fd00:28::/64"), Address: netip.MustParseAddr("fd00::29"),
	}
}

func TestPackKeepsAllOfAMatch(t *testing.T) {
	t.Parallel()
	full := fullMatch()
	for i := range reflect.TypeOf(full).NumField() {
		field := reflect.TypeOf(full).Field(i).Name
		if reflect.ValueOf(full).Field(i).IsZero() {
			t.Errorf("%s is not tried", field)
		}
		// Without this field it is another key, and comes back so.
		m := full
		reflect.ValueOf(&m).Elem().Field(i).SetZero()
		k := m.Pack()
		if got := k.Unpack(); got != m {
			t.Errorf("without %s: packed %+v, unpacked %+v", field, m, got)
		}
		if k == full.Pack() {
			t.Errorf("%s makes no difference", field)
		}
	}
	k := full.Pack()
	if got := k.Unpack(); got != full {
		t.Errorf("packed %+v, unpacked %+v", full, got)
	}
}

func TestAPackedBadPrefixStaysBad(t *testing.T) {
	t.Parallel()
	for _, p := range []netip.Prefix{
		netip.PrefixFrom(netip.MustParseAddr("10.0.0.1"), 33), netip.MustParsePrefix("fe80::/64"), netip.MustParsePrefix("::ffff:10.0.0.1/128"),
	} {
		m := flow.Match{EthType: flow.EthTypeIPv4, IPSrc: p}
		if m.Validate() == nil {
			t.Fatalf("%v is not bad", p)
		}
		k := m.Pack()
		if k.Unpack().Validate() == nil {
			t.Errorf("%v became %v", p, k.Unpack().IPSrc)
		}
	}
}
