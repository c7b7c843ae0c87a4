package dhcp

import (
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"kvnet/handlers/internal/offload"
	"kvnet/handlers/internal/portlimit"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

// NewAgentResponder makes what a node's agent runs in place of a Responder, for one bridge.
func NewAgentResponder() offload.Responder { return agentResponder{portlimit.New(perSecond, atOnce)} }

type agentResponder struct{ limits *portlimit.Limits }

var ignored = offload.Reaction{Result: offload.Ignored}

func (agentResponder) Tick(time.Time) offload.Reaction { return offload.Reaction{} }

func (a agentResponder) React(p offload.Packet, now time.Time) offload.Reaction {
	if !a.limits.Allow(p.Switch, p.InPort, now) {
		return offload.Reaction{Result: offload.Limited}
	}
	switch d, ok := packet.ParseIP(p.Frame); {
	case !ok || d.Link.Src != p.Subject.MAC():
		return ignored
	case d.Src.Is6():
		return react6(p, d)
	}
	return react4(p)
}

func react4(p offload.Packet) offload.Reaction {
	q, err := parse(p.Frame)
	if err != nil || q.from != q.client() {
		return ignored
	}
	record, ok := offload.Decode[record4](p.Record)
	if !ok || q.message.MessageType() == dhcpv4.MessageTypeDecline { // only the leader can store that
		return p.ForwardToLeader(p.InPort)
	}
	l, times := record.lease()
	reply := answer(q.message, l, times)
	if reply == nil {
		return ignored
	}
	response, err := q.frame(reply)
	if err != nil {
		return p.ForwardToLeader(p.InPort) // it logs why
	}
	return toSender(p, response)
}

func react6(p offload.Packet, d packet.Datagram) offload.Reaction {
	record, ok := offload.Decode[record6](p.Record)
	if !ok {
		return p.ForwardToLeader(p.InPort)
	}
	response, err := record.respond(d)
	if err != nil {
		return p.ForwardToLeader(p.InPort) // it logs why
	}
	if response == nil {
		return ignored
	}
	return toSender(p, response)
}

func toSender(p offload.Packet, response []byte) offload.Reaction {
	out := offload.Output{InPort: p.InPort, Actions: []flow.Action{flow.Output{Port: flow.InPort}}, Frame: response}
	return offload.Reaction{Result: offload.Handled, Outputs: []offload.Output{out}}
}
