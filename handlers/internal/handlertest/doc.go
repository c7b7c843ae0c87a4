// Package handlertest lets tests see the rules of handlers while a state changes,
// as the reconciler sees them.
//
//	l := handlertest.NewCloud(t, New())
//	l.Put(handlertest.Port(0x32, "flat1", "192.168.10.32", "c2"))
//	l.Want("a new port", "ssdp/fa:16:3e:00:00:32", `c2 table=15,priority=300,udp,metadata=0xfa163e000032,tp_dst=1900,actions=drop`)
//
// A line begins with its switch. A port of a tunnel network is on a tenant bridge, whose id is model.TenantDPID.
// Only a network with CIDR6 gives its ports rules for IPv6.
package handlertest
