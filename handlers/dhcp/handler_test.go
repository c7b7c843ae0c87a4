package dhcp_test

import (
	"testing"

	"kvnet/handlers/dhcp"
	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
)

// A frame from an uplink has no source port, so no rule here takes it.
func TestD4RequestsOfVMsComeToTheControllerAndThoseOfTheProviderLANDoNot(t *testing.T) {
	l := handlertest.NewCloud(t, dhcp.New())
	l.Has("by port", "c1 table=15,priority=200,udp,metadata=0xfa163e000031,tp_src=68,tp_dst=67,actions=goto_table:250")
	l.Has("through a meter", "c1 table=250,priority=200,udp,metadata=0xfa163e000031,dl_src="+vmF+",tp_src=68,tp_dst=67,actions=meter:")
	l.HasNot("and for nobody else", "udp,tp_src=68")
}

func TestRequestsThatKvnetDoesNotServeAreForwarded(t *testing.T) {
	l := handlertest.NewCloud(t, dhcp.New())
	l.Put(handlertest.Port(0x31, "flat1", "", "c1"))
	l.Want("a port without an address", "dhcp/port/"+vmF, "")
	waiting := handlertest.Port(0x31, "flat1", "", "c1")
	waiting.IPGiven = true
	l.Put(waiting)
	l.Has("but not one that is about to get one", "metadata=0xfa163e000031")

	n := handlertest.Network(model.NetworkVXLAN, "net1", "1000", "10.10.0.0/24")
	n.DHCP = new(false)
	l.Put(n)
	l.Want("a network with its own server", "dhcp/port/fa:16:3e:00:00:11", "")
}
