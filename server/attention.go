package server

import (
	"sync"
	"time"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

// attention says how closely a switch is watched.
type attention struct {
	// ofGateway says that its silence has to be noticed early, because all traffic of its routers depends on it.
	ofGateway bool
	// echoInterval is openflow.Config.UrgentInterval.
	echoInterval time.Duration
}

// attentions are those of the switches that have asked since their inputs last changed. Each session asks up to 25 times a second.
type attentions struct {
	inputs   attentionInputs
	bySwitch sync.Map // model.DPID → attention
}

type attentionInputs struct {
	nodes, networks, routers, statuses uint64
	leads                              bool
}

func (s *server) ofGateway(d model.DPID) bool { return s.attentionTo(d).ofGateway }

func (s *server) echoInterval(d model.DPID) time.Duration { return s.attentionTo(d).echoInterval }

func (s *server) attentionTo(d model.DPID) attention {
	db := s.db.Snapshot()
	inputs := attentionInputs{
		nodes: db.Version(model.KindNode), networks: db.Version(model.KindNetwork),
		routers: db.Version(model.KindRouter), statuses: db.Version(model.KindRouterStatus), leads: s.leading.Load() != nil,
	}
	known := s.attentions.Load()
	if known == nil || known.inputs != inputs {
		known = &attentions{inputs: inputs}
		s.attentions.Store(known)
	}
	if a, ok := known.bySwitch.Load(d); ok {
		return a.(attention)
	}
	a := attentionFor(db, d, inputs.leads)
	known.bySwitch.Store(d, a)
	return a
}

func attentionFor(db state.Snapshot, d model.DPID, leads bool) attention {
	n := db.NodeByBridge(d)
	switch {
	case n == nil || !n.IsGateway():
		return attention{}
	case !leads || n.GatewayDPID() != d || !canFailOver(db, n):
		return attention{ofGateway: true}
	case decide.HasMovableConnections(db, n.Hostname):
		// Linux delays an acknowledgement by 40 ms, so less would gain nothing.
		return attention{ofGateway: true, echoInterval: 40 * time.Millisecond}
	}
	return attention{ofGateway: true, echoInterval: 100 * time.Millisecond}
}

// canFailOver reports whether a gateway has routers, and another one could take them.
func canFailOver(db state.Snapshot, n *model.Node) bool {
	for range db.RoutersByGateway(n.Hostname) {
		for other := range db.Gateways() {
			if other != n {
				return true
			}
		}
		break
	}
	return false
}
