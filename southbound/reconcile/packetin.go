package reconcile

import (
	"slices"
	"strings"
	"sync"

	"kvnet/model"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/reconcile/internal/ruleset"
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
	e.subscriptions = append(e.subscriptions, s)
}

// PacketIn hands a packet to the receivers of the handlers that claim its rule. If nobody
// is known to claim it, all receivers get the packet: the switch may still be read, and
// until it is adopted it may have rules of a former controller that do the same.
func (e *Engine) PacketIn(s Session, p openflow.PacketIn) {
	packet := desired.Packet{Switch: s.DPID(), InPort: p.InPort, Frame: p.Data, Register: p.Address}
	if t := e.existing(s.DPID()); t != nil {
		if owners, known := t.packetIns.lookup(p.Cookie); known {
			for _, sub := range e.subscriptions {
				if slices.ContainsFunc(owners, sub.covers) {
					sub.to(packet)
				}
			}
			return
		}
	}
	for _, sub := range e.subscriptions {
		sub.to(packet)
	}
}

// packetRoutes has the owners of a switch's rules that send to the controller. A follower knows no receivers yet.
// Its own lock keeps packets from waiting for the syncer.
type packetRoutes struct {
	mu       sync.Mutex
	byCookie map[uint64][]flow.Owner
}

func (r *packetRoutes) lookup(cookie uint64) (owners []flow.Owner, known bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	owners, known = r.byCookie[cookie]
	return owners, known
}

func (r *packetRoutes) update(f *ruleset.Flow, wanted bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !wanted {
		delete(r.byCookie, f.Cookie)
		return
	}
	owners := make([]flow.Owner, len(f.Claims))
	for i, claim := range f.Claims {
		owners[i] = claim.Owner()
	}
	if r.byCookie == nil {
		r.byCookie = map[uint64][]flow.Owner{}
	}
	r.byCookie[f.Cookie] = owners
}

func (s subscription) covers(owner flow.Owner) bool {
	return slices.ContainsFunc(s.owners, func(prefix string) bool { return strings.HasPrefix(string(owner), prefix) })
}
