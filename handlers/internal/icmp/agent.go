package icmp

import (
	"time"

	"kvnet/handlers"
	"kvnet/handlers/internal/offload"
	"kvnet/handlers/internal/reg"
	"kvnet/model"
)

// NewAgentResponder makes what a gateway's agent runs in place of a Service.
func NewAgentResponder() offload.Responder { return &agentResponder{} }

type agentResponder struct{ forwarder }

func (a *agentResponder) Tick(now time.Time) offload.Reaction {
	return offload.Reaction{Outputs: a.tick(now)}
}

func (a *agentResponder) React(in offload.Packet, now time.Time) offload.Reaction {
	arrivedFrom := in.Registers[reg.External]
	if len(in.Record) == 0 {
		r, ok := replyIn(in.Packet)
		if !ok {
			return offload.Reaction{Result: offload.Ignored}
		}
		return offload.Reaction{Result: offload.Handled, Outputs: a.resolver.learn(arrivedFrom, r, now)}
	}
	router, ok := offload.Decode[record](in.Record)
	if !ok {
		return in.ForwardToLeader(0)
	}
	p, ok := puntedIn(in.Packet)
	if !ok {
		return offload.Reaction{Result: offload.Ignored}
	}
	// Between internal networks, only the state says which address the error must come from.
	if p.Reason == handlers.PuntTooLargeInside && p.needsMTUError() && arrivedFrom == 0 {
		return in.ForwardToLeader(0)
	}
	p.record = router
	p.receiverMAC = router.ExternalMAC // see FromAgent
	p.sourceMAC = router.ExternalMAC
	if p.ip.family() == model.IPv4 {
		p.sourceMAC = model.MAC(in.Register[:]) // see KeepSourceMAC
	}
	if r, ok := a.forward(p, now); ok {
		return r
	}
	return in.ForwardToLeader(0)
}
