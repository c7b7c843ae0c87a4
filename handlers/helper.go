package handlers

import "kvnet/southbound/flow"

// ConntrackHelper is a protocol whose control connection announces another one.
type ConntrackHelper struct {
	Helper flow.Helper
	// Match takes the IPv4 packets of a control connection that go to the server.
	Match flow.Match
}

// ConntrackHelpers are the protocols that SNAT and security groups follow.
var ConntrackHelpers = []ConntrackHelper{
	{flow.HelperFTP, flow.Match{EthType: flow.EthTypeIPv4, IPProto: flow.ProtoTCP, TPDst: flow.ExactPort(21)}},
	{flow.HelperTFTP, flow.Match{EthType: flow.EthTypeIPv4, IPProto: flow.ProtoUDP, TPDst: flow.ExactPort(69)}},
}
