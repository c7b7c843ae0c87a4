package all

import (
	"context"
	"log/slog"
	"net/netip"

	"github.com/prometheus/client_golang/prometheus"

	"kvnet/handlers/asker"
	"kvnet/handlers/dhcp"
	"kvnet/handlers/dns"
	"kvnet/handlers/health"
	"kvnet/handlers/icmp"
	"kvnet/handlers/liveness"
	"kvnet/handlers/moving"
	"kvnet/handlers/routerarp"
	"kvnet/handlers/virtualip"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// Sender sends packets through switches.
type Sender interface {
	liveness.Sender
	asker.Sender
	health.Sender
	icmp.Sender
}

// Recorder stores what services learn, under the leader's term.
type Recorder interface {
	routerarp.Learner
	asker.Learner
	health.Recorder
	moving.Mover
	virtualip.Recorder
}

// Receiver handles a packet that a rule has sent to the controller.
type Receiver = func(sw model.DPID, inPort uint32, frame []byte)

// Leader is what services use of the server that leads.
type Leader struct {
	DB       *state.DB
	Logger   *slog.Logger
	Recorder Recorder
	Sender   Sender
	DHCP     dhcp.LeaseTimes
	// Declines stores the leases that VMs decline; nil: they are only logged.
	Declines dhcp.Recorder
	// DNS reaches the switches on which the leader answers local names; nil: it answers none.
	DNS dns.Switches
	// AddTemporary adds a rule to its switch, and must not block; nil: the packets for dead next hops keep coming to the leader.
	AddTemporary func(context.Context, flow.TemporaryRule) error
	// NextHopSender sends ARP requests to next hops. It skips switches of another cluster.
	NextHopSender routerarp.Sender
	// HeardElsewhere reports whether another server reaches a switch.
	HeardElsewhere func(ctx context.Context, sw model.DPID) bool
	// Subscribe delivers to r, once each, the packets that rules of the handlers send.
	Subscribe func(r Receiver, handlers ...string)
	// SubscribePackets is used instead if it is set. Without the metadata that it delivers, routers resolve no next
	// hops, translate no ICMP errors and record no remapped ports.
	SubscribePackets func(r func(desired.Packet), handlers ...string)
}

// Loop is background work of the leader.
type Loop struct {
	Does string // such as "recover connections"
	Run  func(ctx context.Context) error
}

// Term holds the services of one term.
type Term struct {
	// Loops must run until the term ends.
	Loops []Loop
	// Answers and OtherPorts are inputs of the decider; see leader.DeciderConfig.
	Answers    func() (map[string]map[string]decide.Answer, <-chan struct{})
	OtherPorts func(router string, stored []model.OtherPort) []model.OtherPort
	// AddressHolder is an input of the allocator; see store.Config.
	AddressHolder func(ctx context.Context, network string, ip netip.Addr) model.MAC
}

// service is the part of a feature that runs on the leader. All fields are optional.
type service struct {
	// receive gets the packets of the feature's own rules, and of the handlers in alsoFrom.
	receive  func(desired.Packet)
	alsoFrom []string
	loops    []Loop
}

// frames adapts a receiver that needs no metadata.
func frames(r Receiver) func(desired.Packet) {
	return func(p desired.Packet) { r(p.Switch, p.InPort, p.Frame) }
}

func (l Leader) subscribe(r func(desired.Packet), handlers ...string) {
	if l.SubscribePackets != nil {
		l.SubscribePackets(r, handlers...)
		return
	}
	l.Subscribe(func(sw model.DPID, inPort uint32, frame []byte) {
		r(desired.Packet{Switch: sw, InPort: inPort, Frame: frame})
	}, handlers...)
}

// env is what a feature creates its service from.
type env struct {
	Leader
	term       context.Context
	metrics    *prometheus.CounterVec
	sendToPort func(sw model.DPID, port uint32, frame []byte) error
	send       func(sw model.DPID, actions []flow.Action, frame []byte) error
	out        *Term
}

// Services creates the services of all features, anew for each term.
type Services struct {
	metrics []*prometheus.CounterVec // in the order of features
}

// NewServices registers the metrics of all features.
func NewServices(r prometheus.Registerer) *Services {
	s := &Services{metrics: make([]*prometheus.CounterVec, len(features))}
	for i, f := range features {
		if f.metrics != nil {
			s.metrics[i] = f.metrics(r)
		}
	}
	return s
}

// ForTerm creates the services and subscribes their receivers. ctx ends with the term.
func (s *Services) ForTerm(ctx context.Context, l Leader) Term {
	var t Term
	send := func(sw model.DPID, actions []flow.Action, frame []byte) error {
		return l.Sender.PacketThrough(ctx, sw, actions, frame)
	}
	sendToPort := func(sw model.DPID, port uint32, frame []byte) error {
		return send(sw, []flow.Action{flow.Output{Port: flow.NumberedPort(port)}}, frame)
	}
	for i, f := range features {
		if f.service == nil {
			continue
		}
		svc := f.service(env{Leader: l, term: ctx, metrics: s.metrics[i], send: send, sendToPort: sendToPort, out: &t})
		if svc.receive != nil {
			l.subscribe(svc.receive, append([]string{f.rules().Name}, svc.alsoFrom...)...)
		}
		t.Loops = append(t.Loops, svc.loops...)
	}
	return t
}
