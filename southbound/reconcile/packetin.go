package reconcile

import (
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
)

// Receiver handles a packet that a rule has sent to the controller. It must not block or
// retain frame.
type Receiver func(sw model.DPID, inPort uint32, frame []byte)

// subscription is a receiver of the packets that the rules of some handlers send.
type subscription struct {
	owners []string // what the names of the handlers' owners begin with
	to     func(desired.Packet)
}

// Receive has r get the packets that rules of a handler send to the controller. It must
// not be called after the first switch has come.
func (e *Engine) Receive(handler string, r Receiver) { e.Subscribe(r, handler) }

// Subscribe is Receive for several handlers. r gets each packet once, even if more than one
// of them claims its rule or the rule is unknown.
func (e *Engine) Subscribe(r Receiver, handlers ...string) {
	e.SubscribePackets(func(p desired.Packet) { r(p.Switch, p.InPort, p.Frame) }, handlers...)
}

// SubscribePackets is Subscribe for a receiver that also needs the packets' metadata.
func (e *Engine) SubscribePackets(r func(desired.Packet), handlers ...string) {
	if len(handlers) == 0 {
		return
	}
	s := subscription{to: r}
	for _, h := range handlers {
		s.owners = append(s.owners, h+"/")
	}
	e.receivers = append(e.receivers, s)
}

// PacketIn hands a packet to the receivers of the handlers that claim its rule. If nobody
// is known to claim it, all receivers get the packet: the switch may still be read, and
// until it is adopted it may have rules of a former controller that do the same.
func (e *Engine) PacketIn(s Session, p openflow.PacketIn) {
	for _, r := range e.receiversOf(s.DPID(), p.Cookie) {
		r(desired.Packet{Switch: s.DPID(), InPort: p.InPort, Frame: p.Data, Register: p.Address})
	}
}

// receiversOf returns who gets the packets of the rule with this cookie.
func (e *Engine) receiversOf(d model.DPID, cookie uint64) []func(desired.Packet) {
	out := make([]func(desired.Packet), 0, len(e.receivers))
	var c *cell
	if t := e.existing(d); t != nil {
		t.lookupMu.Lock()
		defer t.lookupMu.Unlock()
		if c = t.cookies.holder(cookie); c == nil {
			c = t.cookies.wanting(cookie) // it was just added, and the answer to that is under way
		}
	}
	for _, r := range e.receivers {
		if c == nil || !c.claimed || slices.ContainsFunc(r.owners, c.claimedBelow) {
			out = append(out, r.to)
		}
	}
	return out
}

// claimedBelow reports whether an owner whose name begins with prefix has a claim. It
// looks at few of the claims, since they are in order.
func (c *cell) claimedBelow(prefix string) bool {
	i, _ := c.find(flow.Owner(prefix), 0)
	return i < c.claimCount() && strings.HasPrefix(string(c.claim(i).owner), prefix)
}
