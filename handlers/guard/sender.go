package guard

import (
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/southbound/flow"
)

// A frame from one of a port's allowed MACs passes flow.TablePortSecurity twice: for its MAC, and then for its address.
// So the rules grow with the sum of MACs and addresses, and not with their product.

// sender is how a rule of flow.TablePortSecurity knows that a port may use a frame's source MAC.
type sender struct {
	port model.MAC
	// mac is zero in the second pass.
	mac       model.MAC
	registers flow.Registers
	actions   []flow.Action
}

// senders returns the sender for a port's own MAC, followed by one for all its allowed MACs if it has any.
func senders(port model.MAC, allowed []model.MAC) []sender {
	if len(allowed) == 0 {
		return []sender{{port: port, mac: port}}
	}
	return []sender{
		firstPass(port, port),
		{port: port, registers: flow.Register(handlers.RegAllowedMAC, 1), actions: []flow.Action{handlers.Load(handlers.RegAllowedMAC, 0)}},
	}
}

func firstPass(port, mac model.MAC) sender {
	return sender{port: port, mac: mac, registers: flow.Register(handlers.RegAllowedMAC, 0)}
}

// pass lets the sender's frames with a match go on.
func (s sender) pass(priority uint16, m flow.Match, next uint8, actions ...flow.Action) flow.Rule {
	m.VLAN = flow.NoVLAN
	m.EthSrc = s.mac
	m.Registers = s.registers
	if m.EthType == flow.EthTypeARP {
		m.ARPSHA = s.mac
	}
	actions = slices.Concat(s.actions, actions)
	return flow.Rule{Table: flow.TablePortSecurity, Priority: priority, Match: handlers.SubjectOf(s.port).Match(m), Actions: actions, Goto: next}
}

// checkAddress starts the second pass for the frames of an EtherType.
func (s sender) checkAddress(ethType uint16) flow.Rule {
	return s.pass(priorityOwn, flow.Match{EthType: ethType}, 0, handlers.Load(handlers.RegAllowedMAC, 1), flow.Resubmit{Table: flow.TablePortSecurity})
}
