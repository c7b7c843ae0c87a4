package handlers

import (
	"slices"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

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

// ConntrackHelpersOn returns the helpers that a node uses.
func ConntrackHelpersOn(db state.View, node string) []ConntrackHelper {
	if !db.Policy().UsesHelpers() {
		return nil
	}
	if !WorkaroundsOf(db, node).NoFTPHelper {
		return ConntrackHelpers
	}
	return slices.DeleteFunc(slices.Clone(ConntrackHelpers), func(h ConntrackHelper) bool { return h.Helper == flow.HelperFTP })
}

// WorkaroundsOf returns how a node avoids the bugs of its datapath.
func WorkaroundsOf(db state.View, node string) model.Workarounds { return workarounds.Of(db, node) }

var workarounds = state.NewFact(func(db state.View, node string) model.Workarounds {
	if st := db.NodeStatus(node); st != nil {
		return st.Workarounds
	}
	return model.Workarounds{}
})
